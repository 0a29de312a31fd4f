// Counters and histograms of durations. One thread at a time writes each, and any thread may read
// it, so an update is a plain load and store without a locked instruction.
#pragma once

#include <stdatomic.h>

#include "proto/base/instant.h"

enum { LATENCY_BOUNDS_COUNT = 16 };

// The upper bound of each bucket, inclusive. One more bucket takes all longer durations.
static const uint32_t LATENCY_BOUNDS_US[LATENCY_BOUNDS_COUNT] = {
    100,   250,    500,    1000,   2500,    5000,    10000,   25000,
    50000, 100000, 250000, 500000, 1000000, 2500000, 5000000, 10000000,
};

struct latency_recorder {
    atomic_uint_fast64_t buckets[LATENCY_BOUNDS_COUNT + 1];
    atomic_uint_fast64_t sum_us;
};

// The sum of some recorders. The buckets are not cumulative.
struct latency_totals {
    uint64_t buckets[LATENCY_BOUNDS_COUNT + 1];
    uint64_t sum_us;
};

static inline uint64_t counter_read(const atomic_uint_fast64_t *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

static inline void counter_add(atomic_uint_fast64_t *counter, uint64_t amount)
{
    atomic_store_explicit(counter, counter_read(counter) + amount, memory_order_relaxed);
}

// A negative duration counts as 0.
static inline void latency_record(struct latency_recorder *recorder, struct duration duration)
{
    uint64_t us = duration.ns > 0 ? (uint64_t)duration.ns / 1000 : 0;
    unsigned bucket = 0;
    while (bucket < LATENCY_BOUNDS_COUNT && us > LATENCY_BOUNDS_US[bucket]) {
        bucket++;
    }
    counter_add(&recorder->buckets[bucket], 1);
    counter_add(&recorder->sum_us, us);
}

static inline void latency_add(struct latency_totals *totals,
                               const struct latency_recorder *recorder)
{
    for (unsigned i = 0; i <= LATENCY_BOUNDS_COUNT; i++) {
        totals->buckets[i] += counter_read(&recorder->buckets[i]);
    }
    totals->sum_us += counter_read(&recorder->sum_us);
}
