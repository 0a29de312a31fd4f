// The matches of one filter that some of its readers have not passed yet. All readers with an equal
// filter share the queue. Matches are numbered, and a reader keeps the number of its next match.
#pragma once

#include "proto/base/tree.h"
#include "server/delivery/filter_table.h"
#include "server/delivery/live_chunk.h"

struct match {
    struct live_chunk *chunk;
    uint64_t positions;
    uint32_t readers_count; // whose next match this is
};

enum { MATCH_BYTES = 2 * sizeof(struct match) }; // a ring that has just grown is half empty

// The events of the matches from `first` to before `end`, for the next reader that is at `first`.
struct joined_matches {
    struct block *block; // NULL if no block is cached
    uint64_t first;
    uint64_t end;
    bool is_full; // later matches would not be added
    uint64_t gone_serial;
};

// The matches above `lower` and inside `upper` in canonical order, for the next reader of that
// round.
struct merged_matches {
    struct block *block; // NULL if no block is cached
    struct version_vector lower;
    struct version_vector upper;
    uint64_t gone_serial;
};

struct match_queue {
    struct filter *filter;
    struct table_filter entry;
    struct tree_node by_filter;
    uint32_t readers_count;
    uint32_t readers_at_end;
    struct list_node waiting; // readers

    struct match *ring;
    uint32_t capacity;
    uint64_t first; // the number of the oldest match
    uint64_t end;
    uint64_t complete_from; // it lacks no match from this ordinal on
    struct list_node backlog_link;
    struct joined_matches joined;
    struct merged_matches merged;
};

static inline struct match *match_queue_at(const struct match_queue *queue, uint64_t number)
{
    assert(number >= queue->first && number < queue->end);
    return &queue->ring[number & (queue->capacity - 1)];
}

// Takes a reference to the chunk, and counts the match in the bytes of its owner. ERR_MEMORY.
int match_queue_push(struct match_queue *queue, struct live_chunk *chunk,
                     uint64_t positions) MUST_CHECK;

// Gives up the matches before this ordinal. Their readers must read them from the store.
void match_queue_drop_before(struct match_queue *queue, uint64_t ordinal);

// Counts a new reader, and returns the number of its next match.
uint64_t match_queue_enter(struct match_queue *queue);

// Moves a reader from the match `number` past all chunks before the ordinal, and returns its new
// number. Matches that all readers have passed are freed. `number` may have been given up.
uint64_t match_queue_pass(struct match_queue *queue, uint64_t number, uint64_t ordinal);

void match_queue_leave(struct match_queue *queue, uint64_t number);
