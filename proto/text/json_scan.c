// The grammar is that of RFC 8259. Nesting is tracked in an array, so the depth of the input does
// not use up the stack.

#include "proto/text/json_scan.h"

#include <assert.h>

struct json_scan {
    const uint8_t *at;
    const uint8_t *end;
};

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\n' || byte == '\r' || byte == '\t';
}

void json_skip_blanks(struct bytes *rest)
{
    while (rest->length > 0 && is_blank(*rest->data)) {
        *rest = bytes_of(rest->data + 1, rest->length - 1);
    }
}

// --- Checking ----------------------------------------------------------------------------------

static void skip_blanks(struct json_scan *scan)
{
    while (scan->at < scan->end && is_blank(*scan->at)) {
        scan->at++;
    }
}

static bool take_byte(struct json_scan *scan, uint8_t byte)
{
    if (scan->at == scan->end || *scan->at != byte) {
        return false;
    }
    scan->at++;
    return true;
}

static bool take_word(struct json_scan *scan, const char *word)
{
    size_t length = strlen(word);
    if ((size_t)(scan->end - scan->at) < length || memcmp(scan->at, word, length) != 0) {
        return false;
    }
    scan->at += length;
    return true;
}

static bool take_digits(struct json_scan *scan)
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

// Takes the part of an escape after its backslash, and yields a UTF-16 code unit.
static bool take_escape(struct json_scan *scan, uint32_t *unit_out)
{
    static const char letters[] = "\"\\/bfnrt";
    static const char meanings[] = "\"\\/\b\f\n\r\t";
    for (size_t i = 0; letters[i] != '\0'; i++) {
        if (take_byte(scan, (uint8_t)letters[i])) {
            *unit_out = (uint8_t)meanings[i];
            return true;
        }
    }
    if (!take_byte(scan, 'u') || scan->end - scan->at < 4) {
        return false;
    }
    uint32_t unit = 0;
    for (unsigned i = 0; i < 4; i++) {
        uint32_t digit = *scan->at - (uint32_t)'0';
        uint32_t letter = (*scan->at | 0x20u) - (uint32_t)'a';
        if (digit > 9 && letter > 5) {
            return false;
        }
        unit = unit << 4 | (digit <= 9 ? digit : letter + 10);
        scan->at++;
    }
    *unit_out = unit;
    return true;
}

static bool take_string(struct json_scan *scan)
{
    uint32_t unit;
    if (!take_byte(scan, '"')) {
        return false;
    }
    do {
        const uint8_t *at = scan->at;
        while (at < scan->end && *at >= ' ' && *at != '"' && *at != '\\') {
            at++;
        }
        scan->at = at;
        if (take_byte(scan, '"')) {
            return true;
        }
    } while (take_byte(scan, '\\') && take_escape(scan, &unit));
    return false;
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

bool json_take_value(struct bytes *rest, struct bytes *value_out)
{
    json_skip_blanks(rest);
    if (rest->length == 0) {
        return false;
    }
    struct json_scan scan = {rest->data, rest->data + rest->length};
    bool is_valid = take_value(&scan);
    if (is_valid) {
        *value_out = bytes_of(rest->data, (size_t)(scan.at - rest->data));
        skip_blanks(&scan);
    }
    *rest = bytes_of(scan.at, (size_t)(scan.end - scan.at));
    return is_valid;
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
        if (is_in_string || !is_blank(byte)) {
            *to++ = byte;
        }
        if (byte == '\\') {
            *to++ = value.data[++i];
        }
        is_in_string ^= byte == '"';
    }
    out->length = (size_t)(to - out->data);
    return 0;
}

// Takes an escape after its backslash, or both escapes of a surrogate pair.
static bool take_code_point(struct json_scan *scan, uint32_t *code_out)
{
    uint32_t high;
    uint32_t low;
    if (!take_escape(scan, &high)) {
        return false;
    }
    if (high < 0xd800 || high > 0xdfff) {
        *code_out = high;
        return true;
    }
    if (high > 0xdbff || !take_byte(scan, '\\') || !take_escape(scan, &low) || low < 0xdc00 ||
        low > 0xdfff) {
        return false;
    }
    *code_out = 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
    return true;
}

static uint8_t *put_utf8(uint8_t *to, uint32_t code)
{
    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    unsigned more = (unsigned)((code >= 0x80) + (code >= 0x800) + (code >= 0x10000));
    *to++ = (uint8_t)(leads[more] | code >> (6 * more));
    while (more > 0) {
        more--;
        *to++ = (uint8_t)(0x80 | ((code >> (6 * more)) & 0x3f));
    }
    return to;
}

int json_append_unescaped(struct buffer *out, struct bytes string)
{
    assert(string.length >= 2 && string.data[0] == '"');
    int err = buffer_reserve(out, string.length);
    if (err != 0) {
        return err;
    }
    struct json_scan scan = {string.data + 1, string.data + string.length - 1};
    uint8_t *to = out->data + out->length;
    while (scan.at < scan.end) {
        uint32_t code;
        if (!take_byte(&scan, '\\')) {
            *to++ = *scan.at++;
        } else if (take_code_point(&scan, &code)) {
            to = put_utf8(to, code);
        } else {
            return ERR_INVALID;
        }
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
