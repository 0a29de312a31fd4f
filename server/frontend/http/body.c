// The loop does nothing else while it reads a body, so the limits are checked after each event. An
// unpacked body exists only during http_body_read, so a loop holds at most one such body.

#include "server/frontend/http/body.h"

#include <assert.h>

#include "proto/model/removal/ttl.h"
#include "proto/text/event_json.h"
#include "proto/text/final.h"
#include "proto/text/json_scan.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/cloud_event.h"
#include "server/frontend/http/gzip.h"
#include "server/frontend/http/media.h"
#include "server/session/produce/produce_room.h"

struct splitter {
    struct http *http;
    const struct produce_options *options;
    struct http_body *body;
    struct buffer attributes; // encoded, for the next event
    struct buffer data;       // of an array's element, or a copy of the last event
    size_t last_offset;       // of the last event in body->events
    struct cloud_event cloud_event;
};

// --- Events ------------------------------------------------------------------------------------

static int set_attributes(struct splitter *splitter, const struct attribute *attributes,
                          size_t count, struct event_id parent, uint64_t ttl_ms)
{
    buffer_clear(&splitter->attributes);
    if (count == 0 && event_id_is_none(parent) && ttl_ms == 0) {
        return 0;
    }
    return attributes_append_ttl(&splitter->attributes, attributes, count, parent, ttl_ms);
}

static int refuse_batch(struct http *http, const char *item, size_t number)
{
    return http_answer_problem(http, &HTTP_TOO_LARGE,
                               "%s %zu: this is too much for one request, nothing was stored: "
                               "send at most %d %ss and %llu bytes at once",
                               item, number, PRODUCE_EVENTS_MAX, item,
                               (unsigned long long)PRODUCE_BYTES_MAX);
}

static int add_event(struct splitter *splitter, struct bytes name, struct bytes data)
{
    struct http_body *body = splitter->body;
    splitter->last_offset = body->events.length;
    int err = event_append(&body->events, name, data, buffer_bytes(&splitter->attributes));
    if (err != 0) {
        return err;
    }
    body->count++;
    if (body->count > PRODUCE_EVENTS_MAX ||
        (body->count > 1 && body->events.length > PRODUCE_BYTES_MAX)) {
        return refuse_batch(splitter->http, "event", body->count);
    }
    return 0;
}

static int add_data(struct splitter *splitter, struct bytes data)
{
    return add_event(splitter, buffer_bytes(&splitter->options->name), data);
}

static int add_as_final(struct splitter *splitter, const struct event *event)
{
    struct attribute attributes[ATTRIBUTES_MAX];
    struct bytes rest = event->attributes;
    size_t count = 0;
    int err = attributes_begin(&rest, &count);
    if (count >= ATTRIBUTES_MAX) {
        return http_answer_problem(
            splitter->http, &HTTP_BAD_REQUEST,
            "more than %d attributes, together with final; nothing was stored", ATTRIBUTES_MAX);
    }
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = attributes_next(&rest, &attributes[i]);
    }
    if (err != 0) {
        return err;
    }
    if (!final_is_among(event->attributes)) {
        attributes[count++] = final_attribute();
    }
    // The parent and the time to live are already in the list.
    err = set_attributes(splitter, attributes, count, (struct event_id){0}, 0);
    return err != 0 ? err : add_event(splitter, event->name, event->data);
}

// Only the end of the body shows which event is the last, so that event is encoded again.
static int mark_last_event(struct splitter *splitter)
{
    struct http_body *body = splitter->body;
    if (body->count == 0 && splitter->options->name.length == 0) {
        return http_answer_problem(
            splitter->http, &HTTP_BAD_REQUEST,
            "final: the body has no event; for an empty one, POST to /events/NAMESPACE");
    }
    int err = body->count == 0 ? add_data(splitter, bytes_of_text("")) : 0;
    if (err != 0) {
        return err;
    }
    size_t offset = splitter->last_offset;
    buffer_clear(&splitter->data);
    err = buffer_append(&splitter->data,
                        bytes_of(body->events.data + offset, body->events.length - offset));
    if (err != 0) {
        return err;
    }
    body->events.length = offset;
    body->count--;
    struct bytes copy = buffer_bytes(&splitter->data);
    struct event last;
    err = event_next(&copy, &last);
    return err != 0 ? err : add_as_final(splitter, &last);
}

