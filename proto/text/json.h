// JSON text, appended to a buffer. Each returns 0 or ERR_MEMORY.
#pragma once

#include "proto/base/base64.h"
#include "proto/base/bytes.h"

// Writes the inside of a string where there is as much room as a text of that length may need, and
// returns the place behind it.
#define JSON_TEXT_ROOM(length) (6 * (length) + 8)
uint8_t *json_put_text(uint8_t *to, struct bytes utf8);

// Some readers, such as Python's splitlines, end a line at U+0085, U+2028 and U+2029. If the text
// begins with such a character, this writes its escape (six bytes), advances *to and returns the
// character's length. Otherwise it returns 0.
size_t json_put_line_break(uint8_t **to, struct bytes utf8);

// The inside of a string: it can be appended in pieces of whole characters. The text must be UTF-8.
int json_append_text(struct buffer *out, struct bytes utf8) MUST_CHECK;

// As is: punctuation, keys. Inlined, a text of the program is stored without a call.
static inline int MUST_CHECK json_append(struct buffer *out, const char *text)
{
    size_t length = strlen(text);
    int err = buffer_reserve(out, length);
    if (err == 0 && length > 0) {
        memcpy(out->data + out->length, text, length);
        out->length += length;
    }
    return err;
}

// A string with its quotes.
static inline int MUST_CHECK json_append_string(struct buffer *out, struct bytes utf8)
{
    int err = json_append(out, "\"");
    err = err != 0 ? err : json_append_text(out, utf8);
    return err != 0 ? err : json_append(out, "\"");
}

static inline int MUST_CHECK json_append_base64(struct buffer *out, struct bytes bytes)
{
    int err = json_append(out, "\"");
    err = err != 0 ? err : base64_append(out, bytes);
    return err != 0 ? err : json_append(out, "\"");
}

int json_append_number(struct buffer *out, uint64_t number) MUST_CHECK;
