// GET /event/ID: one event as JSON, or its data alone. The event stays in the block that it came
// in, and is written as it is sent.

#include "server/frontend/http/event.h"

#include <stdlib.h>

#include "proto/text/event_text.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/read.h"
#include "server/frontend/http/routes.h"

enum {
    PIECE_BYTES = HTTP_OUT_BYTES / 2, // of data
    NAME_LENGTH_MAX = 127,            // of an attribute that becomes a header
    TYPE_LENGTH_MAX = 255,
};

// What is being sent.
struct sending {
    struct block *block; // NULL: it has not come
    struct event event;
    struct event_text text; // how far it is written
    bool is_raw;
};

void http_event_end(struct http *http)
{
    struct sending *sending = http->kept;
    if (sending != NULL) {
        block_unref(sending->block);
        free(sending);
        http->kept = NULL;
    }
}

static int read_form(struct http *http, struct http_target *target, struct sending *sending)
{
    int err = http_flag_read(http, target, "raw", &sending->is_raw);
    if (err != 0) {
        return err;
    }
    if (sending->is_raw && http_parameter_find(target, "data") != NULL) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "data: it cannot be combined with raw, which sends the data "
                                   "as it is stored");
    }
    return http_read_data_form(http, target, &sending->text.embeds_json);
}

int http_event(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_GET, .id = http->request_id};
    struct reason reason;
    struct buffer cursor = {0};
    if (event_id_parse(asked->rest, &request.get.event, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "%s", reason.text);
    }
    struct sending *sending = http->kept = calloc(1, sizeof *sending);
    int err = sending == NULL ? ERR_MEMORY : read_form(http, &asked->target, sending);
    err = err != 0 ? err : http_after_read(http, &asked->target, &cursor, &request.get.after);
    err = err != 0 ? err : http_parameters_end(http, &asked->target);
    err = err != 0 ? err : session_submit(http->session, &request, asked->now);
    buffer_deinit(&cursor);
    return err;
}

// --- Headers of raw events ---------------------------------------------------------------------

// "ce-type" and others that can be the name of a header.
static bool is_cloud_key(struct bytes key)
{
    bool is_name =
        key.length > 3 && key.length <= NAME_LENGTH_MAX && memcmp(key.data, "ce-", 3) == 0;
    for (size_t i = 0; is_name && i < key.length; i++) {
        uint8_t byte = key.data[i];
        is_name = (byte >= 'a' && byte <= 'z') || (byte >= '0' && byte <= '9') || byte == '-' ||
                  byte == '_' || byte == '.';
    }
    return is_name;
}

// As CloudEvents wants it: UTF-8, of which only what is plain stands for itself.
int http_add_encoded_header(struct http *http, const char *name, struct bytes text)
{
    struct buffer value = {0};
    struct json_writer to = {.out = &value};
    for (size_t i = 0; i < text.length; i++) {
        uint8_t byte = text.data[i];
        bool is_plain = byte > ' ' && byte < 0x7f && byte != '"' && byte != '%';
        json_write_format(&to, is_plain ? "%c" : "%%%02X", byte);
    }
    if (to.err == 0) {
        http_add_header(http, name, buffer_bytes(&value));
    }
    buffer_deinit(&value);
    return to.err;
}

// Adds the headers that the attributes are, and finds out the type.
static int read_attributes(struct http *http, struct bytes rest, char type[TYPE_LENGTH_MAX + 1])
{
    struct attribute attribute;
    size_t count = 0;
    int err = rest.length > 0 ? attributes_begin(&rest, &count) : 0;
    for (; err == 0 && count > 0; count--) {
        err = attributes_next(&rest, &attribute);
        struct bytes value = attribute.value;
        if (err == 0 && is_cloud_key(attribute.key)) {
            char name[NAME_LENGTH_MAX + 1] = "";
            memcpy(name, attribute.key.data, attribute.key.length);
            err = http_add_encoded_header(http, name, value);
        } else if (err == 0 && bytes_are(attribute.key, "content-type") && value.length > 0 &&
                   value.length <= TYPE_LENGTH_MAX &&
                   ascii_is_printable(value.data, value.length)) {
            memcpy(type, value.data, value.length);
            type[value.length] = '\0';
        }
    }
    return err;
}

