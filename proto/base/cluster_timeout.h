// The setting cluster_timeout, which scales every wait after which a node gives up on a member.
//
// The constants of those waits state their length at the default, so their proportions always hold.
// Members may have different values. So the pace of heartbeats and retries is never scaled.
#pragma once

#include <stdint.h>

enum {
    CLUSTER_TIMEOUT_MS_DEFAULT = 2000, // also the minimum: a leader gets only two heartbeats then
    CLUSTER_TIMEOUT_MS_MAX = 20000,    // a node without a leader answers before libweir gives up
};

// Returns the length of a wait that takes `default_ms` at the default. `timeout_ms` 0: the default.
static inline int64_t cluster_timeout_scale_ms(uint32_t timeout_ms, int64_t default_ms)
{
    return timeout_ms == 0 ? default_ms : default_ms * timeout_ms / CLUSTER_TIMEOUT_MS_DEFAULT;
}
