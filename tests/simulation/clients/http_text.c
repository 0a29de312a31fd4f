// Events, errors and cursors as docs/http.md describes them. Only cursors, which are opaque to real
// clients, are read with the code of the front end.
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "proto/base/base64.h"
#include "proto/model/events/slice.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/calendar.h"
#include "proto/text/json.h"
#include "server/frontend/http/cursor.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/clients/http_exchange.h"
#include "tests/simulation/harness/memory.h"

enum { TEXT_BYTES_MAX = 4096 };

void text_add(struct buffer *out, const char *format, ...)
{
    char text[TEXT_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    assert(length >= 0 && length < TEXT_BYTES_MAX);
    memory_must(buffer_append(out, bytes_of(text, (size_t)length)));
}

void text_add_escaped(struct buffer *out, struct bytes text)
{
    for (size_t i = 0; i < text.length; i++) {
        bool is_plain = text.data[i] >= '-' && text.data[i] <= 'z' && !strchr("?=", text.data[i]);
        text_add(out, is_plain && !strchr("[\\]", text.data[i]) ? "%c" : "%%%02X", text.data[i]);
    }
}

char text_attribute_of(const struct event *event)
{
    struct bytes rest = event->attributes;
    size_t left = 0;
    memory_must(rest.length > 0 ? attributes_begin(&rest, &left) : 0);
    for (; left > 0; left--) {
        struct attribute attribute;
        memory_must(attributes_next(&rest, &attribute));
        if (bytes_are(attribute.key, EVENT_ATTRIBUTE)) {
            return (char)attribute.value.data[0];
        }
    }
    return '\0';
}

void text_add_event(struct buffer *out, const struct event *event)
{
    text_add(out, "{\"namespace\":\"%.*s\",", (int)event->name.length,
             (const char *)event->name.data);
    if (text_attribute_of(event) != '\0') {
        text_add(out, "\"attributes\":{\"" EVENT_ATTRIBUTE "\":\"%c\"},", text_attribute_of(event));
    }
    if (event->attributes.length > 0 && event_ttl_ms(event) > 0) {
        text_add(out, "\"ttl_ms\":%" PRIu64 ",", event_ttl_ms(event));
    }
    text_add(out, "\"data_base64\":");
    memory_must(json_append_base64(out, event->data));
    text_add(out, "}");
}

struct bytes member_text(const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);
    return bytes_of(json_is_string(value) ? json_string_value(value) : "",
                    json_string_length(value));
}

uint64_t member_number(const json_t *object, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(object, key));
}

struct event_id member_id(const json_t *object)
{
    struct event_id id;
    struct reason reason;
    return event_id_parse(member_text(object, "id"), &id, &reason) == 0 ? id : (struct event_id){0};
}

uint64_t member_time_ms(const json_t *object)
{
    uint64_t ms;
    return timestamp_parse(member_text(object, "timestamp"), &ms) ? ms : 0;
}

json_t *gateway_parse(struct http_gateway *gateway, struct bytes text)
{
    json_t *value = json_loadb((const char *)text.data, text.length,
                               JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
    if (!value) {
        gateway_complain(gateway, "is not JSON");
    }
    return value;
}

static void append_attributes(const json_t *event, struct buffer *out)
{
    struct attribute attributes[2];
    size_t count = 0;
    uint8_t number[16];
    store_be64(number, member_number(event, "number"));
    store_be64(number + 8, member_time_ms(event));
    if (load_be64(number) > 0) {
        attributes[count++] = (struct attribute){.key = bytes_of_text(ATTRIBUTE_NUMBER),
                                                 .value = bytes_of(number, sizeof number)};
    }
    struct bytes value = member_text(json_object_get(event, "attributes"), EVENT_ATTRIBUTE);
    if (value.length > 0) {
        attributes[count++] = (struct attribute){bytes_of_text(EVENT_ATTRIBUTE), value, true};
    }
    if (count > 0) {
        memory_must(attributes_append(out, attributes, count, (struct event_id){0}));
    }
}

void gateway_take_event(struct http_gateway *gateway, const json_t *event, struct buffer *slices)
{
    struct buffer data = {0};
    struct buffer attributes = {0};
    struct buffer encoded = {0};
    struct event_id id = member_id(event);
    memory_must(buffer_append(&data, member_text(event, "data")));
    if (event_id_is_none(id) ||
        base64_decode(BASE64_STANDARD, member_text(event, "data_base64"), &data) != 0) {
        gateway_complain(gateway, "has a malformed event");
    }
    append_attributes(event, &attributes);
    memory_must(event_append(&encoded, member_text(event, "namespace"), buffer_bytes(&data),
                             buffer_bytes(&attributes)));
    const struct slice slice = {.actor = id.actor,
                                .count = 1,
                                .first = id.counter,
                                .timestamp_ms = member_time_ms(event),
                                .events = buffer_bytes(&encoded)};
    memory_must(slice_append(slices, &slice));
    buffer_deinit(&data);
    buffer_deinit(&attributes);
    buffer_deinit(&encoded);
}

void gateway_take_cursor(struct http_gateway *gateway, struct bytes text, struct buffer *encoded,
                         struct buffer *accounted)
{
    struct version_vector vector = {0};
    struct reason reason;
    uint8_t mark[4] = {0};
    size_t length;
    if (text.length > 4 &&
        base64_take(BASE64_URL, bytes_of(text.data + 1, 4), mark + 1, &length) == 0) {
        gateway->mark = load_be32(mark);
    }
    if (cursor_parse(gateway->mark, text, &vector, accounted, &reason) != 0) {
        gateway_complain(gateway, "has a malformed cursor");
    }
    memory_must(version_vector_encode(&vector, encoded));
    version_vector_deinit(&vector);
}

static uint32_t code_of_type(struct bytes type)
{
    if (bytes_are(type, "no_token")) {
        return WIRE_DENIED;
    }
    if (bytes_are(type, "other_cluster")) {
        return WIRE_INVALID_CURSOR;
    }
    if (bytes_are(type, "slow")) {
        return WIRE_BUSY;
    }
    for (uint32_t code = WIRE_INVALID_NAMESPACE; code <= WIRE_UNSETTLED; code++) {
        if (bytes_are(type, wire_error_name(code))) {
            return code;
        }
    }
    return 0;
}

// The status alone says whether events may be stored, because many clients look at nothing else.
struct reply gateway_error_of(struct http_gateway *gateway, const json_t *problem)
{
    struct bytes type = member_text(problem, "type");
    size_t prefix = gateway->status == 200 ? 0 : strlen("urn:weir:");
    uint32_t code =
        type.length > prefix ? code_of_type(bytes_of(type.data + prefix, type.length - prefix)) : 0;
    if (code == 0) {
        gateway_complain(gateway, "is an unexpected error");
    }
    bool is_of_repeat = code == WIRE_OUT_OF_REACH || code == WIRE_UNSETTLED;
    if (gateway->status == 520) {
        code = is_of_repeat ? code : WIRE_UNKNOWN_OUTCOME;
    } else if (code == WIRE_UNKNOWN_OUTCOME || is_of_repeat ||
               (code == WIRE_INTERNAL && gateway->status > 500)) {
        code = WIRE_BUSY;
    }
    return (struct reply){.kind = REPLY_ERROR,
                          .error = {.code = code, .text = member_text(problem, "detail")}};
}
