// The newest messages of a series of failures, so that a retry does not repeat them.
#pragma once

#include "proto/base/hash.h"

enum { SAID_MAX = 64 };

struct said {
    uint64_t hashes[SAID_MAX]; // a ring
    size_t count;              // setting it to 0 forgets all
};

// Returns whether the text is new, and remembers it.
static inline bool said_is_news(struct said *said, const char *text)
{
    uint64_t hash = hash64(bytes_of_text(text));
    for (size_t i = 0; i < said->count && i < SAID_MAX; i++) {
        if (said->hashes[i] == hash) {
            return false;
        }
    }
    said->hashes[said->count++ % SAID_MAX] = hash;
    return true;
}
