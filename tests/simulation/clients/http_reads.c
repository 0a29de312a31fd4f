// A subscription becomes some pages, and then a request for the rest. Each request has a random
// format, and continues with the text of the last cursor. A read by number may instead page
// backwards, and its client then gets the lines in reverse.
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "proto/model/removal/accounted.h"
#include "proto/text/calendar.h"
#include "proto/text/moment.h"
#include "server/frontend/http/cursor.h"
#include "tests/simulation/checks/check_dots.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/clients/http_exchange.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

void gateway_read_deinit(struct gateway_read *read)
{
    buffer_deinit(&read->cursor_text);
    version_vector_deinit(&read->passed);
    json_decref(read->lines);
    *read = (struct gateway_read){0};
}

// --- Requests ----------------------------------------------------------------------------------

static void add_selection(struct http_gateway *gateway, const struct request_subscribe *subscribe)
{
    struct buffer *target = &gateway->target;
    text_add(target, "/events?on-gone=%s", gateway->features & FEATURE_GONE ? "continue" : "fail");
    for (uint32_t i = 0; i < subscribe->entries_count; i++) {
        text_add(target, "&namespace=");
        text_add_escaped(target, subscribe->entries[i].text);
    }
    for (uint32_t i = 0; i < subscribe->attributes_count; i++) {
        text_add(target, "&%s=", subscribe->attributes[i].is_any ? "attr-any" : "attr");
        text_add_escaped(target, subscribe->attributes[i].name);
        text_add(target, "=");
        text_add_escaped(target, subscribe->attributes[i].value);
    }
    if (subscribe->timestamp_min_ms > 0) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(subscribe->timestamp_min_ms, time);
        text_add(target, "&not-before=%s", time);
    }
    text_add(target, "%s%s%s", subscribe->is_stable_order ? "&order=stable" : "",
             subscribe->is_latest ? "&latest" : "", gateway->has_barrier ? "&linearizable" : "");
}

static void ask_backwards(struct http_gateway *gateway)
{
    struct gateway_read *read = &gateway->read;
    read->page_limit = 1 + gateway_below(gateway, PAGE_EVENTS_MAX);
    add_selection(gateway, &gateway->request.subscribe);
    text_add(&gateway->target, "&backwards&limit=%" PRIu64, read->page_limit);
    if (read->next_number > 0) {
        text_add(&gateway->target, "&from-number=%" PRIu64, read->next_number);
    }
    gateway_ask(gateway, "GET");
}

// Only an event stream says where a read from the end begins.
static void choose_form(struct http_gateway *gateway, const struct request_subscribe *subscribe)
{
    struct gateway_read *read = &gateway->read;
    bool needs_start = !read->has_started && subscribe->start == START_END;
    bool may_page = !needs_start && subscribe->end == END_NEVER && subscribe->limit == 0 &&
                    !subscribe->is_latest && subscribe->number_min == 0;
    read->page_limit =
        may_page && gateway_below(gateway, 2) ? 1 + gateway_below(gateway, PAGE_EVENTS_MAX) : 0;
    read->form = needs_start ? READ_EVENT_SOURCE
                             : (enum read_form)gateway_below(gateway, read->page_limit > 0 ? 3 : 2);
}

// The short form is for people, and a node may refuse it if it looks like a time. A program sends
// the digits that it has got.
static void add_start_id(struct http_gateway *gateway, struct event_id id)
{
    char text[EVENT_ID_SHORT_LENGTH_MAX + EVENT_ID_TEXT_LENGTH + 1];
    event_id_format_short(id, text);
    if (moment_resembles_id(bytes_of_text(text), &id)) {
        event_id_format(id, text);
    }
    text_add(&gateway->target, "&from=%s", text);
}

