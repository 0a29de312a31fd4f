// A second copy of each event of `/$weir/access`, in the log's family `meta`. A start passes over
// damaged chunks, and without the copy a removed token would then be valid again.
#pragma once

#include "proto/model/chunk.h"
#include "storage/store.h"

// Adds the copies of a system chunk's events of access to the commit's batch. ERR_MEMORY.
int access_copies_add(struct store *store, const struct chunk_header *header,
                      struct bytes chunk) MUST_CHECK;

// A store_event_found whose context is the store. Adds a copy of the event to the commit's batch,
// unless the disk has one. ERR_*.
int access_copies_add_missing(void *context, struct bytes space, struct event_id id,
                              struct bytes data) MUST_CHECK;

// Calls `found` for the copies from the damaged chunk that begins with `first`, unless the chunk
// was given up or cut off. Returns the first error of `found`, or of the disk.
int access_copies_visit(struct store *store, struct event_id first, store_event_found *found,
                        void *context) MUST_CHECK;
