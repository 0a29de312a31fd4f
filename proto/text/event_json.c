// jansson reads a whole object at once; what is needed is copied out of
// it into one buffer that has room for all of it from the start, so that views stay where they are.
// Keys that mean nothing are refused: a misspelt "data" would be an event without data.

#include "proto/text/event_json.h"

#include <assert.h>
#include <jansson.h>

#include "proto/model/numbered/numbered.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/event_json_plain.h"
#include "proto/text/event_json_values.h"
#include "proto/text/json.h"
#include "proto/text/json_members.h"
#include "proto/text/json_scan.h"

enum { VALUES_MAX = 16384 }; // of a line; no event has nearly as many

void event_json_deinit(struct event_json *event)
{
    buffer_deinit(&event->text);
}

static struct bytes kept_since(const struct event_json *event, size_t before)
{
    return bytes_of(event->text.data + before, event->text.length - before);
}

static struct bytes string_bytes(json_t *string)
{
    return bytes_of(json_string_value(string), json_string_length(string));
}

static int keep(struct event_json *event, json_t *string, struct bytes *out)
{
    size_t before = event->text.length;
    int err = buffer_append(&event->text, string_bytes(string));
    *out = kept_since(event, before);
    return err;
}

static int keep_base64(struct event_json *event, json_t *string, struct bytes *out)
{
    size_t before = event->text.length;
    int err = base64_decode(BASE64_STANDARD, string_bytes(string), &event->text);
    *out = kept_since(event, before);
    return err;
}

// Keeps the value that event_json_values_find has replaced with this index.
static int keep_json(struct event_json *event, json_t *index, struct bytes *out)
{
    assert(json_is_integer(index) && (size_t)json_integer_value(index) < event->values->count);
    size_t before = event->text.length;
    int err = json_append_compact(&event->text, event->values->values[json_integer_value(index)]);
    *out = kept_since(event, before);
    return err;
}

static int read_name(struct event_json *event, json_t *name, struct reason *reason)
{
    if (!json_is_string(name)) {
        return reason_set(reason, ERR_INVALID, "namespace is not a string");
    }
    if (strlen(json_string_value(name)) != json_string_length(name)) {
        return reason_set(reason, ERR_INVALID, "namespace contains a NUL");
    }
    int err = keep(event, name, &event->name);
    return err != 0 ? err : buffer_append(&event->text, bytes_of("", 1));
}

static int read_data(struct event_json *event, json_t *data, json_t *base64, struct reason *reason)
{
    event->data = (struct bytes){0};
    if (data && base64) {
        return reason_set(reason, ERR_INVALID, "both data and data_base64");
    }
    if (data) {
        return json_is_string(data) ? keep(event, data, &event->data)
                                    : keep_json(event, data, &event->data);
    }
    if (base64) {
        if (!json_is_string(base64) || keep_base64(event, base64, &event->data) != 0) {
            return reason_set(reason, ERR_INVALID, "data_base64 is not a string of base64");
        }
    }
    return 0;
}

static int read_parent(struct event_json *event, json_t *parent, struct reason *reason)
{
    struct reason why = {0};
    if (!json_is_string(parent)) {
        return reason_set(reason, ERR_INVALID, "parent is not a string");
    }
    if (event_id_parse(string_bytes(parent), &event->parent, &why) != 0) {
        return reason_set(reason, ERR_INVALID, "parent is not an id: %s", why.text);
    }
    return 0;
}

static int read_number(struct event_json *event, json_t *number, struct reason *reason)
{
    json_int_t value = json_integer_value(number); // 0 if it is not an integer
    if (value < 1 || (uint64_t)value > SEQUENCE_MAX) {
        return reason_set(reason, ERR_INVALID, "number is not an integer from 1 to 2^53-1");
    }
    event->number = (uint64_t)value;
    return 0;
}

static int read_ttl(struct event_json *event, json_t *ttl, struct reason *reason)
{
    event->ttl_ms = (uint64_t)json_integer_value(ttl); // 0 if it is not an integer
    return ttl_is_valid(event->ttl_ms)
               ? 0
               : reason_set(reason, ERR_INVALID,
                            "ttl_ms is not a whole number of milliseconds " TTL_RANGE_TEXT);
}

// A string, {"base64": string}, or the index of another JSON value.
static int read_value(struct event_json *event, json_t *value, struct attribute *attribute,
                      struct reason *reason)
{
    attribute->value_is_text = !json_is_object(value);
    if (attribute->value_is_text) {
        return json_is_string(value) ? keep(event, value, &attribute->value)
                                     : keep_json(event, value, &attribute->value);
    }
    if (keep_base64(event, json_object_get(value, "base64"), &attribute->value) != 0) {
        return reason_set(
            reason, ERR_INVALID,
            "an attribute has the form {\"base64\": ...}, but its text is not base64");
    }
    return 0;
}

