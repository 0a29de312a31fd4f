// Base64 (RFC 4648) in its two forms: the standard one for JSON, and base64url for tokens and
// cursors.
#pragma once

#include "proto/base/bytes.h"

enum base64_form {
    BASE64_STANDARD, // digits '+' and '/', padded with '='; spare bits at the end are ignored
    BASE64_URL,      // digits '-' and '_', not padded; spare bits at the end must be 0
};

// Writes the text to `to`, which needs room for four characters per three bytes, rounded up (less
// the padding, for BASE64_URL). Returns the end of the text, which is not terminated.
uint8_t *base64_put(enum base64_form form, struct bytes bytes, uint8_t *to);

// Writes the bytes to `to`, which needs room for text.length * 3 / 4 of them, and may be the text
// itself. ERR_INVALID: the text is not of that form; `to` may have been written to.
int base64_take(enum base64_form form, struct bytes text, uint8_t *to,
                size_t *length_out) MUST_CHECK;

// Appends the standard form. Bytes may be appended in pieces, of which only the last may end within
// a group of three. ERR_MEMORY.
int base64_append(struct buffer *out, struct bytes bytes) MUST_CHECK;

// Appends the bytes of a text. ERR_INVALID and ERR_MEMORY leave the contents of `out` as they were.
int base64_decode(enum base64_form form, struct bytes text, struct buffer *out) MUST_CHECK;
