// The text is never longer than its escapes, so a whole block can be stored before it is looked at.

#include "proto/text/json_string.h"

enum { UNIT_ESCAPE_LENGTH = 6, PAIR_ESCAPE_LENGTH = 12 };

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

const uint8_t *json_string_decode(const uint8_t *at, const uint8_t *end, uint8_t **to)
{
    uint8_t *next = *to;
    while (at < end) {
        if (*at == '\\') {
            uint32_t code = end - at >= 2 ? MEANINGS[at[1]] : 0;
            size_t length = code != 0 ? 2 : read_code(at, end, &code);
            if (length == 0) {
                break;
            }
            next = put_utf8(next, code);
            at += length;
        } else if (*at < ' ' || *at == '"') {
            break;
        } else if (end - at >= 16) {
            json_block text;
            memcpy(&text, at, sizeof text);
            memcpy(next, &text, sizeof text);
            size_t plain = json_block_first(json_block_specials(text));
            at += plain;
            next += plain;
        } else {
            *next++ = *at++;
        }
    }
    *to = next;
    return at;
}