// Undoes escape_keys.
static int keep_key(struct event_json *event, const char *key)
{
    if (!event->has_escaped_keys) {
        return buffer_append(&event->text, bytes_of_text(key));
    }
    int err = 0;
    for (; err == 0 && *key; key++) {
        uint8_t byte = (uint8_t)(*key == '\1' ? *++key - '0' : *key);
        err = buffer_append(&event->text, bytes_of(&byte, 1));
    }
    return err;
}

static bool is_null(const struct event_json *event, json_t *value)
{
    return json_is_integer(value) &&
           bytes_equal(event->values->values[json_integer_value(value)], bytes_of_text("null"));
}

static int read_key(struct event_json *event, const char *key, json_t *values,
                    struct reason *reason)
{
    size_t count = json_is_array(values) ? json_array_size(values) : 1;
    size_t before = event->text.length;
    int err = keep_key(event, key);
    struct bytes name = kept_since(event, before);
    if (strcmp(key, ATTRIBUTE_PARENT) == 0) {
        return reason_set(reason, ERR_INVALID, "the attribute p is the parent: use parent");
    }
    for (size_t i = 0; err == 0 && i < count; i++) {
        json_t *value = json_is_array(values) ? json_array_get(values, i) : values;
        if (is_null(event, value)) {
            continue;
        }
        if (event->attributes_count == ATTRIBUTES_MAX) {
            return reason_set(reason, ERR_INVALID, "more than %d attributes", ATTRIBUTES_MAX);
        }
        struct attribute *attribute = &event->own[event->attributes_count++];
        attribute->key = name;
        err = read_value(event, value, attribute, reason);
        if (err == 0 && attribute_is_ttl(attribute) && ttl_decode(attribute) != 0) {
            event->ttl_ms = ttl_decode(attribute); // as a released `weir export` prints it
            event->attributes_count--;
        }
    }
    return err;
}

