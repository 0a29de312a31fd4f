// A sorted list of gaps: the ranges of a namespace's numbers that deletes have taken. The list is a
// buffer of struct gap. Its gaps neither overlap nor touch each other.
#pragma once

#include "proto/base/bytes.h"

// Consecutive numbers that were deleted, and the counters of their events.
struct gap {
    uint64_t first;
    uint64_t last;
    uint64_t first_counter;
    uint64_t last_counter;
    uint16_t actor; // of the series; 0 if the events belong to several
};

enum { GAP_LENGTH = 34 }; // encoded

void gap_encode(const struct gap *gap, uint8_t out[GAP_LENGTH]);
int gap_decode(const uint8_t data[GAP_LENGTH], struct gap *gap_out) MUST_CHECK; // ERR_INVALID

// Widens `gap` to include `other`, which overlaps or touches it.
void gap_join(struct gap *gap, const struct gap *other);

static inline size_t gaps_count(const struct buffer *gaps)
{
    return gaps->length / sizeof(struct gap);
}

static inline struct gap *gaps_items(const struct buffer *gaps)
{
    return (struct gap *)(void *)gaps->data;
}

// Returns the index of the first gap that does not end before `number`, or the count of gaps.
size_t gaps_index_from(const struct buffer *gaps, uint64_t number);

// Returns the gap that has this number, or NULL.
const struct gap *gaps_find(const struct buffer *gaps, uint64_t number);

// Counts the numbers above `after`, up to `last`, that lie in no gap.
uint64_t gaps_count_kept(const struct buffer *gaps, uint64_t after, uint64_t last);

// Returns the `count`th number above `after` that lies in no gap.
uint64_t gaps_skip_kept(const struct buffer *gaps, uint64_t after, uint64_t count);

// Adds a gap, and joins it with those that it overlaps or touches. The buffer must have room for
// one more gap.
void gaps_add(struct buffer *gaps, struct gap gap);

void gaps_drop_first(struct buffer *gaps, size_t count);
