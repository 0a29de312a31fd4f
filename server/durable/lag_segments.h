// The results of a count of a subscription's lag, kept so that the next count need not read the
// same events again. They divide a part of the log into consecutive segments.
#pragma once

#include "proto/model/subscriptions/position.h"

// The events above the end of the previous segment, up to `end`.
struct lag_segment {
    struct version_vector end;
    uint64_t counters;  // its size
    uint64_t events;    // that match the subscription's filter, done or not
    uint64_t oldest_ms; // their lowest timestamp; UINT64_MAX if there are none
};

// A zeroed list is empty.
struct lag_segments {
    struct event_id generation; // of the subscription, which determines the filter
    uint64_t gone_serial;       // the counts leave out the removals up to this serial
    struct version_vector begin;
    struct lag_segment *items;
    uint32_t count;
    uint32_t capacity;
};

void lag_segments_deinit(struct lag_segments *segments); // leaves it zeroed

// `to` must be zeroed. ERR_MEMORY.
int lag_segments_copy(struct lag_segments *to, const struct lag_segments *from) MUST_CHECK;

// Returns the vector above which segment `i` begins. For `count`, that is the end of the list.
const struct version_vector *lag_segments_bound(const struct lag_segments *segments, uint32_t i);

// Adds the events above the end of the list, up to `end`. Joins segments that are small, or more
// than `count_max`, which is at least 2. ERR_MEMORY.
int lag_segments_append(struct lag_segments *segments, const struct version_vector *end,
                        uint64_t events, uint64_t oldest_ms, uint32_t count_max) MUST_CHECK;

enum segment_overlap { OVERLAP_NONE, OVERLAP_PARTIAL, OVERLAP_WHOLE };

// Returns how many of the counters of segment `i` the position has.
enum segment_overlap lag_segments_overlap(const struct lag_segments *segments, uint32_t i,
                                          const struct position *position);