// --- Lines -------------------------------------------------------------------------------------

static int split_lines(struct splitter *splitter, struct bytes text)
{
    int err = 0;
    while (err == 0 && text.length > 0) {
        struct bytes line;
        if (*text.data == '\n') { // much faster than a search, if there are millions
            text = bytes_of(text.data + 1, text.length - 1);
            continue;
        }
        (void)http_take_until(&text, '\n', &line);
        line.length -= line.data[line.length - 1] == '\r';
        if (line.length > 0) {
            err = add_data(splitter, line);
        }
    }
    return err;
}

// A line's own attributes replace those of the request, except for the headers that the URL names.
static int set_line_attributes(struct splitter *splitter, const struct event_json *json,
                               size_t number)
{
    const struct produce_options *options = splitter->options;
    uint64_t ttl_ms = json->ttl_ms != 0 ? json->ttl_ms : options->ttl_ms;
    size_t count = json->attributes_count;
    if (json->attributes == options->attributes || options->named_headers_count == 0) {
        return set_attributes(splitter, json->attributes, count, json->parent, ttl_ms);
    }
    if (count + options->named_headers_count > ATTRIBUTES_MAX) {
        return http_answer_problem(splitter->http, &HTTP_BAD_REQUEST,
                                   "line %zu: more than %d attributes, together with the headers "
                                   "that the URL names; nothing was stored",
                                   number, ATTRIBUTES_MAX);
    }
    struct attribute all[ATTRIBUTES_MAX];
    memcpy(all, json->attributes, count * sizeof *all);
    for (size_t i = 0; i < options->named_headers_count; i++) {
        all[count++] = options->attributes[options->named_headers[i]];
    }
    return set_attributes(splitter, all, count, json->parent, ttl_ms);
}

static int add_event_line(struct splitter *splitter, struct event_json *json, struct bytes line,
                          size_t number)
{
    const struct produce_options *options = splitter->options;
    struct reason reason = {0};
    int err = event_json_read(json, line, options->parent, options->attributes,
                              options->attributes_count, &reason);
    if (err == ERR_INVALID || err == ERR_LIMIT) {
        return http_answer_problem(splitter->http, &HTTP_BAD_REQUEST,
                                   "line %zu: %s; nothing was stored. To store each line as the "
                                   "data of an event, add ?split=lines",
                                   number, reason.text);
    }
    if (err != 0) {
        return err == EVENT_JSON_NONE ? 0 : err;
    }
    bool has_name = json->name.data != NULL;
    if (!has_name && options->name.length == 0) {
        return http_answer_problem(splitter->http, &HTTP_BAD_REQUEST,
                                   "line %zu: missing namespace; ?namespace= sets one for lines "
                                   "that name none; nothing was stored",
                                   number);
    }
    err = set_line_attributes(splitter, json, number);
    if (err != 0) {
        return err;
    }
    return add_event(splitter, has_name ? json->name : buffer_bytes(&options->name), json->data);
}

static int split_event_lines(struct splitter *splitter, struct bytes text)
{
    struct event_json json = {0};
    int err = 0;
    for (size_t number = 1; err == 0 && text.length > 0; number++) {
        struct bytes line;
        (void)http_take_until(&text, '\n', &line);
        err = number > PRODUCE_EVENTS_MAX ? refuse_batch(splitter->http, "line", number)
                                          : add_event_line(splitter, &json, line, number);
    }
    event_json_deinit(&json);
    return err;
}

// --- JSON --------------------------------------------------------------------------------------

static int refuse_element(struct splitter *splitter, const char *why)
{
    return http_answer_problem(splitter->http, &HTTP_BAD_REQUEST,
                               "event %u: %s; nothing was stored", splitter->body->count + 1, why);
}

static int add_cloud_event(struct splitter *splitter, struct bytes json)
{
    const struct produce_options *options = splitter->options;
    struct cloud_event *event = &splitter->cloud_event;
    struct reason reason;
    int err =
        cloud_event_read(event, json, options->attributes, options->attributes_count, &reason);
    if (err != 0) {
        return err == ERR_INVALID ? refuse_element(splitter, reason.text) : err;
    }
    err = set_attributes(splitter, event->attributes, event->attributes_count, options->parent,
                         options->ttl_ms);
    return err != 0 ? err : add_data(splitter, event->data);
}