static int read_attributes(struct event_json *event, json_t *object, struct reason *reason)
{
    if (!json_is_object(object)) {
        return reason_set(reason, ERR_INVALID, "attributes is not an object");
    }
    const char *key;
    json_t *values;
    event->attributes = event->own;
    event->attributes_count = 0;
    json_object_foreach(object, key, values)
    {
        int err = read_key(event, key, values, reason);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

// The values of an object, by their keys. An enum names them in the order of this table.
static const char *const keys[] = {"namespace",  "data",   "data_base64", "parent",
                                   "attributes", "id",     "timestamp",   "number",
                                   "attempt",    "ttl_ms", "cursor"};
enum key {
    KEY_NAMESPACE,
    KEY_DATA,
    KEY_DATA_BASE64,
    KEY_PARENT,
    KEY_ATTRIBUTES,
    KEY_ID,
    KEY_TIMESTAMP,
    KEY_NUMBER,
    KEY_ATTEMPT,
    KEY_TTL,
    KEY_CURSOR, // of GET /events?cursors; ignored, but alone it is not an event
    KEYS_COUNT,
};

// Those that are null are left out.
static int find_values(json_t *object, json_t *values_out[KEYS_COUNT], struct reason *reason)
{
    const char *key;
    json_t *value;
    json_object_foreach(object, key, value)
    {
        size_t i = 0;
        while (i < KEYS_COUNT && strcasecmp(key, keys[i]) != 0) {
            i++;
        }
        if (i == KEYS_COUNT ||
            ((i == KEY_CURSOR || i == KEY_NUMBER) && json_object_size(object) == 1)) {
            return reason_set(reason, ERR_INVALID,
                              "unknown key '%.100s' (known: namespace, data, data_base64, parent, "
                              "attributes, ttl_ms)",
                              key);
        }
        if (values_out[i]) {
            return reason_set(reason, ERR_INVALID, "duplicate key '%s'", keys[i]);
        }
        values_out[i] = json_is_null(value) && i != KEY_NAMESPACE ? NULL : value;
    }
    return 0;
}

// Of the event that this one is a copy of. What cannot be read is of no use, and no error.
static int read_origin(struct event_json *event, json_t *const values[KEYS_COUNT])
{
    struct reason reason;
    event->has_id = values[KEY_ID] != NULL;
    event->has_timestamp = values[KEY_TIMESTAMP] != NULL;
    event->timestamp = (struct bytes){0};
    event->id = (struct event_id){0};
    if (json_is_string(values[KEY_ID]) &&
        event_id_parse(string_bytes(values[KEY_ID]), &event->id, &reason) != 0) {
        event->id = (struct event_id){0};
    }
    return json_is_string(values[KEY_TIMESTAMP])
               ? keep(event, values[KEY_TIMESTAMP], &event->timestamp)
               : 0;
}

// What is said between events: `mark` says what it is, and no key is one of an event.
static bool is_mark(json_t *object)
{
    static const char *const known[] = {"at", "cluster", "cursor", "pattern", "type", "detail"};
    size_t count = json_object_get(object, "mark") != NULL;
    for (size_t i = 0; count > 0 && i < sizeof known / sizeof known[0]; i++) {
        count += json_object_get(object, known[i]) != NULL;
    }
    return count > 0 && count == json_object_size(object);
}

static int read_object(struct event_json *event, json_t *object, struct reason *reason)
{
    json_t *values[KEYS_COUNT] = {0};
    if (is_mark(object)) {
        const char *mark = json_string_value(json_object_get(object, "mark"));
        const char *detail = json_string_value(json_object_get(object, "detail"));
        return mark == NULL || strcmp(mark, "error") != 0
                   ? EVENT_JSON_NONE
                   : reason_set(reason, ERR_INVALID, "what is copied ends here with an error: %s",
                                detail != NULL ? detail : "unknown");
    }
    int err = find_values(object, values, reason);
    if (err == 0 && values[KEY_NAMESPACE]) {
        err = read_name(event, values[KEY_NAMESPACE], reason);
    }
    err = err != 0 ? err : read_data(event, values[KEY_DATA], values[KEY_DATA_BASE64], reason);
    if (err == 0 && values[KEY_PARENT]) {
        err = read_parent(event, values[KEY_PARENT], reason);
    }
    if (err == 0 && values[KEY_NUMBER]) {
        err = read_number(event, values[KEY_NUMBER], reason);
    }
    if (err == 0 && values[KEY_TTL]) {
        err = read_ttl(event, values[KEY_TTL], reason);
    }
    if (err == 0 && values[KEY_ATTRIBUTES]) {
        err = read_attributes(event, values[KEY_ATTRIBUTES], reason);
    }
    return err != 0 ? err : read_origin(event, values);
}

// What people save as JSON, but not as lines of it. `error`: NULL if it is JSON.
static int refuse(struct bytes line, const json_error_t *error, struct reason *reason)
{
    if (line.data[0] == '[') {
        return reason_set(reason, ERR_INVALID,
                          "a JSON array, not an event; `jq -c .[]' puts each element on a line");
    }
    if (!error) {
        return reason_set(reason, ERR_INVALID, "not a JSON object");
    }
    if (json_error_code(error) == json_error_premature_end_of_input) {
        return reason_set(reason, ERR_INVALID,
                          "the JSON object does not end on this line; `jq -c .' puts each on one");
    }
    if (json_error_code(error) == json_error_end_of_input_expected) {
        return reason_set(reason, ERR_INVALID,
                          "something follows the JSON object; `jq -c .' puts each on a line, and "
                          "curl keeps lines apart with --data-binary, not with -d");
    }
    return reason_set(reason, ERR_INVALID, "not JSON: %s", error->text);
}

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

static json_t *load(struct bytes line, json_error_t *error)
{
    return json_loadb((const char *)line.data, line.length, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES,
                      error);
}

// Whether the string that begins with the quote at `at` is followed by a colon. `end_out`: the
// place after its closing quote.
static bool is_key(struct bytes line, size_t at, size_t *end_out)
{
    for (at++; at < line.length && line.data[at] != '"'; at++) {
        at += line.data[at] == '\\';
    }
    at = at < line.length ? at + 1 : line.length;
    *end_out = at;
    while (at < line.length && is_blank(line.data[at])) {
        at++;
    }
    return at < line.length && line.data[at] == ':';
}

// An attribute's key may contain NUL, which jansson refuses. So in keys, U+0000 becomes U+0001 and
// "0", and U+0001 becomes U+0001 and "1". JSON has only one spelling for each of them.
static int escape_keys(struct bytes line, struct buffer *out)
{
    enum { ESCAPE_LENGTH = 6 };
    size_t copied = 0;
    size_t end;
    for (size_t at = 0; at < line.length; at = end) {
        end = at + 1;
        if (line.data[at] != '"' || !is_key(line, at, &end)) {
            continue;
        }
        for (; at + ESCAPE_LENGTH < end; at += line.data[at] == '\\' ? 2 : 1) {
            uint8_t digit = line.data[at + ESCAPE_LENGTH - 1];
            if (memcmp(line.data + at, "\\u000", ESCAPE_LENGTH - 1) != 0 ||
                (digit != '0' && digit != '1')) {
                continue;
            }
            if (buffer_append(out, bytes_of(line.data + copied, at - copied)) != 0 ||
                buffer_append(out, bytes_of_text(digit == '0' ? "\\u00010" : "\\u00011")) != 0) {
                return ERR_MEMORY;
            }
            copied = at + ESCAPE_LENGTH;
        }
    }
    return buffer_append(out, bytes_of(line.data + copied, line.length - copied));
}

// Parses the line, also if its keys contain NUL.
static json_t *load_any_keys(struct event_json *event, struct bytes line, json_error_t *error)
{
    json_t *object = load(line, error);
    event->has_escaped_keys = !object && json_error_code(error) == json_error_null_byte_in_key;
    if (!event->has_escaped_keys) {
        return object;
    }
    struct buffer escaped = {0};
    object = escape_keys(line, &escaped) == 0 ? load(buffer_bytes(&escaped), error) : NULL;
    buffer_deinit(&escaped);
    return object;
}

// A spreadsheet puts quotes around a cell, and doubles those in it.
static bool is_cell(struct bytes line)
{
    return line.length > 4 && memcmp(line.data, "\"{\"\"", 4) == 0;
}

static int unquote_cell(struct bytes line, struct buffer *out)
{
    int err = buffer_reserve(out, line.length);
    for (size_t i = 1; err == 0 && i + 1 < line.length; i++) {
        out->data[out->length++] = line.data[i];
        i += line.data[i] == '"' && line.data[i + 1] == '"';
    }
    return err;
}

static struct bytes trim(struct bytes line)
{
    while (line.length > 0 && is_blank(line.data[line.length - 1])) {
        line.length--;
    }
    while (line.length > 0 && is_blank(line.data[0])) {
        line = bytes_of(line.data + 1, line.length - 1);
    }
    return line;
}

// `is_scanned` says that the JSON values were taken out of the line. Otherwise, jansson only
// finds the words for the line's fault.
static int parse_line(struct event_json *event, struct bytes line, bool is_scanned,
                      struct reason *reason)
{
    json_error_t error;
    if (json_has_more_values(line, VALUES_MAX)) {
        return line.data[0] == '['
                   ? refuse(line, NULL, reason)
                   : reason_set(reason, ERR_INVALID, "%s",
                                is_scanned ? "too many values for an event: put them into data"
                                           : "not a JSON object that ends on this line");
    }
    json_t *object = load_any_keys(event, line, &error);
    if (!object) {
        return refuse(line, &error, reason);
    }
    int err;
    if (!json_is_object(object)) {
        err = refuse(line, NULL, reason);
    } else if (!is_scanned) {
        err = reason_set(reason, ERR_INVALID, "the JSON has more than %d levels", JSON_DEPTH_MAX);
    } else {
        err = read_object(event, object, reason);
    }
    json_decref(object);
    return err;
}

static int read_unusual_line(struct event_json *event, struct bytes line, struct reason *reason)
{
    struct bytes rest = line;
    struct bytes object;
    if (!json_take_value(&rest, &object) || rest.length > 0 || object.data[0] != '{' ||
        !utf8_is_valid(object)) {
        return parse_line(event, line, false, reason);
    }
    struct event_json_values values = {0};
    int err = event_json_values_find(&values, object);
    if (err == ERR_LIMIT) {
        err = reason_set(reason, ERR_INVALID, "more than %d attributes", ATTRIBUTES_MAX);
    } else if (err == 0) {
        event->values = &values;
        err = parse_line(event, values.count > 0 ? buffer_bytes(&values.line) : line, true, reason);
        event->values = NULL;
    }
    buffer_deinit(&values.line);
    return err;
}

static int read_line(struct event_json *event, struct bytes line, struct reason *reason)
{
    int err = buffer_reserve(&event->text, line.length + 1);
    if (err != 0 || event_json_read_plain(event, line)) {
        return err;
    }
    if (!is_cell(line)) {
        return read_unusual_line(event, line, reason);
    }
    struct buffer unquoted = {0};
    err = unquote_cell(line, &unquoted);
    if (err == 0) {
        err = read_unusual_line(event, buffer_bytes(&unquoted), reason);
    }
    buffer_deinit(&unquoted);
    return err;
}

int event_json_read(struct event_json *event, struct bytes line, struct event_id parent_default,
                    const struct attribute *attributes_default, size_t attributes_count,
                    struct reason *reason)
{
    line = trim(line);
    if (line.length == 0) {
        return EVENT_JSON_NONE;
    }
    buffer_clear(&event->text);
    event->name = (struct bytes){0};
    event->number = 0;
    event->ttl_ms = 0;
    event->parent = parent_default;
    event->attributes = attributes_default;
    event->attributes_count = attributes_count;
    int err = read_line(event, line, reason);
    if (err == ERR_MEMORY) {
        return reason_set(reason, err, "%s", err_text(err));
    }
    if (err < 0 && reason) {
        utf8_clean(reason->text); // it may quote the line
    }
    return err;
}
