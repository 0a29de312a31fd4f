// Writes JSON to a buffer and remembers the first error, so that the caller checks only once.
#pragma once

#include "proto/text/json.h"

// Writes after the first error are ignored.
struct json_writer {
    struct buffer *out;
    int err; // 0, ERR_MEMORY, ERR_INVALID, or an error that the caller has set
};

// Writes punctuation or keys as they are.
static inline void json_write(struct json_writer *to, const char *text)
{
    if (to->err == 0) {
        to->err = json_append(to->out, text);
    }
}

// Like printf. Nothing is escaped, so a user's text must not be an argument.
void json_write_format(struct json_writer *to, const char *format, ...) PRINTF_LIKE(2, 3);

// Writes a string with its quotes. ERR_INVALID: the text is not UTF-8.
void json_write_string(struct json_writer *to, struct bytes text);

// The same after `key`, which is given with all its punctuation.
void json_write_field(struct json_writer *to, const char *key, struct bytes text);
