// The growing pauses before a failed event of a subscription is delivered again.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    RETRY_DELAY_MAX_DEFAULT_MS = 300000,
    // A NACK with the delay 0 leaves the pause to the subscription. This delay asks for no pause.
    NACK_AT_ONCE_MS = 1,
};

struct retry_backoff {
    uint32_t delay_ms; // after the first failure; 0: no pauses
    uint32_t max_ms;   // 0: the default, or delay_ms if that is longer
};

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
