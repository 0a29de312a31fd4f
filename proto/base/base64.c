// A group of three bytes is four digits of six bits. A last group of one or two bytes is two or
// three digits, with four or two spare bits.

#include "proto/base/base64.h"

static const char DIGITS[][65] = {
    [BASE64_STANDARD] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/",
    [BASE64_URL] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_",
};

uint8_t *base64_put(enum base64_form form, struct bytes bytes, uint8_t *to)
{
    const char *digits = DIGITS[form];
    size_t i = 0;
    for (; i + 3 <= bytes.length; i += 3) {
        uint32_t group =
            (uint32_t)bytes.data[i] << 16 | (uint32_t)bytes.data[i + 1] << 8 | bytes.data[i + 2];
        *to++ = (uint8_t)digits[group >> 18];
        *to++ = (uint8_t)digits[group >> 12 & 63];
        *to++ = (uint8_t)digits[group >> 6 & 63];
        *to++ = (uint8_t)digits[group & 63];
    }
    if (i == bytes.length) {
        return to;
    }
    bool has_two = i + 1 < bytes.length;
    uint32_t group =
        (uint32_t)bytes.data[i] << 16 | (has_two ? (uint32_t)bytes.data[i + 1] << 8 : 0);
    *to++ = (uint8_t)digits[group >> 18];
    *to++ = (uint8_t)digits[group >> 12 & 63];
    if (has_two) {
        *to++ = (uint8_t)digits[group >> 6 & 63];
    }
    for (size_t held = bytes.length - i; form == BASE64_STANDARD && held < 3; held++) {
        *to++ = '=';
    }
    return to;
}

// clang-format off
#define VALUE(c, plus, slash) \
    (int8_t)((c) >= 'A' && (c) <= 'Z' ? (c) - 'A' : (c) >= 'a' && (c) <= 'z' ? (c) - 'a' + 26 : \
             (c) >= '0' && (c) <= '9' ? (c) - '0' + 52 : \
             (c) == (plus) ? 62 : (c) == (slash) ? 63 : -1)
#define FOUR(c, ...) \
    VALUE(c, __VA_ARGS__), VALUE((c) + 1, __VA_ARGS__), VALUE((c) + 2, __VA_ARGS__), \
    VALUE((c) + 3, __VA_ARGS__)
#define ROW(c, ...) \
    FOUR(c, __VA_ARGS__), FOUR((c) + 4, __VA_ARGS__), FOUR((c) + 8, __VA_ARGS__), \
    FOUR((c) + 12, __VA_ARGS__)
#define ROWS(c, ...) \
    ROW(c, __VA_ARGS__), ROW((c) + 16, __VA_ARGS__), ROW((c) + 32, __VA_ARGS__), \
    ROW((c) + 48, __VA_ARGS__)
#define TABLE(...) \
    {ROWS(0, __VA_ARGS__), ROWS(64, __VA_ARGS__), ROWS(128, __VA_ARGS__), ROWS(192, __VA_ARGS__)}
// clang-format on

// -1: the character is not a digit.
static const int8_t VALUES[][256] = {
    [BASE64_STANDARD] = TABLE('+', '/'),
    [BASE64_URL] = TABLE('-', '_'),
};

// The value of four digits; above GROUP_MAX if one of the characters is not a digit.
enum { GROUP_MAX = 0xffffff };
static inline uint32_t group_value(const int8_t *values, const uint8_t *text)
{
    return (uint32_t)values[text[0]] << 18 | (uint32_t)values[text[1]] << 12 |
           (uint32_t)values[text[2]] << 6 | (uint32_t)values[text[3]];
}

int base64_take(enum base64_form form, struct bytes text, uint8_t *to, size_t *length_out)
{
    const int8_t *values = VALUES[form];
    if (form == BASE64_STANDARD ? text.length % 4 != 0 : text.length % 4 == 1) {
        return ERR_INVALID;
    }
    if (form == BASE64_STANDARD && text.length > 0 && text.data[text.length - 1] == '=') {
        text.length -= text.data[text.length - 2] == '=' ? 2 : 1;
    }
    size_t length = 0;
    size_t i = 0;
    for (; i + 4 <= text.length; i += 4) {
        uint32_t group = group_value(values, text.data + i);
        if (group > GROUP_MAX) {
            return ERR_INVALID;
        }
        to[length++] = (uint8_t)(group >> 16);
        to[length++] = (uint8_t)(group >> 8);
        to[length++] = (uint8_t)group;
    }
    if (i < text.length) {
        bool has_two = text.length - i == 3;
        const uint8_t padded[] = {text.data[i], text.data[i + 1], has_two ? text.data[i + 2] : 'A',
                                  'A'};
        uint32_t group = group_value(values, padded);
        if (group > GROUP_MAX || (form == BASE64_URL && (group & (has_two ? 0xff : 0xffff)) != 0)) {
            return ERR_INVALID;
        }
        to[length++] = (uint8_t)(group >> 16);
        if (has_two) {
            to[length++] = (uint8_t)(group >> 8);
        }
    }
    *length_out = length;
    return 0;
}

int base64_append(struct buffer *out, struct bytes bytes)
{
    int err = buffer_reserve(out, (bytes.length + 2) / 3 * 4);
    if (err != 0 || bytes.length == 0) {
        return err;
    }
    uint8_t *end = base64_put(BASE64_STANDARD, bytes, out->data + out->length);
    out->length = (size_t)(end - out->data);
    return 0;
}

int base64_decode(enum base64_form form, struct bytes text, struct buffer *out)
{
    int err = buffer_reserve(out, (text.length + 3) / 4 * 3);
    if (err != 0 || text.length == 0) {
        return err;
    }
    size_t length = 0;
    err = base64_take(form, text, out->data + out->length, &length);
    out->length += length;
    return err;
}
