// A second copy of each change of access, of a policy or of a subscription, in the log's family
// `meta`. Without it, damage to a chunk would bring back the state from before the change.
#pragma once

#include "proto/model/events/chunk.h"
#include "storage/disk/disk.h"
#include "storage/store.h"

// Adds the copies of the chunk's changes to the batch. ERR_MEMORY.
int change_copies_add(struct disk_batch *batch, const struct chunk_header *header,
                      struct bytes chunk) MUST_CHECK;

// Deletes the copy of a subscription's change that a later one has superseded.
void change_copies_drop(struct disk_batch *batch, struct event_id id);

// Calls `found` for the copies from the damaged or lost chunk that begins with `first`, unless the
// chunk was cut off. Returns the first error of `found`, or of the disk.
int change_copies_visit(struct store *store, struct event_id first, store_event_found *found,
                        void *context) MUST_CHECK;
