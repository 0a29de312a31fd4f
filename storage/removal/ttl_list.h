// The list DUE_TTL has an entry for each chunk that holds events with a time to live, under the
// time at which the first of them is due. A repair or a loss may leave entries too many, never too
// few.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/model/events/chunk.h"
#include "storage/removal/due_list.h"

// Walks begin at `floor_ms`, so that they do not pass the tombstones of all earlier entries.
struct ttl_list {
    pthread_mutex_t lock;            // for changes of the next three fields
    atomic_uint_fast64_t floor_ms;   // no entry is earlier; UINT64_MAX if the list is empty
    uint64_t added_ms;               // the earliest entry written since the last refresh began
    struct event_id transient;       // see store_last_transient
    uint64_t batch_ms;               // the earliest entry in the commit's batch
    struct event_id batch_transient; // `transient` once that batch is written
};

struct ttl_list *ttl_list_new(void); // NULL: no memory
void ttl_list_free(struct ttl_list *list);

// Raises the floor to the first entry, and gives the earliest time that a commit has added since
// the previous call (UINT64_MAX if none). Only one thread may call it at a time. ERR_*.
int ttl_list_refresh(struct ttl_list *list, struct disk *log, uint64_t *added_ms_out) MUST_CHECK;

// Returns the place from which due_list_read finds all entries.
struct due_entry ttl_list_start(struct ttl_list *list);

// Puts the entry of a verified chunk into the batch, if it needs one. ttl_list_note_write must
// follow the write of that batch, on the same thread. ERR_CORRUPT, ERR_MEMORY.
int ttl_list_add(struct ttl_list *list, struct disk_batch *batch, const struct chunk_header *header,
                 struct bytes chunk) MUST_CHECK;
void ttl_list_note_write(struct ttl_list *list);

// Moves the chunk's entry to the first of its events outside `gone`, which includes header->gone.
// ERR_CORRUPT and ERR_MEMORY leave the batch as it was.
int ttl_list_move(struct disk_batch *batch, const struct chunk_header *header, struct bytes chunk,
                  uint64_t gone, struct buffer *scratch) MUST_CHECK;