static void add_start(struct http_gateway *gateway, const struct request_subscribe *subscribe)
{
    struct gateway_read *read = &gateway->read;
    bool is_header = read->form == READ_EVENT_SOURCE && read->cursor_text.length > 0;
    if (is_header ? gateway_below(gateway, 2) : subscribe->start == START_END) {
        text_add(&gateway->target, "&from=end"); // a browser keeps its URL
    }
    if (read->cursor_text.length > 0) {
        struct buffer *out = is_header ? &gateway->headers : &gateway->target;
        text_add(out, "%s", is_header ? "Last-Event-ID: " : "&from=");
        memory_must(buffer_append(out, buffer_bytes(&read->cursor_text)));
        text_add(out, "%s", is_header ? "\r\n" : "");
    } else if (subscribe->start == START_AT_ID) {
        add_start_id(gateway, subscribe->start_id);
    }
    if (subscribe->number_min > 0) {
        text_add(&gateway->target, "&from-number=%" PRIu64, subscribe->number_min);
    }
}

static void ask_forwards(struct http_gateway *gateway)
{
    static const char *const TYPES[] = {"application/x-ndjson", "text/event-stream",
                                        "application/json"};
    const struct request_subscribe *subscribe = &gateway->request.subscribe;
    struct gateway_read *read = &gateway->read;
    choose_form(gateway, subscribe);
    add_selection(gateway, subscribe);
    add_start(gateway, subscribe);
    uint64_t limit = read->page_limit > 0 ? read->page_limit : subscribe->limit;
    if (limit > 0) {
        text_add(&gateway->target, "&limit=%" PRIu64, limit);
    }
    if (subscribe->heartbeat_ms > 0) {
        text_add(&gateway->target, "&heartbeat=%ums", subscribe->heartbeat_ms);
    }
    // A client that accounts for removals must get them with its first event, and so must one
    // that waits for its rule.
    bool has_cursors = read->form == READ_LINES && ((gateway->features & FEATURE_ACCOUNTED) ||
                                                    (read->depends_on_dots && !read->has_dots));
    text_add(&gateway->target, "%s%s", has_cursors ? "&cursors" : "",
             subscribe->end == END_NEVER && read->page_limit == 0 ? "&follow" : "");
    text_add(&gateway->headers, "Accept: %s\r\n", TYPES[read->form]);
    gateway_ask(gateway, "GET");
}

static void begin_dots(struct gateway_read *read, const struct request_subscribe *subscribe)
{
    for (uint32_t i = 0; i < subscribe->entries_count; i++) {
        if (entry_depends_on_dots(&subscribe->entries[i])) {
            read->depends_on_dots = true;
            read->dots = subscribe->entries[i].dots;
        }
    }
    read->has_dots = subscribe->start == START_AT_CURSOR;
}

static void write_start_cursor(struct http_gateway *gateway)
{
    const struct request_subscribe *subscribe = &gateway->request.subscribe;
    struct gateway_read *read = &gateway->read;
    struct bytes encoded = subscribe->start_cursor;
    struct buffer accounted = {0};
    memory_must(version_vector_decode(&encoded, &read->passed));
    memory_must(buffer_append(&accounted, subscribe->accounted));
    if (read->depends_on_dots) {
        memory_must(accounted_set_dots(&accounted, read->dots));
    }
    memory_must(
        cursor_format(gateway->mark, &read->passed, buffer_bytes(&accounted), &read->cursor_text));
    buffer_deinit(&accounted);
}

void gateway_read_ask(struct http_gateway *gateway)
{
    const struct request_subscribe *subscribe = &gateway->request.subscribe;
    struct gateway_read *read = &gateway->read;
    assert(subscribe->end != END_CURSOR && subscribe->after.cursor.length == 0);
    read->asked_ns = gateway->world->schedule.now.ns;
    begin_dots(read, subscribe);
    if (subscribe->start == START_AT_CURSOR) {
        write_start_cursor(gateway);
    } else {
        assert(subscribe->start == START_BEGINNING || subscribe->start == START_END ||
               subscribe->start == START_AT_ID);
    }
    if (subscribe->number_min > 0 && subscribe->limit == 0 && subscribe->end == END_NOW &&
        subscribe->start == START_BEGINNING && gateway_below(gateway, 2)) {
        read->form = READ_BACKWARDS;
        read->lines = json_array();
        ask_backwards(gateway);
    } else {
        ask_forwards(gateway);
    }
}

