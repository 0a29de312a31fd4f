// While members are out of contact, their counters advance in ticks (replication/ticks.c).
#pragma once

#include <stdint.h>

enum { TICK_BITS = 22, TICK_PERIOD_MS = 1000 };

static inline uint64_t tick_of(uint64_t counter)
{
    return counter >> TICK_BITS;
}

static inline uint64_t tick_first_counter(uint64_t tick)
{
    return tick << TICK_BITS;
}

// Estimates the events after `before` and up to `last`, without the gap that a tick leaves.
static inline uint64_t tick_events_between(uint64_t before, uint64_t last)
{
    uint64_t first = tick_first_counter(tick_of(last));
    return last - (first > before ? first : before);
}
