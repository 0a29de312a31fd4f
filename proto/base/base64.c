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

// -1: the character is not a digit.
static int digit_value(const char *digits, uint8_t character)
{
    if (character >= 'A' && character <= 'Z') {
        return character - 'A';
    }
    if (character >= 'a' && character <= 'z') {
        return character - 'a' + 26;
    }
    if (character >= '0' && character <= '9') {
        return character - '0' + 52;
    }
    return character == (uint8_t)digits[62] ? 62 : character == (uint8_t)digits[63] ? 63 : -1;
}

// The value of up to four digits; -1: one of the characters is not a digit.
static inline int32_t group_value(const char *digits, const uint8_t *text, size_t count)
{
    int32_t group = 0;
    for (size_t i = 0; i < count; i++) {
        int value = digit_value(digits, text[i]);
        if (value < 0) {
            return -1;
        }
        group = group << 6 | value;
    }
    return group;
}

int base64_take(enum base64_form form, struct bytes text, uint8_t *to, size_t *length_out)
{
    const char *digits = DIGITS[form];
    if (form == BASE64_STANDARD ? text.length % 4 != 0 : text.length % 4 == 1) {
        return ERR_INVALID;
    }
    if (form == BASE64_STANDARD && text.length > 0 && text.data[text.length - 1] == '=') {
        text.length -= text.data[text.length - 2] == '=' ? 2 : 1;
    }
    size_t length = 0;
    size_t i = 0;
    for (; i + 4 <= text.length; i += 4) {
        int32_t group = group_value(digits, text.data + i, 4);
        if (group < 0) {
            return ERR_INVALID;
        }
        to[length++] = (uint8_t)(group >> 16);
        to[length++] = (uint8_t)(group >> 8);
        to[length++] = (uint8_t)group;
    }
    if (i < text.length) {
        bool has_two = text.length - i == 3;
        int spare_bits = has_two ? 2 : 4;
        int32_t group = group_value(digits, text.data + i, text.length - i);
        if (group < 0 || (form == BASE64_URL && group % (1 << spare_bits) != 0)) {
            return ERR_INVALID;
        }
        if (has_two) {
            to[length++] = (uint8_t)(group >> (spare_bits + 8));
        }
        to[length++] = (uint8_t)(group >> spare_bits);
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
