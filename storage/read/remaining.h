// Asks the log which events remain. The index keeps the names and rows of removed events until it
// is rebuilt, so an answer that decides a request is checked here. Damage counts as "remains".
// Call these functions only inside a step of a read.
#pragma once

#include "proto/model/reading/namespace_row.h"
#include "storage/store_state.h"

// Zero-initialise it, and set the first two members.
struct remaining {
    struct store *store;
    uint64_t hides_by; // of the read
    struct strand_finder finder;
    struct chunk_place place; // the record that was looked up last
    struct event_id masked;   // the first event of the chunk that `hidden` belongs to
    uint64_t masked_by;       // `hides_by` at that time
    uint64_t hidden;
    struct buffer chunk;
    struct buffer scratch;
};

void remaining_deinit(struct remaining *remaining);

// Whether the log has the event or its stub, so that a rebuilt index would have its rows.
bool remaining_has_rows(struct remaining *remaining, struct event_id id);

// Takes the `count` events that end with `last`, which are in one chunk. Returns a bit for each
// event that readers see; the lowest bit stands for the first event.
uint64_t remaining_visible(struct remaining *remaining, struct event_id last, uint32_t count);

static inline bool remaining_has_any(struct remaining *remaining, struct event_id last,
                                     uint32_t count)
{
    return remaining_visible(remaining, last, count) != 0;
}

// Whether readers see no event of the namespace above `lower` and inside `upper`. Returns false if
// the search needs more than `chunks_max` chunks. No row reader may be open.
bool remaining_lacks_name(struct remaining *remaining, struct bytes name,
                          const struct version_vector *lower, const struct version_vector *upper,
                          uint64_t chunks_max);

// Replaces the counts, ids and times of the row by those of the events that readers see above
// `lower` and inside `upper`. Returns false and leaves the row as it was if the log is damaged, or
// if the work exceeds `cost_max`: a chunk costs 1, and 1 more for each 4 KiB. No row reader may be
// open.
bool remaining_recount(struct remaining *remaining, struct namespace_row *row,
                       const struct version_vector *lower, const struct version_vector *upper,
                       uint64_t cost_max);
