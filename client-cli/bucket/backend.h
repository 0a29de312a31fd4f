// The functions that each kind of store implements for bucket.c, and their shared state.
#pragma once

#include "client-cli/bucket/bucket.h"

struct bucket {
    const struct cli *cli;
    struct bucket_options options;
    char *location;
    struct progress *progress;
    char model[BUCKET_KEY_SIZE]; // see bucket_set_model; empty: none
    bool is_open;                // bucket_open has succeeded
    const struct backend *backend;
    void *state; // the backend's
    // The queue of keys to fetch, each with its NUL. The first `taken` bytes are done.
    struct buffer queue;
    size_t taken;
};

// The outcomes are those of bucket.h, except where noted.
struct backend {
    int (*open)(struct bucket *bucket, struct reason *reason);
    // Also called after `open` has failed.
    void (*close)(struct bucket *bucket);
    // BUCKET_EXISTS whatever the bytes are.
    int (*put)(struct bucket *bucket, const char *key, struct bytes data, struct reason *reason);
    // `length` 0: all. `out` is empty. BUCKET_MISSING needs no reason.
    int (*get)(struct bucket *bucket, const char *key, size_t length, struct buffer *out,
               struct reason *reason);
    int (*remove)(struct bucket *bucket, const char *key, struct reason *reason);
    // Calls listing_add, in any order. The query has no NULL. It may exceed `max`.
    int (*list)(struct bucket *bucket, const struct bucket_query *query, struct bucket_listing *out,
                struct reason *reason);
    // Optional: gets the first of `keys`, which is the rest of the queue, and starts on the next.
    int (*fetch)(struct bucket *bucket, struct bytes keys, struct buffer *out,
                 struct reason *reason);
    void (*cancel)(struct bucket *bucket);
};

extern const struct backend backend_directory;
extern const struct backend backend_s3;

static inline bool bucket_is_stopped(const struct bucket *bucket)
{
    return *bucket->cli->signal;
}
