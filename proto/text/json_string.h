// Reads the inside of a JSON string, 16 bytes at a time where it can.
#pragma once

#include "proto/base/bytes.h"

typedef uint8_t json_block __attribute__((vector_size(16)));

// Returns the index of the first byte that a comparison has set, or 16.
static inline size_t json_block_first(json_block found)
{
    uint64_t halves[2];
    memcpy(halves, &found, sizeof halves);
    size_t skipped = halves[0] != 0 ? 0 : 8;
    uint64_t half = halves[0] != 0 ? halves[0] : halves[1];
    if (half == 0) {
        return 16;
    }
    bool is_little = __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__;
    return skipped + (size_t)(is_little ? __builtin_ctzll(half) : __builtin_clzll(half)) / 8;
}

static inline json_block json_block_specials(json_block text)
{
    return (json_block)((text < ' ') | (text == '"') | (text == '\\'));
}

// Returns the first quote, backslash or control character, or `end`.
static inline const uint8_t *json_string_skip_plain(const uint8_t *at, const uint8_t *end)
{
    for (json_block text; end - at >= 16; at += 16) {
        memcpy(&text, at, sizeof text);
        size_t plain = json_block_first(json_block_specials(text));
        if (plain < 16) {
            return at + plain;
        }
    }
    while (at < end && *at >= ' ' && *at != '"' && *at != '\\') {
        at++;
    }
    return at;
}

// Returns the length of the escape or the surrogate pair at the backslash `at`, or 0 if it is
// invalid. Half of a pair is valid, but sets *is_half.
size_t json_string_escape(const uint8_t *at, const uint8_t *end, bool *is_half);

// Writes the text from `at` on to *to, with its escapes decoded, and advances *to. That must have
// room for `end - at` bytes, all of which may be overwritten. Returns where it has stopped: at
// `end`, a quote, a control character, an invalid escape, or half of a surrogate pair.
const uint8_t *json_string_decode(const uint8_t *at, const uint8_t *end, uint8_t **to);
