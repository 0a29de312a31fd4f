// The text is never longer than its escapes, so a whole block can be stored before it is looked at.

#include "proto/text/json_string.h"

enum { UNIT_ESCAPE_LENGTH = 6, PAIR_ESCAPE_LENGTH = 12, WINDOW = 64 };

static const uint8_t MEANINGS[256] = {
    ['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
    ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t',
};

// The value of each digit, plus one.
static const uint8_t HEX_DIGITS[256] = {
    ['0'] = 1,  ['1'] = 2,  ['2'] = 3,  ['3'] = 4,  ['4'] = 5,  ['5'] = 6,  ['6'] = 7,  ['7'] = 8,
    ['8'] = 9,  ['9'] = 10, ['a'] = 11, ['b'] = 12, ['c'] = 13, ['d'] = 14, ['e'] = 15, ['f'] = 16,
    ['A'] = 11, ['B'] = 12, ['C'] = 13, ['D'] = 14, ['E'] = 15, ['F'] = 16,
};

// Returns a value above 0xffff unless the text begins with \u and four digits.
static inline uint32_t unit_at(const uint8_t *at, const uint8_t *end)
{
    if (end - at < UNIT_ESCAPE_LENGTH || at[0] != '\\' || at[1] != 'u') {
        return UINT32_MAX;
    }
    return (HEX_DIGITS[at[2]] - 1u) << 12 | (HEX_DIGITS[at[3]] - 1u) << 8 |
           (HEX_DIGITS[at[4]] - 1u) << 4 | (HEX_DIGITS[at[5]] - 1u);
}

static inline uint8_t *put_utf8(uint8_t *to, uint32_t code)
{
    if (code < 0x80) {
        *to++ = (uint8_t)code;
        return to;
    }
    if (code < 0x800) {
        *to++ = (uint8_t)(0xc0 | code >> 6);
    } else if (code < 0x10000) {
        *to++ = (uint8_t)(0xe0 | code >> 12);
        *to++ = (uint8_t)(0x80 | (code >> 6 & 0x3f));
    } else {
        *to++ = (uint8_t)(0xf0 | code >> 18);
        *to++ = (uint8_t)(0x80 | (code >> 12 & 0x3f));
        *to++ = (uint8_t)(0x80 | (code >> 6 & 0x3f));
    }
    *to++ = (uint8_t)(0x80 | (code & 0x3f));
    return to;
}

// Reads a \u escape, or the two of a surrogate pair. Returns their length, or 0.
static inline size_t read_code(const uint8_t *at, const uint8_t *end, uint32_t *code_out)
{
    uint32_t high = unit_at(at, end);
    if (high < 0xd800 || high > 0xdfff) {
        *code_out = high;
        return high <= 0xffff ? UNIT_ESCAPE_LENGTH : 0;
    }
    uint32_t low = unit_at(at + UNIT_ESCAPE_LENGTH, end);
    *code_out = 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
    return high <= 0xdbff && low >= 0xdc00 && low <= 0xdfff ? PAIR_ESCAPE_LENGTH : 0;
}

size_t json_string_escape(const uint8_t *at, const uint8_t *end, bool *is_half)
{
    uint32_t code;
    size_t length = end - at >= 2 && MEANINGS[at[1]] != 0 ? 2 : read_code(at, end, &code);
    if (length > 0 || unit_at(at, end) > 0xffff) {
        return length;
    }
    *is_half = true;
    return UNIT_ESCAPE_LENGTH;
}

struct decoding {
    const uint8_t *at;
    uint8_t *to;
};

// Returns false if no valid escape begins there.
static inline bool decode_escape(struct decoding *now, const uint8_t *end)
{
    if (*now->at != '\\' || end - now->at < 2) {
        return false;
    }
    uint32_t code = MEANINGS[now->at[1]];
    if (code != 0) {
        *now->to++ = (uint8_t)code;
        now->at += 2;
        return true;
    }
    size_t length = read_code(now->at, end, &code);
    now->to = length > 0 ? put_utf8(now->to, code) : now->to;
    now->at += length;
    return length > 0;
}

// Returns a bit for each quote, backslash or control character among the next WINDOW bytes.
static inline uint64_t find_specials(const uint8_t *at)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < WINDOW; i += sizeof(json_block)) {
        json_block text;
        uint64_t halves[2];
        memcpy(&text, at + i, sizeof text);
        text = json_block_specials(text) &
               (json_block){1, 2, 4, 8, 16, 32, 64, 128, 1, 2, 4, 8, 16, 32, 64, 128};
        memcpy(halves, &text, sizeof halves);
        const uint64_t adds_bytes = 0x0101010101010101;
        bits |= (halves[0] * adds_bytes >> 56 | halves[1] * adds_bytes >> 56 << 8) << i;
    }
    return bits;
}

// Copies whole blocks, so it reads and writes up to a block more.
static inline void copy_until(struct decoding *now, const uint8_t *stop)
{
    size_t length = (size_t)(stop - now->at);
    memcpy(now->to, now->at, sizeof(json_block));
    for (size_t i = sizeof(json_block); i < length; i += sizeof(json_block)) {
        memcpy(now->to + i, now->at + i, sizeof(json_block));
    }
    now->to += length;
    now->at = stop;
}

// JSON in a string has an escape every few bytes. Their places are found for a window at once, so
// that the search for one need not wait for the previous one. Stops as json_string_decode does, or
// near the end.
static struct decoding decode_windows(struct decoding now, const uint8_t *end)
{
    while ((size_t)(end - now.at) >= WINDOW + sizeof(json_block)) {
        const uint8_t *window = now.at;
        for (uint64_t left = find_specials(window); left != 0;) {
            copy_until(&now, window + __builtin_ctzll(left));
            if (!decode_escape(&now, end)) {
                return now;
            }
            left = now.at < window + WINDOW ? left & UINT64_MAX << (now.at - window) : 0;
        }
        if (now.at < window + WINDOW) {
            copy_until(&now, window + WINDOW);
        }
    }
    return now;
}

const uint8_t *json_string_decode(const uint8_t *at, const uint8_t *end, uint8_t **to)
{
    struct decoding now = {at, *to};
    while (now.at < end) {
        if (*now.at < ' ' || *now.at == '"' || *now.at == '\\') {
            if (!decode_escape(&now, end)) {
                break;
            }
            now = decode_windows(now, end);
        } else if (end - now.at >= 16) {
            json_block text;
            memcpy(&text, now.at, sizeof text);
            copy_until(&now, now.at + json_block_first(json_block_specials(text)));
        } else {
            *now.to++ = *now.at++;
        }
    }
    *to = now.to;
    return now.at;
}