// --- Replies -----------------------------------------------------------------------------------

static void check_cursor(struct http_gateway *gateway, struct bytes encoded)
{
    struct version_vector cursor = {0};
    memory_must(version_vector_decode(&encoded, &cursor));
    if (!version_vector_includes(&cursor, &gateway->read.passed)) {
        gateway_complain(gateway, "has a cursor that would repeat events");
    }
    version_vector_deinit(&cursor);
}

// The first cursor of a new read tells its rule. All later ones must have the same.
static void take_dots(struct http_gateway *gateway, struct bytes text)
{
    struct gateway_read *read = &gateway->read;
    struct buffer cursor = {0};
    struct buffer accounted = {0};
    gateway_take_cursor(gateway, text, &cursor, &accounted);
    enum cursor_dots stated = accounted_dots(buffer_bytes(&accounted));
    enum dot_rule dots = cursor_dots_rule(stated, DOTS_SKIPPED);
    if (stated == CURSOR_DOTS_OPEN || (read->has_dots && dots != read->dots)) {
        gateway_complain(gateway, "has a cursor without the read's rule for dots");
    } else if (!read->has_dots) {
        dots_check_read(gateway->world->machines[network_other_host(gateway->endpoint, 0)],
                        read->asked_ns, dots);
    }
    read->has_dots = true;
    read->dots = dots;
    buffer_deinit(&cursor);
    buffer_deinit(&accounted);
}

static void note_cursor(struct http_gateway *gateway, struct bytes text)
{
    if (gateway->read.depends_on_dots && text.length > 0) {
        take_dots(gateway, text);
    }
}

// Sends a reply with the position in `text`.
static void reply_at(struct http_gateway *gateway, struct reply reply, struct bytes text)
{
    struct buffer cursor = {0};
    struct buffer accounted = {0};
    gateway_take_cursor(gateway, text, &cursor, &accounted);
    reply.cursor = buffer_bytes(&cursor);
    reply.accounted = accounted_without_dots(buffer_bytes(&accounted));
    check_cursor(gateway, reply.cursor);
    gateway_reply(gateway, reply);
    buffer_clear(&gateway->read.cursor_text);
    memory_must(buffer_append(&gateway->read.cursor_text, text));
    buffer_deinit(&cursor);
    buffer_deinit(&accounted);
}

// Without `text` the read begins where it was asked to.
static void start(struct http_gateway *gateway, struct bytes text)
{
    const struct request_subscribe *subscribe = &gateway->request.subscribe;
    if (gateway->read.has_started) {
        return;
    }
    gateway->read.has_started = true;
    gateway->started_dots = gateway->read.dots;
    if (text.length > 0) {
        reply_at(gateway, (struct reply){.kind = REPLY_SUBSCRIBED}, text);
    } else {
        gateway_reply(gateway, (struct reply){.kind = REPLY_SUBSCRIBED,
                                              .cursor = subscribe->start_cursor,
                                              .accounted = subscribe->accounted});
    }
    if (text.length > 0 && subscribe->start == START_AT_CURSOR) {
        world_note(gateway->world, RARE_HTTP_RESUMED);
    }
}

static void reply_mark(struct http_gateway *gateway, enum mark_kind kind, struct bytes text)
{
    reply_at(gateway, (struct reply){.kind = DELIVERY_MARK, .mark.kind = kind}, text);
}

static void reply_event(struct http_gateway *gateway, const json_t *event)
{
    struct gateway_read *read = &gateway->read;
    struct buffer slice = {0};
    struct event_id id = member_id(event);
    gateway_take_event(gateway, event, &slice);
    gateway_reply(gateway, (struct reply){.kind = DELIVERY_SLICES, .events = buffer_bytes(&slice)});
    buffer_deinit(&slice);
    memory_must(version_vector_raise(&read->passed, id.actor, id.counter));
    read->delivered++;
}