static int add_element(struct splitter *splitter, struct bytes json)
{
    if (splitter->options->format == BODY_CLOUD_EVENTS) {
        return add_cloud_event(splitter, json);
    }
    buffer_clear(&splitter->data);
    int err = json_append_content(&splitter->data, json);
    if (err == ERR_INVALID) {
        return refuse_element(splitter, "the string has half of a surrogate pair");
    }
    return err != 0 ? err : add_data(splitter, buffer_bytes(&splitter->data));
}

// A value that is not an array is one event: some senders omit the brackets around a single record.
static int split_json(struct splitter *splitter, struct bytes text)
{
    struct bytes rest = text;
    struct bytes value;
    json_skip_blanks(&rest);
    if (rest.length == 0) {
        return 0;
    }
    if (!json_take_value(&rest, &value) || rest.length > 0) {
        bool is_array = splitter->options->format == BODY_ARRAY;
        return http_answer_problem(
            splitter->http, &HTTP_BAD_REQUEST,
            "nothing was stored: the body is not one JSON value of at most %d levels, see byte "
            "%zu%s",
            JSON_DEPTH_MAX, text.length - rest.length + 1,
            is_array ? "; for a record on each line, use ?split=lines" : "");
    }
    if (value.data[0] != '[') {
        return add_element(splitter, value);
    }
    struct json_items elements = json_items_begin(value);
    struct bytes no_name;
    int err = 0;
    while (err == 0 && json_items_next(&elements, &no_name, &value)) {
        err = add_element(splitter, value);
    }
    return err;
}

// --- The body ----------------------------------------------------------------------------------

// Returns true if the first line looks like a JSON object, and the second begins another object.
static bool begins_with_object_lines(struct bytes text)
{
    if (text.length == 0 || *text.data != '{') {
        return false;
    }
    struct bytes line;
    (void)http_take_until(&text, '\n', &line);
    line.length -= line.data[line.length - 1] == '\r';
    return line.data[line.length - 1] == '}' && text.length > 0 && *text.data == '{';
}

static bool begins_with_object_array(struct bytes text)
{
    json_skip_blanks(&text);
    if (text.length == 0 || *text.data != '[') {
        return false;
    }
    text = bytes_of(text.data + 1, text.length - 1);
    json_skip_blanks(&text);
    return text.length > 0 && *text.data == '{';
}

static enum body_format guess_format(struct bytes type, struct bytes text)
{
    static const char *const line_types[] = {"application/jsonl", "application/ndjson",
                                             "application/jsonlines", "application/x-jsonlines"};
    for (size_t i = 0; i < sizeof line_types / sizeof *line_types; i++) {
        if (http_type_is(type, line_types[i])) {
            return BODY_LINES;
        }
    }
    if (http_type_is(type, "application/cloudevents+json") ||
        http_type_is(type, "application/cloudevents-batch+json")) {
        return BODY_CLOUD_EVENTS;
    }
    json_skip_blanks(&text);
    if (begins_with_object_lines(text)) {
        return BODY_LINES;
    }
    bool is_json_array = text.length > 0 && *text.data == '[' && http_type_is_json(type);
    return is_json_array || begins_with_object_array(text) ? BODY_ARRAY : BODY_EVENT;
}

static bool begins_like_gzip(struct bytes text)
{
    return text.length >= 3 && memcmp(text.data, "\x1f\x8b\x08", 3) == 0;
}

// UTF-16 and UTF-32 begin with a byte order mark, or with Latin characters between zero bytes.
static bool begins_like_utf16(struct bytes text)
{
    if (text.length < 4) {
        return false;
    }
    const uint8_t *at = text.data;
    return memcmp(at, "\xff\xfe", 2) == 0 || memcmp(at, "\xfe\xff", 2) == 0 ||
           memcmp(at, "\0\0\xfe\xff", 4) == 0 || (at[0] && !at[1] && !at[3]) ||
           (!at[0] && !at[2] && at[3]);
}

