// The numbers that trims and deletes have taken from one namespace: all up to a floor, and gaps
// above it. The leader's newest trim carries the floor, the totals and the recent gaps, so it tells
// the namespace's length. From FORMAT_COMPACT on, each older gap is stored in a removal of its own.
//
// Gaps only grow. A stored gap that grows returns to the trim, which then covers its removal.
#pragma once

#include "proto/model/numbered/gaps.h"
#include "proto/model/subscriptions/position.h"

enum { TRIMMED_GAPS_MAX = 4096 }; // in one trim

// Zero-initialised, nothing is trimmed.
struct trimmed {
    uint64_t version; // the namespace's last number when the trim was written
    uint64_t time_ms; // of that number
    uint64_t floor;
    uint64_t floor_counter;  // the events above the floor have higher counters, the others do not
    uint64_t deleted_number; // the highest number that was deleted on its own, or 0
    uint64_t deleted_time_ms;
    uint64_t gap_numbers; // in all gaps above the floor, also the stored ones
    uint64_t stored_last; // the highest number of any gap that was ever stored, or 0
    struct buffer gaps;   // the recent gaps (gaps.h); they do not touch the floor
    // Another removal had taken the floor's event, so its counter is not known, and may be one
    // above `floor_counter`. The position then ends there. Only the position records this.
    bool is_floor_vague;
};

// All gaps, stored or recent, that have one of the numbers from `first` to `last`.
struct gaps_window {
    uint64_t first;
    uint64_t last;
    struct buffer gaps;
};

void trimmed_deinit(struct trimmed *trimmed);

// Counts the numbers up to `version` that are not trimmed. No gap may lie above `version`.
uint64_t trimmed_length(const struct trimmed *trimmed, uint64_t version);

// Adds all numbers up to `number`, of which `count` were not trimmed yet. No stored gap may have
// the number after it.
void trimmed_raise_floor(struct trimmed *trimmed, uint64_t number, uint64_t counter,
                         uint64_t count);

// Adds a number that is not trimmed yet. `gap` is that number, joined with the stored gaps that
// touch it. `trimmed->gaps` must have room for one more gap.
void trimmed_delete(struct trimmed *trimmed, uint64_t number, uint64_t time_ms, struct gap gap);

// Forgets the first `count` of the recent gaps, which the caller has stored.
void trimmed_note_stored(struct trimmed *trimmed, size_t count);

// The counters of each series lie above its entry in `starts`, and end at its entry in `heads`.
struct series_spans {
    struct version_vector starts;
    struct version_vector heads;
};

// Add the ids of the floor and the recent gaps, or of one gap, to a position. ERR_MEMORY.
int trimmed_position(const struct trimmed *trimmed, const struct series_spans *spans,
                     struct position *position) MUST_CHECK;
int trimmed_gap_position(const struct gap *gap, const struct series_spans *spans,
                         struct position *position) MUST_CHECK;

// Returns `is_floor_vague` of an encoded set, from the position that was stored with it.
bool trimmed_is_floor_vague(struct bytes data, const struct position *position);

// The encoding has a head, and GAP_LENGTH bytes for each recent gap. The head is longer once a gap
// has been stored. A stored gap is encoded alone, so the length tells the three forms apart.
enum { TRIMMED_HEAD_LENGTH = 48, TRIMMED_LONG_HEAD_LENGTH = 64 };
int trimmed_encode(const struct trimmed *trimmed, struct buffer *out) MUST_CHECK; // ERR_MEMORY

static inline bool trimmed_is_stored_gap(struct bytes data)
{
    return data.length == GAP_LENGTH;
}

static inline bool trimmed_has_stored_gaps(struct bytes data)
{
    return data.length >= TRIMMED_LONG_HEAD_LENGTH &&
           (data.length - TRIMMED_LONG_HEAD_LENGTH) % GAP_LENGTH == 0;
}

// Replaces the set. After ERR_INVALID or ERR_MEMORY it must only be released or decoded again.
int trimmed_decode(struct bytes data, struct trimmed *trimmed) MUST_CHECK;
