// Events are not checked against the specification, in any mode: an event that lacks `source` is
// still worth storing.

#include "server/frontend/http/cloud_event.h"

#include <assert.h>
#include <ctype.h>

#include "proto/base/base64.h"
#include "proto/model/events/namespace.h"
#include "proto/text/json_scan.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/target.h"

// --- Binary mode -------------------------------------------------------------------------------

// Quotes are an encoding only if the value begins with a quote, and each quote is closed.
static bool has_valid_quotes(struct bytes value)
{
    bool is_open = false;
    for (size_t i = 0; i < value.length; i++) {
        if (value.data[i] == '"' && value.data[0] != '"') {
            return false;
        }
        is_open ^= value.data[i] == '"';
        i += is_open && value.data[i] == '\\';
    }
    return !is_open;
}

void cloud_event_append_header(struct bytes value, struct buffer *out)
{
    assert(value.length <= out->capacity - out->length);
    size_t begin = out->length;
    if (has_valid_quotes(value)) {
        http_append_unquoted(value, out);
        struct bytes coded = bytes_of(out->data + begin, out->length - begin);
        out->length = begin; // decoding in place is safe, because it only shortens the text
        if (http_percent_decode(coded, false, out) == 0 &&
            utf8_is_valid(bytes_of(out->data + begin, out->length - begin))) {
            return;
        }
    }
    memcpy(out->data + begin, value.data, value.length);
    out->length = begin + value.length;
}

// --- The JSON format ---------------------------------------------------------------------------

// The members that describe the data. A view's data is NULL if the member is absent or null.
struct payload {
    struct bytes json;
    struct bytes base64;
    struct bytes type;
};

void cloud_event_deinit(struct cloud_event *event)
{
    buffer_deinit(&event->text);
}

static struct bytes text_since(const struct cloud_event *event, size_t begin)
{
    return bytes_of(event->text.data + begin, event->text.length - begin);
}

// Views into event->text stay valid, because it has room for the whole event.
static int keep_content(struct cloud_event *event, struct bytes json, struct bytes *content_out,
                        struct reason *reason)
{
    size_t begin = event->text.length;
    if (json_append_content(&event->text, json) != 0) {
        return reason_set(reason, ERR_INVALID, "a string has half of a surrogate pair");
    }
    *content_out = text_since(event, begin);
    return 0;
}

static int add_attribute(struct cloud_event *event, struct bytes key, struct bytes value,
                         struct reason *reason)
{
    if (event->attributes_count == ATTRIBUTES_MAX) {
        return reason_set(reason, ERR_INVALID, "more than %d attributes", ATTRIBUTES_MAX);
    }
    event->attributes[event->attributes_count++] =
        (struct attribute){.key = key, .value = value, .value_is_text = utf8_is_valid(value)};
    return 0;
}

static int read_member(struct cloud_event *event, struct bytes quoted_name, struct bytes json,
                       struct payload *payload, struct reason *reason)
{
    size_t begin = event->text.length;
    struct bytes name = {0};
    struct bytes value = {0};
    if (buffer_append(&event->text, bytes_of_text(CLOUD_EVENT_PREFIX)) != 0) {
        return ERR_MEMORY;
    }
    int err = keep_content(event, quoted_name, &name, reason);
    if (err != 0) {
        return err;
    }
    for (size_t i = begin; i < event->text.length; i++) {
        event->text.data[i] = (uint8_t)tolower(event->text.data[i]);
    }
    struct bytes key = text_since(event, begin);
    if (bytes_are(name, "data") || bytes_are(name, "data_base64")) {
        if (payload->json.data != NULL || payload->base64.data != NULL) {
            return reason_set(reason, ERR_INVALID, "give only one of data and data_base64");
        }
        *(bytes_are(name, "data") ? &payload->json : &payload->base64) = json;
        return 0;
    }
    err = keep_content(event, json, &value, reason);
    if (err != 0) {
        return err;
    }
    if (bytes_are(name, "datacontenttype")) {
        payload->type = value;
        return 0;
    }
    return add_attribute(event, key, value, reason);
}

static int read_base64(struct cloud_event *event, struct bytes json, struct reason *reason)
{
    struct bytes text = {0};
    int err = keep_content(event, json, &text, reason);
    if (err != 0) {
        return err;
    }
    size_t begin = event->text.length;
    if (json.data[0] != '"' || base64_decode(BASE64_STANDARD, text, &event->text) != 0) {
        return reason_set(reason, ERR_INVALID, "data_base64 is not a string of base64");
    }
    event->data = text_since(event, begin);
    return 0;
}

// Data of a JSON type is the JSON value, so a string keeps its quotes. With other types, a string
// is the data itself.
static int read_data(struct cloud_event *event, const struct payload *payload,
                     struct reason *reason)
{
    if (payload->base64.data != NULL) {
        return read_base64(event, payload->base64, reason);
    }
    if (payload->json.data == NULL) {
        return 0;
    }
    if (!http_type_is_json(payload->type)) {
        return keep_content(event, payload->json, &event->data, reason);
    }
    size_t begin = event->text.length;
    int err = json_append_compact(&event->text, payload->json);
    event->data = text_since(event, begin);
    return err;
}

int cloud_event_read(struct cloud_event *event, struct bytes json, const struct attribute *common,
                     size_t common_count, struct reason *reason)
{
    assert(common_count <= ATTRIBUTES_MAX);
    if (json.data[0] != '{') {
        return reason_set(reason, ERR_INVALID, "a CloudEvent is a JSON object");
    }
    // A name's prefix replaces its quotes and colon, and base64 is held twice: as text and decoded.
    buffer_clear(&event->text);
    if (buffer_reserve(&event->text, 2 * json.length) != 0) {
        return ERR_MEMORY;
    }
    memcpy(event->attributes, common, common_count * sizeof *common);
    event->attributes_count = common_count;
    event->data = (struct bytes){0};
    struct payload payload = {0};
    struct json_items members = json_items_begin(json);
    struct bytes name;
    struct bytes value;
    bool has_null_data = false;
    while (json_items_next(&members, &name, &value)) {
        has_null_data |= bytes_are(value, "null") && bytes_are(name, "\"data\"");
        int err = bytes_are(value, "null") ? 0 : read_member(event, name, value, &payload, reason);
        if (err != 0) {
            return err;
        }
    }
    // A null member is absent, except for `data`, where null is the JSON value of the payload.
    if (has_null_data && payload.json.data == NULL && payload.base64.data == NULL &&
        (payload.type.data == NULL || http_type_is_json(payload.type))) {
        payload.json = bytes_of_text("null");
    }
    if (payload.type.data == NULL && payload.json.data != NULL) {
        payload.type = bytes_of_text("application/json"); // the format implies it
    }
    int err = read_data(event, &payload, reason);
    if (err != 0 || payload.type.data == NULL) {
        return err;
    }
    return add_attribute(event, bytes_of_text("content-type"), payload.type, reason);
}