static int split_text(struct splitter *splitter, struct bytes text)
{
    const struct produce_options *options = splitter->options;
    if (options->format != BODY_EVENT) {
        if (begins_like_utf16(text)) {
            return http_answer_problem(splitter->http, &HTTP_WRONG_TYPE,
                                       "nothing was stored: the body is UTF-16 or UTF-32 text; "
                                       "send UTF-8");
        }
        if (text.length >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0) {
            text = bytes_of(text.data + 3, text.length - 3); // a byte order mark
        }
    }
    int err = set_attributes(splitter, options->attributes, options->attributes_count,
                             options->parent, options->ttl_ms);
    if (err != 0) {
        return err;
    }
    switch (options->format) {
    case BODY_EVENT_LINES:
        return split_event_lines(splitter, text);
    case BODY_LINES:
        return split_lines(splitter, text);
    case BODY_ARRAY:
    case BODY_CLOUD_EVENTS:
        return split_json(splitter, text);
    case BODY_EVENT:
    case BODY_PARTS:
        break;
    }
    return add_data(splitter, text);
}

static size_t unpacked_length_max(struct http *http, const struct produce_options *options)
{
    struct reply node;
    service_describe(http->config.service, &node);
    uint64_t max = node.hello.data_bytes_max;
    return options->format == BODY_EVENT || max > PRODUCE_BYTES_MAX ? max : PRODUCE_BYTES_MAX;
}

// A request that must wait for memory comes again whenever some memory is free. Unpacking and
// splitting all waiting bodies each time would take quadratic time.
int http_body_check_room(struct http *http, const struct produce_options *options,
                         struct bytes body, const struct request *request)
{
    size_t length = http->waiting_events_length;
    if (length == 0 && options->is_gzip) {
        size_t announced = gzip_announced_length(body);
        size_t max = unpacked_length_max(http, options);
        length = announced < max ? announced : max;
    }
    return length == 0 ? 0 : produce_room_check(http->session, request, length);
}

int http_body_unpack(struct http *http, const struct produce_options *options, struct bytes packed,
                     struct buffer *out)
{
    struct reason reason;
    size_t max = unpacked_length_max(http, options);
    bool is_padded = packed.length > max + max / 4 + 4 * KIB; // no packer adds this much
    int err = is_padded
                  ? reason_set(&reason, ERR_LIMIT, "more than %zu bytes, packed or unpacked", max)
                  : gzip_unpack(packed, max, out, &reason);
    if (err == ERR_LIMIT) {
        return http_answer_problem(http, &HTTP_TOO_LARGE,
                                   "nothing was stored: the body has %s; send less at once",
                                   reason.text);
    }
    if (err == ERR_INVALID) {
        return http_answer_problem(
            http, &HTTP_BAD_REQUEST,
            "nothing was stored: Content-Encoding says gzip, but the body is not gzip: %s",
            reason.text);
    }
    return err;
}

int http_body_read(struct http_body *body, struct http *http, const struct produce_options *options,
                   const struct http_request *request)
{
    assert(options->format != BODY_PARTS);
    struct splitter splitter = {.http = http, .options = options, .body = body};
    struct buffer unpacked = {0};
    struct bytes text = request->body;
    bool is_text = options->format == BODY_LINES || options->format == BODY_ARRAY;
    if (is_text && !options->is_gzip && begins_like_gzip(text)) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "nothing was stored: the body is compressed; send the header "
                                   "Content-Encoding: gzip");
    }
    int err = 0;
    if (options->is_gzip && text.length > 0) {
        err = http_body_unpack(http, options, text, &unpacked);
        text = buffer_bytes(&unpacked);
    }
    if (err == 0) {
        err = split_text(&splitter, text);
    }
    if (err == 0 && options->is_final) {
        err = mark_last_event(&splitter);
    }
    if (err == 0 && options->format == BODY_EVENT && !options->has_split) {
        body->resembles = guess_format(http_header_find(&request->head, "content-type"), text);
    }
    if (options->format == BODY_LINES && body->count == 1 && begins_with_object_array(text)) {
        body->resembles = BODY_ARRAY;
    }
    cloud_event_deinit(&splitter.cloud_event);
    buffer_deinit(&splitter.data);
    buffer_deinit(&splitter.attributes);
    buffer_deinit(&unpacked);
    return err;
}
