// The numbers that trims and deletes have taken from one namespace: all up to a floor, and gaps
// above it. Each removal of the leader carries the whole set, so it supersedes the earlier ones,
// and the newest removal of a namespace tells its length.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/position.h"

enum { TRIMMED_GAPS_MAX = 4096 };

// Consecutive numbers that were deleted, and the counters of their events.
struct gap {
    uint64_t first;
    uint64_t last;
    uint64_t first_counter;
    uint64_t last_counter;
    uint16_t actor; // of the series; 0 if the events belong to several
};

// Zero-initialised, nothing is trimmed.
struct trimmed {
    uint64_t version; // the namespace's last number when the set was written
    uint64_t time_ms; // of that number
    uint64_t floor;
    uint64_t floor_counter;  // the events above the floor have higher counters, the others do not
    uint64_t deleted_number; // the highest number that was deleted on its own, or 0
    uint64_t deleted_time_ms;
    struct buffer gaps; // struct gap, sorted; they touch neither each other nor the floor
    // Another removal had taken the floor's event, so its counter is not known, and may be one
    // above `floor_counter`. The position then ends there. Only the position records this.
    bool is_floor_vague;
};

void trimmed_deinit(struct trimmed *trimmed);

static inline size_t trimmed_gaps_count(const struct trimmed *trimmed)
{
    return trimmed->gaps.length / sizeof(struct gap);
}

bool trimmed_has(const struct trimmed *trimmed, uint64_t number);

// Counts the numbers above `after`, up to `last`, that lie in no gap.
uint64_t trimmed_count_kept(const struct trimmed *trimmed, uint64_t after, uint64_t last);

// Returns the `count`th number above `after` that lies in no gap.
uint64_t trimmed_skip_kept(const struct trimmed *trimmed, uint64_t after, uint64_t count);

// Adds all numbers up to `number`, which must not be in the set.
void trimmed_raise_floor(struct trimmed *trimmed, uint64_t number, uint64_t counter);

// Adds a number that is not in the set. `gaps` must have room for one more gap, unless it has
// TRIMMED_GAPS_MAX. Returns false, and changes nothing, if the number would exceed that limit.
bool trimmed_delete(struct trimmed *trimmed, uint64_t number, uint64_t time_ms, struct event_id id);

// The counters of each series lie above its entry in `starts`, and end at its entry in `heads`.
struct series_spans {
    struct version_vector starts;
    struct version_vector heads;
};

// Adds the ids of the set to a position. ERR_MEMORY.
int trimmed_position(const struct trimmed *trimmed, const struct series_spans *spans,
                     struct position *position) MUST_CHECK;

// Returns `is_floor_vague` of an encoded set, from the position that was stored with it.
bool trimmed_is_floor_vague(struct bytes data, const struct position *position);

// The encoding has TRIMMED_HEAD_LENGTH bytes, and GAP_LENGTH for each gap. ERR_MEMORY.
enum { TRIMMED_HEAD_LENGTH = 48, GAP_LENGTH = 34 };
int trimmed_encode(const struct trimmed *trimmed, struct buffer *out) MUST_CHECK;

// Replaces the set. After ERR_INVALID or ERR_MEMORY it must only be released or decoded again.
int trimmed_decode(struct bytes data, struct trimmed *trimmed) MUST_CHECK;
