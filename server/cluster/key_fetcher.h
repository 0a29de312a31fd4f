// The seam through which a node fetches an issuer's keys. server/https_fetcher.h implements it.
#pragma once

#include "proto/base/bytes.h"

struct key_fetch;

struct key_order {
    struct bytes issuer;
    struct bytes issuer_ca; // PEM; empty: the system's authorities
    // Called once when the fetch has a result, in any thread, but never after end_fetch.
    void (*on_result)(void *context);
    void *context;
};

enum { KEY_FETCH_RUNNING = 1 };

// The first loop calls these, and none of them blocks.
struct key_fetcher {
    // Copies the order. A fetch has a result within a bounded time. NULL: out of memory or threads.
    struct key_fetch *(*begin_fetch)(struct key_fetcher *fetcher, const struct key_order *order);

    // 0: gives the keys as key_set_json does; they live until end_fetch. KEY_FETCH_RUNNING. ERR_*
    // with a reason that names the URL and the cause.
    int (*fetch_result)(struct key_fetch *fetch, struct bytes *keys_out, struct reason *reason);

    // Frees the fetch, and cancels it if it is running.
    void (*end_fetch)(struct key_fetch *fetch);
};

#define TEXT_FETCH_NOT_BEGUN                                                                       \
    "cannot start a thread to fetch keys: raise the limits for memory, threads and open files"