static uint32_t flag_if(const json_t *notice, const char *key, uint32_t flag)
{
    return json_is_true(json_object_get(notice, key)) ? flag : 0;
}

uint32_t gateway_notice_flags(const json_t *notice)
{
    return flag_if(notice, "partial", GONE_PARTLY) | flag_if(notice, "lost", GONE_LOST) |
           flag_if(notice, "others", GONE_SEVERAL) | flag_if(notice, "maybe", GONE_MAYBE);
}

// The notices of a document and of a page backwards have no cursor, and the latter no `up_to`.
static void reply_gone(struct http_gateway *gateway, const json_t *notice)
{
    struct buffer up_to = {0};
    struct buffer passed = {0};
    struct reply reply = {.kind = DELIVERY_MARK, .mark.kind = MARK_GONE};
    memory_must(version_vector_encode(&gateway->read.passed, &passed));
    if (gateway->read.form != READ_BACKWARDS) {
        gateway_take_cursor(gateway, member_text(notice, "up_to"), &up_to, NULL);
    }
    reply.mark.gone = (struct gone_notice){
        .names = member_text(notice, "names"),
        .up_to = buffer_bytes(up_to.length > 0 ? &up_to : &passed),
        .flags = gateway_notice_flags(notice),
        .numbers = {member_number(notice, "first_number"), member_number(notice, "last_number")},
    };
    if (json_object_get(notice, "cursor")) {
        reply_at(gateway, reply, member_text(notice, "cursor"));
    } else {
        reply.cursor = buffer_bytes(&passed);
        gateway_reply(gateway, reply);
    }
    world_note(gateway->world,
               gateway->read.form == READ_BACKWARDS ? RARE_HTTP_GAP_BACKWARDS : RARE_HTTP_GONE);
    buffer_deinit(&up_to);
    buffer_deinit(&passed);
}

static void take_end(struct http_gateway *gateway, struct bytes text)
{
    struct gateway_read *read = &gateway->read;
    read->has_end = true;
    if (read->page_limit == 0) {
        const struct reply end = {.kind = DELIVERY_END, .end = {END_REACHED, read->delivered}};
        reply_at(gateway, end, text);
    } else {
        reply_mark(gateway, MARK_PROGRESS, text);
    }
}

// --- Formats -----------------------------------------------------------------------------------

static void take_line(struct http_gateway *gateway, const json_t *line)
{
    struct bytes mark = member_text(line, "mark");
    struct bytes cursor = member_text(line, "cursor");
    note_cursor(gateway, cursor);
    start(gateway, (struct bytes){0});
    if (bytes_are(mark, "gone")) {
        reply_gone(gateway, line);
        return;
    }
    if (bytes_are(mark, "end")) {
        take_end(gateway, cursor);
        return;
    }
    if (mark.length == 0) {
        gateway->read.page_events++;
        reply_event(gateway, line);
    }
    if (cursor.length > 0) {
        reply_mark(gateway, bytes_are(mark, "caught-up") ? MARK_CAUGHT_UP : MARK_HEARTBEAT, cursor);
    }
    if (bytes_are(mark, "error")) {
        gateway_reply(gateway, gateway_error_of(gateway, line));
    }
}

// Numbers must fall without a gap, unless a notice names it.
static void take_line_backwards(struct http_gateway *gateway, json_t *line)
{
    struct gateway_read *read = &gateway->read;
    struct bytes mark = member_text(line, "mark");
    uint64_t first = member_number(line, mark.length > 0 ? "first_number" : "number");
    uint64_t last = member_number(line, mark.length > 0 ? "last_number" : "number");
    if (bytes_are(mark, "error")) {
        gateway_reply(gateway, gateway_error_of(gateway, line));
    } else if (bytes_are(mark, "end")) {
        read->has_end = true;
    } else if (first == 0 || first > last || (read->next_number > 0 && last != read->next_number)) {
        gateway_complain(gateway, "skips or repeats a number");
    } else {
        read->next_number = first - 1;
        read->page_events += mark.length == 0;
        if (last >= gateway->request.subscribe.number_min) {
            memory_must(json_array_insert(read->lines, 0, line));
        }
    }
}

