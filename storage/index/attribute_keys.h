// The keys of the attributes that the index leaves out.
#pragma once

#include "proto/base/bytes.h"

struct attribute_keys {
    struct buffer patterns; // each after a byte with its length
    bool has_first[256];    // whether a pattern can match a key that begins with this byte
    bool has_all;
    uint64_t digest; // of the patterns, whatever their order
};

// Takes the built-in keys and those of `setting`; see store_config. ERR_MEMORY.
int attribute_keys_init(struct attribute_keys *keys, const char *const *setting) MUST_CHECK;
void attribute_keys_deinit(struct attribute_keys *keys);

bool attribute_keys_have(const struct attribute_keys *keys, struct bytes key);
