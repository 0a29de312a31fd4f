// The growing pauses before a failed event of a subscription is delivered again.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    RETRY_DELAY_DEFAULT_MS = 1000,
    RETRY_DELAY_MAX_DEFAULT_MS = 300000,
    // A NACK with the delay 0 leaves the pause to the subscription. This delay asks for no pause.
    NACK_AT_ONCE_MS = 1,
};

struct retry_backoff {
    uint32_t delay_ms; // after the first failure; 0: no pauses, but see retry_backoff_resolve
    uint32_t max_ms;   // 0: the default, or delay_ms if that is longer
    bool is_none;      // the delay 0 was asked for, and does not stand for the default
};

// Turns a subscription's stored backoff into the pauses after a NACK that names no delay. A Redis
// group has no default.
static inline struct retry_backoff retry_backoff_resolve(struct retry_backoff stored,
                                                         bool is_redis_group)
{
    if (stored.delay_ms == 0 && !stored.is_none && !is_redis_group) {
        stored.delay_ms = RETRY_DELAY_DEFAULT_MS;
    }
    return stored;
}

// Whether it has a number to encode.
static inline bool retry_backoff_is_set(struct retry_backoff backoff)
{
    return backoff.delay_ms != 0 || backoff.max_ms != 0;
}

static inline uint32_t retry_backoff_max_ms(struct retry_backoff backoff)
{
    if (backoff.max_ms != 0) {
        return backoff.max_ms;
    }
    return backoff.delay_ms > RETRY_DELAY_MAX_DEFAULT_MS ? backoff.delay_ms
                                                         : RETRY_DELAY_MAX_DEFAULT_MS;
}

static inline uint32_t retry_backoff_ms(struct retry_backoff backoff, uint32_t earlier_failures)
{
    uint64_t pause_ms = (uint64_t)backoff.delay_ms
                        << (earlier_failures < 32 ? earlier_failures : 32);
    uint32_t max_ms = retry_backoff_max_ms(backoff);
    return pause_ms < max_ms ? (uint32_t)pause_ms : max_ms;
}

// Returns the delay for a worker's NACK. It spells out the default, since a Redis group and a
// coordinator of 1.3.0 have none.
static inline uint32_t retry_backoff_nack_ms(struct retry_backoff stored, uint32_t earlier_failures)
{
    if (stored.delay_ms > 0) {
        return 0;
    }
    uint32_t pause_ms = retry_backoff_ms(retry_backoff_resolve(stored, false), earlier_failures);
    return pause_ms > 0 ? pause_ms : NACK_AT_ONCE_MS;
}
