// The next hits of an index cursor, with their chunks. One lookup of several chunks costs less than
// a lookup for each. The queue only saves work: its owner checks every chunk, and loads those that
// the queue lacks.
#pragma once

#include "storage/store_state.h"

// Zero-initialised is empty, and does not read ahead.
struct hit_queue {
    uint64_t events_wanted; // the queue reads no further ahead than for so many events
    unsigned streak;        // of hits with a small chunk
    unsigned count;
    unsigned taken;
    struct index_hit hits[DISK_GET_MANY_MAX];
    struct bytes chunks[DISK_GET_MANY_MAX]; // views of `values`; empty if not loaded
    struct buffer values;
};

void hit_queue_deinit(struct hit_queue *queue);

// Must be called when the cursor is moved in another way.
void hit_queue_clear(struct hit_queue *queue);

// As index_cursor_next, but takes the queued hits first.
int hit_queue_next(struct hit_queue *queue, struct index_cursor *cursor,
                   struct index_hit *hit_out) MUST_CHECK;

// Sets *chunk_out to the unchecked chunk of the hit that hit_queue_next gave last, or to no bytes.
// The view holds until the next call. Chunks above `upper` are not read ahead. ERR_MEMORY.
int hit_queue_load(struct hit_queue *queue, struct disk *log, struct index_cursor *cursor,
                   const struct index_hit *hit, const struct version_vector *upper,
                   struct bytes *chunk_out) MUST_CHECK;

// Tells the queue the length of a hit's chunk, or 0 if the sweep has taken the hit's events.
void hit_queue_note(struct hit_queue *queue, const struct store *store, const struct index_hit *hit,
                    size_t chunk_bytes);