// Returns the value of a field in a message of an event stream, or empty bytes.
static struct bytes field_of(struct bytes message, const char *name)
{
    size_t length = strlen(name);
    while (message.length > 0) {
        const uint8_t *end = memchr(message.data, '\n', message.length);
        size_t line = (size_t)(end - message.data);
        if (line >= length && memcmp(message.data, name, length) == 0) {
            return bytes_of(message.data + length, line - length);
        }
        message = bytes_of(end + 1, message.length - line - 1);
    }
    return bytes_of("", 0);
}

// An id is a cursor, and perhaps the events left and the end, after dots. The last id ends in ".0".
static void take_message(struct http_gateway *gateway, struct bytes message)
{
    struct bytes id = field_of(message, "id: ");
    struct bytes type = field_of(message, "event: ");
    struct bytes text = field_of(message, "data: ");
    const uint8_t *dot = memchr(id.data, '.', id.length);
    struct bytes cursor = bytes_of(id.data, dot ? (size_t)(dot - id.data) : id.length);
    if (id.length == 0) {
        return; // it only says when to retry
    }
    json_t *data = text.length > 0 ? gateway_parse(gateway, text) : NULL;
    note_cursor(gateway, cursor);
    start(gateway, cursor);
    if (bytes_are(type, "gone")) {
        reply_gone(gateway, data);
    } else if (data && type.length == 0) {
        gateway->read.page_events++;
        reply_event(gateway, data);
    }
    if (!data && dot && bytes_are(bytes_of(dot, id.length - cursor.length), ".0")) {
        take_end(gateway, cursor);
    } else {
        reply_mark(gateway, bytes_are(type, "caught-up") ? MARK_CAUGHT_UP : MARK_HEARTBEAT, cursor);
    }
    json_decref(data);
}

// A node sends a document in pieces, and ends each event with "}\n".
static void note_arrivals(struct http_gateway *gateway)
{
    struct gateway_read *read = &gateway->read;
    const uint8_t *body = gateway->body.data;
    uint64_t count = 0;
    for (size_t i = 1; i < gateway->body.length && count < PAGE_EVENTS_MAX; i++) {
        count += body[i - 1] == '}' && body[i] == '\n';
    }
    while (read->page_events < count) {
        read->arrivals_ns[read->page_events++] = gateway->world->schedule.now.ns;
    }
}

void gateway_read_take_lines(struct http_gateway *gateway)
{
    enum read_form form = gateway->read.form;
    if (form == READ_DOCUMENT) {
        note_arrivals(gateway);
        return;
    }
    const char *separator = form == READ_EVENT_SOURCE ? "\n\n" : "\n";
    struct bytes rest = buffer_bytes(&gateway->body);
    const uint8_t *end;
    while (rest.length > 0 && !gateway->world->violation.check &&
           (end = memmem(rest.data, rest.length, separator, strlen(separator)))) {
        struct bytes text = bytes_of(rest.data, (size_t)(end - rest.data) + strlen(separator));
        rest = bytes_of(rest.data + text.length, rest.length - text.length);
        if (gateway->world->is_traced) {
            printf("    %.*s", (int)text.length, (const char *)text.data);
        }
        json_t *line = form == READ_EVENT_SOURCE ? NULL : gateway_parse(gateway, text);
        if (form == READ_EVENT_SOURCE) {
            take_message(gateway, text);
        } else if (form == READ_BACKWARDS) {
            take_line_backwards(gateway, line);
        } else {
            take_line(gateway, line);
        }
        json_decref(line);
    }
    buffer_consume(&gateway->body, gateway->body.length - rest.length);
}

