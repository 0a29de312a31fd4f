// The target of a request: its path and its parameters, decoded once.
#pragma once

#include "proto/base/bytes.h"

enum { HTTP_PARAMETERS_MAX = 256 };

struct http_parameter {
    struct bytes name;
    struct bytes value; // data NULL: no "=" behind the name
    bool is_null;       // null or [] in a body: it counts as absent, but its name must be known
    bool is_taken;      // by what it is meant for (parameter.h)
};

// Owns `text`, which the views point into. Zero-initialised is valid.
struct http_target {
    struct buffer text;
    struct buffer body_text; // of parameters that came in the body
    struct bytes host;       // "db1:3000" of "http://db1:3000/events"; data NULL: it names none
    struct bytes raw_path;   // as it came: a view into the request
    struct http_parameter parameters[HTTP_PARAMETERS_MAX];
    unsigned parameters_count;
};

void http_target_deinit(struct http_target *target);

// Takes what lies before `end` off the front of *rest, and `end` itself. Whether that was there.
bool http_take_until(struct bytes *rest, uint8_t end, struct bytes *part_out);

// Splits and decodes it ("+" stays what it is in a path, and is a blank in parameters).
// ERR_INVALID: no path, a wrong "%"; ERR_LIMIT; ERR_MEMORY; the reason says what.
int http_target_read(struct bytes text, struct http_target *target,
                     struct reason *reason) MUST_CHECK;

// Decodes a part of a path that names a namespace: "food/eggs" is "/food/eggs". Appends it to
// `out`. ERR_INVALID with a reason: empty, "." and ".." segments, and an encoded slash, for which
// ?namespace= is there.
int http_path_name(struct bytes path, struct buffer *out, struct reason *reason) MUST_CHECK;

// Returns the value of a hexadecimal digit, or -1 for any other byte.
int http_hex_digit(uint8_t byte);

// Appends the bytes with every "%41" decoded; `plus_is_blank` as in forms. ERR_INVALID, ERR_MEMORY.
int http_percent_decode(struct bytes text, bool plus_is_blank, struct buffer *out) MUST_CHECK;

static inline bool bytes_are(struct bytes bytes, const char *text)
{
    return bytes_equal(bytes, bytes_of_text(text));
}
