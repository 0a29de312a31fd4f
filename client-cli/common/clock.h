// The clock of libweir, as an instant.
#pragma once

#include <poll.h>

#include "client/weir.h"
#include "proto/base/instant.h"

static inline struct instant clock_now(void)
{
    return (struct instant){.ns = weir_clock()};
}

static inline struct instant clock_after_ms(int64_t ms)
{
    return instant_add(clock_now(), duration_ms(ms));
}

// For the waits of libweir: milliseconds from now, rounded up; -1: for ever.
static inline int64_t clock_timeout_ms(struct instant until)
{
    int64_t left_ns = until.ns - weir_clock();
    return until.ns == INSTANT_NEVER.ns ? -1 : left_ns <= 0 ? 0 : (left_ns - 1) / 1000000 + 1;
}

// Returns false as soon as `wake_fd` is readable, also if the time is over already.
static inline bool clock_sleep_until(struct instant until, int wake_fd)
{
    struct pollfd wake = {.fd = wake_fd, .events = POLLIN};
    do {
        if (poll(&wake, 1, (int)clock_timeout_ms(until)) > 0) {
            return false;
        }
    } while (!instant_reached(until, clock_now()));
    return true;
}