// A document has its notice at the end, and the checkers need it before the events.
static void take_document(struct http_gateway *gateway, const json_t *document)
{
    const json_t *events = json_object_get(document, "events");
    note_cursor(gateway, member_text(document, "cursor"));
    start(gateway, (struct bytes){0});
    if (json_object_get(document, "gone")) {
        reply_gone(gateway, json_object_get(document, "gone"));
    }
    for (size_t i = 0; i < json_array_size(events); i++) {
        reply_event(gateway, json_array_get(events, i));
        if (i < gateway->read.page_events) {
            gateway->delayed[gateway->delayed_count++] = (struct delayed_event){
                .id = member_id(json_array_get(events, i)),
                .waited_ns = gateway->world->schedule.now.ns - gateway->read.arrivals_ns[i]};
        }
    }
    gateway->read.page_events = json_array_size(events);
    take_end(gateway, member_text(document, "cursor"));
}

// --- The end of an answer ----------------------------------------------------------------------

// The native error has no room for the accounted removals of a 410, and so not for their cursor.
static void take_problem(struct http_gateway *gateway, const json_t *problem)
{
    struct reply reply = gateway_error_of(gateway, problem);
    struct buffer cursor = {0};
    struct buffer accounted = {0};
    note_cursor(gateway, member_text(problem, "cursor"));
    if (json_object_get(problem, "cursor")) {
        gateway_take_cursor(gateway, member_text(problem, "cursor"), &cursor, &accounted);
    }
    reply.cursor = accounted_without_dots(buffer_bytes(&accounted)).length == 0
                       ? buffer_bytes(&cursor)
                       : (struct bytes){0};
    gateway_reply(gateway, reply);
    buffer_deinit(&cursor);
    buffer_deinit(&accounted);
}

static void reply_lines_in_reverse(struct http_gateway *gateway)
{
    const json_t *lines = gateway->read.lines;
    start(gateway, (struct bytes){0});
    for (size_t i = 0; i < json_array_size(lines); i++) {
        const json_t *line = json_array_get(lines, i);
        if (json_object_get(line, "mark")) {
            reply_gone(gateway, line);
        } else {
            reply_event(gateway, line);
        }
    }
}

// Returns false if it has asked for another page.
static bool take_last_line(struct http_gateway *gateway)
{
    struct gateway_read *read = &gateway->read;
    bool is_backwards = read->form == READ_BACKWARDS;
    if (read->page_limit == 0) {
        return true;
    }
    if (read->page_events > read->page_limit ||
        (is_backwards && read->page_events < read->page_limit && read->next_number > 0)) {
        gateway_complain(gateway, "does not end at its limit");
    }
    if (is_backwards && read->next_number < gateway->request.subscribe.number_min) {
        reply_lines_in_reverse(gateway);
        return true;
    }
    read->has_end = false;
    read->page_events = 0;
    if (is_backwards) {
        ask_backwards(gateway);
    } else {
        ask_forwards(gateway);
    }
    return false;
}

bool gateway_read_take_answer(struct http_gateway *gateway)
{
    struct gateway_read *read = &gateway->read;
    if (gateway->status != 200 || read->form == READ_DOCUMENT) {
        json_t *answer = gateway_parse(gateway, buffer_bytes(&gateway->body));
        if (gateway->status == 200) {
            take_document(gateway, answer);
        } else {
            take_problem(gateway, answer);
        }
        json_decref(answer);
    }
    if (read->has_end) {
        return take_last_line(gateway);
    }
    if (gateway->status == 200 && read->form == READ_EVENT_SOURCE) {
        const struct reply retry = {.kind = REPLY_ERROR,
                                    .error = {WIRE_BUSY, bytes_of_text("the stream has ended")}};
        gateway_reply(gateway, retry);
    } else if (gateway->status == 200) {
        gateway_complain(gateway, "is complete without its last line");
    }
    return true;
}