// The data may be a page that somebody else has written: a browser must not run it as this node's.
int http_begin_raw(struct http *http, unsigned status, const struct slice *slice,
                   const struct event *event)
{
    const struct event_id id = {.counter = slice->first, .actor = slice->actor};
    uint64_t number = event_number_or_0(id, event);
    if (number > 0) {
        http_add_number_header(http, "Weir-Number", number);
    }
    char type[TYPE_LENGTH_MAX + 1] = "application/octet-stream";
    int err = read_attributes(http, event->attributes, type);
    if (err == 0) {
        http_add_header(http, "Content-Security-Policy", bytes_of_text("sandbox"));
        http_add_header(http, "Content-Disposition", bytes_of_text("attachment"));
        (void)http_begin(http, status, type);
    }
    return err;
}

// --- The answer --------------------------------------------------------------------------------

static int begin_json(struct http *http, const struct slice *slice)
{
    struct sending *sending = http->kept;
    struct event_id id = {.counter = slice->first, .actor = slice->actor};
    if (!http_begin(http, 200, "application/json")) {
        return 0;
    }
    struct json_writer to = http_piece(http);
    if (to.err == 0) {
        int outcome =
            event_text_begin(&sending->text, id, slice->timestamp_ms, 0, &sending->event, to.out);
        to.err = outcome < 0 ? outcome : 0;
    }
    http_piece_end(http, &to);
    return to.err;
}

void http_event_take(struct http *http, struct session_item *item)
{
    struct slice slice;
    struct sending *sending = http->kept;
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    sending->block = item->block;
    struct bytes rest = block_bytes(item->block);
    int err = slice_next(&rest, &slice);
    err = err != 0 ? err : event_next(&slice.events, &sending->event);
    if (err == 0) {
        err = sending->is_raw ? http_begin_raw(http, 200, &slice, &sending->event)
                              : begin_json(http, &slice);
    }
    if (err != 0) {
        http_cut(http);
    }
}

void http_event_answer_raw(struct http *http, unsigned status, struct block *block,
                           const struct slice *slice, const struct event *event)
{
    // make_more finishes the answer, so no further item is taken.
    static const struct http_route route = {.make_more = http_event_make_more,
                                            .end = http_event_end};
    http_end_route(http);
    struct sending *sending = http->kept = malloc(sizeof *sending);
    if (sending == NULL) {
        block_unref(block);
        http_cut(http);
        return;
    }
    *sending = (struct sending){.block = block, .event = *event, .is_raw = true};
    http->route = &route;
    if (http_begin_raw(http, status, slice, event) != 0) {
        http_cut(http);
    }
}

// Appends the next piece of the data. EVENT_TEXT_MORE: there is more.
static int append_piece(struct sending *sending, struct buffer *out)
{
    struct bytes data = sending->event.data;
    size_t at = sending->text.offset;
    if (!sending->is_raw) {
        return event_text_continue(&sending->text, data, PIECE_BYTES, out);
    }
    size_t length = data.length - at < PIECE_BYTES ? data.length - at : PIECE_BYTES;
    sending->text.offset += length;
    int err = buffer_append(out, bytes_of(data.data + at, length));
    return err != 0 ? err : at + length < data.length ? EVENT_TEXT_MORE : 0;
}

bool http_event_make_more(struct http *http)
{
    struct sending *sending = http->kept;
    if (sending->block == NULL) {
        return false;
    }
    struct json_writer to = http_piece(http);
    int outcome = to.err != 0 ? to.err : append_piece(sending, to.out);
    to.err = outcome < 0 ? outcome : 0;
    http_piece_end(http, &to);
    if (outcome == 0) {
        http_end(http);
    } else if (outcome < 0) {
        http_cut(http);
    }
    return true;
}
