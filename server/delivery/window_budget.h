// A window is the number of bytes of jobs that may be on their way to one worker inside a node.
// Every worker has WINDOW_BYTES_MIN, so no worker waits for another. Only the rest of a window
// comes from the node's budget. Any thread.
#pragma once

#include <assert.h>
#include <stdatomic.h>

#include "proto/base/limits.h"

#define WINDOW_BYTES_MIN ((size_t)(64 * KIB))

struct window_budget {
    size_t bytes_max;
    atomic_size_t bytes; // of all windows, and of the answers to TAKEs that are not sent yet
};

// A zeroed window has the smallest size.
struct window {
    size_t extra_bytes;
};

static inline size_t window_bytes(struct window window)
{
    return WINDOW_BYTES_MIN + window.extra_bytes;
}

// Makes the window at most as large as wanted. It gets up to half of the bytes that the other
// windows leave, so windows that are resized often end up with equal shares.
static inline void window_resize(struct window *window, struct window_budget *budget, size_t wanted)
{
    size_t wanted_extra = wanted > WINDOW_BYTES_MIN ? wanted - WINDOW_BYTES_MIN : 0;
    size_t used = atomic_load_explicit(&budget->bytes, memory_order_relaxed);
    size_t others;
    size_t extra;
    do {
        assert(used >= window->extra_bytes);
        others = used - window->extra_bytes;
        size_t share = others < budget->bytes_max ? (budget->bytes_max - others) / 2 : 0;
        extra = wanted_extra < share ? wanted_extra : share;
    } while (extra != window->extra_bytes &&
             !atomic_compare_exchange_weak(&budget->bytes, &used, others + extra));
    window->extra_bytes = extra;
}

static inline void window_release(struct window *window, struct window_budget *budget)
{
    window_resize(window, budget, 0);
}
