// Counts the events of a policy, and their bytes, in buckets of consecutive counters. It tells
// below which counter events can go while the limits are still kept. Its size is fixed.
#pragma once

#include "storage/store.h"

enum { HISTOGRAM_BUCKETS_MAX = 512 };

struct amount {
    uint64_t events;
    uint64_t bytes;
};

struct histogram_bucket {
    uint64_t first; // it has the counters from here to the next bucket's first, of all actors
    uint64_t top;   // the highest of them that it has counted
    uint16_t top_actor;
    struct amount amount;
    bool is_stale; // a removal may have taken some of its events
    bool is_mixed; // it grew after it was full
};

struct histogram {
    struct amount limit; // 0 means no limit
    uint32_t count;
    struct histogram_bucket buckets[HISTOGRAM_BUCKETS_MAX];
};

// At least one limit must be set.
void histogram_init(struct histogram *histogram, struct amount limit);

// Counts events that it has not counted yet. They may come in any order.
void histogram_add(struct histogram *histogram, const struct tally *tally, bool is_recount);

// Notes that events with these counters may have been removed.
void histogram_mark_stale(struct histogram *histogram, uint64_t first, uint64_t last);

// Whether a limit may be exceeded by a hundredth. If so, it also marks the bucket at the limit as
// stale, if that is too coarse.
bool histogram_prepare_cut(struct histogram *histogram);

// Empties the first run of stale buckets from the counter *first on, and sets its counters. The
// caller must count these again. Returns false if there is no such run.
bool histogram_take_stale(struct histogram *histogram, uint64_t *first, uint64_t *last_out);

bool histogram_has_stale(const struct histogram *histogram);

// Returns the counter up to which events can go, or 0 if these are less than a hundredth of a
// limit.
uint64_t histogram_find_cut(const struct histogram *histogram);

// Returns the newest event that it has counted up to a cut, which must not be 0.
struct event_id histogram_newest_up_to(const struct histogram *histogram, uint64_t cut);
