#include "storage/index/attribute_keys.h"

#include <assert.h>

#include "proto/base/hash.h"

// The system, MQTT bridges and links add these to many events, and users rarely search for them.
static const char *const BUILT_IN[] = {
    "$*",          "mqtt-*",        "copied-via",      "copied-from",
    "original-id", "original-time", "original-parent", "original-number",
    NULL,
};

static int add_patterns(struct attribute_keys *keys, const char *const *patterns)
{
    for (; patterns && *patterns; patterns++) {
        const struct bytes pattern = bytes_of_text(*patterns);
        assert(pattern.length > 0 && pattern.length <= UINT8_MAX);
        const uint8_t length = (uint8_t)pattern.length;
        if (buffer_append(&keys->patterns, bytes_of(&length, 1)) ||
            buffer_append(&keys->patterns, pattern)) {
            return ERR_MEMORY;
        }
        keys->has_first[pattern.data[0]] = true;
        keys->has_all |= bytes_equal(pattern, bytes_of_text("*"));
        keys->digest += hash64(pattern);
    }
    return 0;
}

int attribute_keys_init(struct attribute_keys *keys, const char *const *setting)
{
    *keys = (struct attribute_keys){0};
    int err = add_patterns(keys, BUILT_IN);
    return err ? err : add_patterns(keys, setting);
}

void attribute_keys_deinit(struct attribute_keys *keys)
{
    buffer_deinit(&keys->patterns);
}

bool attribute_keys_have(const struct attribute_keys *keys, struct bytes key)
{
    if (keys->has_all || key.length == 0 || !keys->has_first[key.data[0]]) {
        return keys->has_all;
    }
    const uint8_t *end = keys->patterns.data + keys->patterns.length;
    for (const uint8_t *at = keys->patterns.data; at < end; at += 1 + *at) {
        const bool is_prefix = at[*at] == '*';
        const size_t length = *at - (size_t)is_prefix;
        if ((is_prefix ? key.length >= length : key.length == length) &&
            memcmp(key.data, at + 1, length) == 0) {
            return true;
        }
    }
    return false;
}
