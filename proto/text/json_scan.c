// The grammar is that of RFC 8259. Nesting is tracked in an array, so the depth of the input does
// not use up the stack.

#include "proto/text/json_scan.h"

#include <assert.h>

#include "proto/text/json_string.h"

struct json_scan {
    const uint8_t *at;
    const uint8_t *end;
    struct json_traits traits;
};

static inline bool is_blank(uint8_t byte)
{
    return byte <= ' ' && (byte == ' ' || byte == '\n' || byte == '\r' || byte == '\t');
}

void json_skip_blanks(struct bytes *rest)
{
    while (rest->length > 0 && is_blank(*rest->data)) {
        *rest = bytes_of(rest->data + 1, rest->length - 1);
    }
}

// --- Checking ----------------------------------------------------------------------------------

static inline void skip_blanks(struct json_scan *scan)
{
    while (scan->at < scan->end && is_blank(*scan->at)) {
        scan->traits.has_blanks = true;
        scan->at++;
    }
}

static inline bool take_byte(struct json_scan *scan, uint8_t byte)
{
    if (scan->at == scan->end || *scan->at != byte) {
        return false;
    }
    scan->at++;
    return true;
}

static inline bool take_word(struct json_scan *scan, const char *word)
{
    size_t length = strlen(word);
    if ((size_t)(scan->end - scan->at) < length || memcmp(scan->at, word, length) != 0) {
        return false;
    }
    scan->at += length;
    return true;
}

static inline bool take_digits(struct json_scan *scan)
{
    const uint8_t *first = scan->at;
    while (scan->at < scan->end && *scan->at >= '0' && *scan->at <= '9') {
        scan->at++;
    }
    return scan->at > first;
}

static bool take_number(struct json_scan *scan)
{
    (void)take_byte(scan, '-');
    if (!take_byte(scan, '0') && !take_digits(scan)) {
        return false;
    }
    if (take_byte(scan, '.') && !take_digits(scan)) {
        return false;
    }
    if (!take_byte(scan, 'e') && !take_byte(scan, 'E')) {
        return true;
    }
    (void)(take_byte(scan, '+') || take_byte(scan, '-'));
    return take_digits(scan);
}

static bool take_string(struct json_scan *scan)
{
    if (!take_byte(scan, '"')) {
        return false;
    }
    const uint8_t *at = json_string_skip_plain(scan->at, scan->end);
    while (at < scan->end && *at == '\\') {
        size_t length = json_string_escape(at, scan->end, &scan->traits.has_lone_surrogate);
        if (length == 0) {
            scan->at = at + 1;
            return false;
        }
        at = json_string_skip_plain(at + length, scan->end);
    }
    scan->at = at;
    return take_byte(scan, '"');
}

static bool take_scalar(struct json_scan *scan)
{
    if (scan->at < scan->end && *scan->at == '"') {
        return take_string(scan);
    }
    return take_word(scan, "true") || take_word(scan, "false") || take_word(scan, "null") ||
           take_number(scan);
}

// Takes a member's name and the colon.
static bool take_name(struct json_scan *scan)
{
    skip_blanks(scan);
    if (!take_string(scan)) {
        return false;
    }
    skip_blanks(scan);
    return take_byte(scan, ':');
}

static bool take_value(struct json_scan *scan)
{
    uint8_t closers[JSON_DEPTH_MAX];
    size_t depth = 0;
    bool needs_value = true;
    while (needs_value || depth > 0) {
        skip_blanks(scan);
        if (!needs_value) {
            needs_value = take_byte(scan, ',');
            if (!needs_value && !take_byte(scan, closers[--depth])) {
                return false;
            }
        } else if (depth < JSON_DEPTH_MAX && (take_byte(scan, '[') || take_byte(scan, '{'))) {
            uint8_t closer = scan->at[-1] == '[' ? ']' : '}';
            skip_blanks(scan);
            needs_value = !take_byte(scan, closer);
            closers[depth] = closer;
            scan->traits.depth = depth < scan->traits.depth ? scan->traits.depth : depth + 1;
            depth += needs_value;
        } else if (take_scalar(scan)) {
            needs_value = false;
        } else {
            return false;
        }
        if (needs_value && closers[depth - 1] == '}' && !take_name(scan)) {
            return false;
        }
    }
    return true;
}

bool json_take_value_with_traits(struct bytes *rest, struct bytes *value_out,
                                 struct json_traits *traits_out)
{
    if (rest->length == 0) {
        return false;
    }
    struct json_scan scan = {.at = rest->data, .end = rest->data + rest->length};
    skip_blanks(&scan);
    const uint8_t *begin = scan.at;
    bool is_valid = take_value(&scan);
    if (is_valid) {
        *value_out = bytes_of(begin, (size_t)(scan.at - begin));
        skip_blanks(&scan);
        *traits_out = scan.traits;
    }
    *rest = bytes_of(scan.at, (size_t)(scan.end - scan.at));
    return is_valid;
}

bool json_take_value(struct bytes *rest, struct bytes *value_out)
{
    struct json_traits ignored;
    return json_take_value_with_traits(rest, value_out, &ignored);
}

// --- Checked values ----------------------------------------------------------------------------

struct json_items json_items_begin(struct bytes array_or_object)
{
    struct bytes value = array_or_object;
    assert(value.length >= 2 && (value.data[0] == '[' || value.data[0] == '{'));
    return (struct json_items){.rest = bytes_of(value.data + 1, value.length - 2),
                               .has_names = value.data[0] == '{'};
}

// Also takes the colon or comma after the value.
static bool take_item_part(struct bytes *rest, struct bytes *value_out)
{
    if (!json_take_value(rest, value_out)) {
        assert(rest->length == 0);
        return false;
    }
    if (rest->length > 0) {
        *rest = bytes_of(rest->data + 1, rest->length - 1);
    }
    return true;
}

bool json_items_next(struct json_items *items, struct bytes *name_out, struct bytes *value_out)
{
    *name_out = (struct bytes){0};
    return (!items->has_names || take_item_part(&items->rest, name_out)) &&
           take_item_part(&items->rest, value_out);
}

int json_append_compact(struct buffer *out, struct bytes value)
{
    int err = buffer_reserve(out, value.length);
    if (err != 0) {
        return err;
    }
    uint8_t *to = out->data + out->length;
    bool is_in_string = false;
    for (size_t i = 0; i < value.length; i++) {
        uint8_t byte = value.data[i];
        *to = byte;
        to += is_in_string | (byte > ' '); // a branch would often be mispredicted
        if (byte == '\\') {
            *to++ = value.data[++i];
        }
        is_in_string ^= byte == '"';
    }
    out->length = (size_t)(to - out->data);
    return 0;
}

int json_append_unescaped(struct buffer *out, struct bytes string)
{
    assert(string.length >= 2 && string.data[0] == '"');
    int err = buffer_reserve(out, string.length);
    if (err != 0) {
        return err;
    }
    const uint8_t *end = string.data + string.length - 1;
    uint8_t *to = out->data + out->length;
    if (json_string_decode(string.data + 1, end, &to) != end) {
        return ERR_INVALID;
    }
    out->length = (size_t)(to - out->data);
    return 0;
}

int json_append_content(struct buffer *out, struct bytes value)
{
    assert(value.length > 0);
    return value.data[0] == '"' ? json_append_unescaped(out, value)
                                : json_append_compact(out, value);
}
