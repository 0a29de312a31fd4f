// POST: the body is an event, or with application/x-ndjson on /events a line of JSON is one, and
// all of them are one produce. The service copies what it takes, so only the request's
// conditions are kept here, and whether the client wants to know how many events and nodes there
// are.

#include <ctype.h>
#include <inttypes.h>

#include "proto/base/utf8.h"
#include "proto/model/ttl.h"
#include "proto/text/calendar.h"
#include "proto/text/event_json.h"
#include "proto/text/parse.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/conditions.h"
#include "server/frontend/http/cursor.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

enum note { NOTE_LINES = 1 << 0, NOTE_REPLICAS = 1 << 1, NOTE_NO_SLASH = 1 << 2 };

#define TYPE_LINES "application/x-ndjson"
#define TYPE_PARTS "multipart/form-data"
#define TYPE_FORM "application/x-www-form-urlencoded" // what curl -d says of anything

// What a request says of its events besides the body.
struct order {
    bool has_lines;
    struct buffer name; // empty: nothing
    struct event_id parent;
    struct attribute attributes[ATTRIBUTES_MAX];
    size_t attributes_count;
    struct buffer text; // of attributes that are not as they came
    uint64_t ttl_ms;    // 0: not said
    uint64_t replicas;  // 0: not said
    struct buffer cursor;
    struct request_after after;
};

// --- Attributes --------------------------------------------------------------------------------

static int add_attribute(struct http *http, struct order *order, struct bytes key,
                         struct bytes value)
{
    if (order->attributes_count == ATTRIBUTES_MAX) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "more than %d attributes",
                                   ATTRIBUTES_MAX);
    }
    order->attributes[order->attributes_count++] = (struct attribute){
        .key = key,
        .value = value,
        .value_is_text = utf8_is_valid(value),
    };
    return 0;
}

static int add_parameter(struct http *http, struct order *order, struct bytes value)
{
    struct bytes key;
    if (!http_take_until(&value, '=', &key) || key.length == 0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "attr: write it as attr=KEY=VALUE");
    }
    if (bytes_are(key, ATTRIBUTE_PARENT)) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "attr: p is the parent, use parent=ID");
    }
    return add_attribute(http, order, key, value);
}

// "ce-type: com.example.made" of CloudEvents. order->text has room for all of them.
static int add_cloud_header(struct http *http, struct order *order,
                            const struct http_header *header)
{
    struct buffer *text = &order->text;
    struct bytes key = bytes_of(text->data + text->length, header->name.length);
    for (size_t i = 0; i < header->name.length; i++) {
        text->data[text->length++] = (uint8_t)tolower(header->name.data[i]);
    }
    size_t begin = text->length;
    http_append_unquoted(header->value, text);
    struct bytes coded = bytes_of(text->data + begin, text->length - begin);
    text->length = begin; // decoded where it lies, since that makes nothing longer
    int err = http_percent_decode(coded, false, text);
    struct bytes value = bytes_of(text->data + begin, text->length - begin);
    if (err != 0 || !utf8_is_valid(value)) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "%.*s: CloudEvents headers are UTF-8, with %%25 for %%",
                                   (int)key.length, (const char *)key.data);
    }
    return add_attribute(http, order, key, value);
}

static bool begins_with(struct bytes name, const char *lower)
{
    size_t length = strlen(lower);
    return name.length > length && http_name_is(bytes_of(name.data, length), lower);
}

static int read_header(struct http *http, struct order *order, const struct http_header *header)
{
    struct bytes name = header->name;
    if (http_name_is(name, "content-type")) {
        bool says_nothing = order->has_lines || http_type_is(header->value, TYPE_FORM);
        return says_nothing
                   ? 0
                   : add_attribute(http, order, bytes_of_text("content-type"), header->value);
    }
    if (begins_with(name, "ce-")) {
        return add_cloud_header(http, order, header);
    }
    bool is_coded =
        http_name_is(name, "content-encoding") && !http_name_is(header->value, "identity");
    if (is_coded || (begins_with(name, "producer-") && !http_is_condition_header(name))) {
        return http_answer_problem(
            http, &HTTP_NOT_IMPLEMENTED,
            "nothing was stored: this version of weir cannot do what %.*s asks for",
            (int)name.length, (const char *)name.data);
    }
    return 0;
}

static int read_headers(struct http *http, struct order *order, const struct http_head *head)
{
    size_t length = 0;
    for (unsigned i = 0; i < head->headers_count; i++) {
        const struct http_header *header = &head->headers[i];
        length += begins_with(header->name, "ce-") ? header->name.length + header->value.length : 0;
    }
    int err = length > 0 ? buffer_reserve(&order->text, length) : 0; // so that views stay
    for (unsigned i = 0; err == 0 && i < head->headers_count; i++) {
        err = read_header(http, order, &head->headers[i]);
    }
    return err;
}

// --- The request -------------------------------------------------------------------------------

static int read_ttl(struct http *http, struct http_target *target, uint64_t *ttl_ms_out)
{
    const struct http_parameter *ttl = http_parameter_find(target, "ttl");
    char text[64] = "";
    if (ttl == NULL) {
        return 0;
    }
    if (ttl->value.length > 0 && ttl->value.length < sizeof text) {
        memcpy(text, ttl->value.data, ttl->value.length);
    }
    if (strlen(text) != ttl->value.length || !parse_duration_ms(text, ttl_ms_out) ||
        !ttl_is_valid(*ttl_ms_out)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "ttl: not a duration " TTL_RANGE_TEXT
                                   ", such as 90s or 1h; without ttl, events do not expire");
    }
    return 0;
}

static int read_parameters(struct http *http, struct order *order, struct http_target *target)
{
    struct reason reason;
    const struct http_parameter *parent = http_parameter_find(target, "parent");
    const struct http_parameter *attribute = NULL;
    if (parent != NULL && event_id_parse(parent->value, &order->parent, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "parent: %s", reason.text);
    }
    int err = http_number_read(http, target, "replicas", 1, REPLICAS_MAX, &order->replicas);
    err = err != 0 ? err : read_ttl(http, target, &order->ttl_ms);
    err = err != 0 ? err : http_after_read(http, target, &order->cursor, &order->after);
    while (err == 0 && (attribute = http_parameter_next(target, "attr", attribute)) != NULL) {
        err = add_parameter(http, order, attribute->value);
    }
    return err;
}

static int read_order(struct http *http, struct order *order, struct http_request *request)
{
    struct bytes type = http_header_find(&request->head, "content-type");
    if (http_type_is(type, TYPE_PARTS)) {
        return http_answer_problem(http, &HTTP_WRONG_TYPE,
                                   "a form with parts is no event: send the file itself, as with "
                                   "curl --data-binary @FILE");
    }
    order->has_lines = http_type_is(type, TYPE_LINES);
    int err = read_parameters(http, order, &request->target);
    err = err != 0 ? err : http_namespace_read(http, request, &order->name);
    err = err != 0 ? err : http_parameters_end(http, &request->target);
    err = err != 0 ? err : read_headers(http, order, &request->head);
    if (err == 0 && order->name.length == 0 && !order->has_lines) {
        return http_answer_problem(
            http, &HTTP_BAD_REQUEST,
            "missing namespace: POST to /events/NAMESPACE, or send JSON objects, one a line, "
            "with exactly this header: Content-Type: " TYPE_LINES);
    }
    return err;
}

// --- Events ------------------------------------------------------------------------------------

static int append_event(struct buffer *events, struct bytes name, struct bytes data,
                        const struct attribute *attributes, size_t count, struct event_id parent,
                        uint64_t ttl_ms)
{
    struct buffer encoded = {0};
    bool has_attributes = count > 0 || !event_id_is_none(parent) || ttl_ms != 0;
    int err =
        has_attributes ? attributes_append_ttl(&encoded, attributes, count, parent, ttl_ms) : 0;
    err = err != 0 ? err : event_append(events, name, data, buffer_bytes(&encoded));
    buffer_deinit(&encoded);
    return err;
}

static int append_line(const struct order *order, struct event_json *json, struct bytes line,
                       struct buffer *events, struct reason *reason)
{
    int err = event_json_read(json, line, order->parent, order->attributes, order->attributes_count,
                              reason);
    if (err != 0) {
        return err;
    }
    bool has_name = json->name.data != NULL;
    if (!has_name && order->name.length == 0) {
        return reason_set(reason, ERR_INVALID,
                          "missing namespace; ?namespace= sets one for lines that name none");
    }
    return append_event(events, has_name ? json->name : buffer_bytes(&order->name), json->data,
                        json->attributes, json->attributes_count, json->parent,
                        json->ttl_ms != 0 ? json->ttl_ms : order->ttl_ms);
}

// All of them wait in the loop's way, so what is too much is noticed early.
static int append_lines(struct http *http, const struct order *order, struct bytes body,
                        struct buffer *events, uint32_t *count)
{
    struct event_json json = {0};
    int err = 0;
    for (unsigned number = 1; err == 0 && body.length > 0; number++) {
        struct reason reason = {0};
        struct bytes line;
        (void)http_take_until(&body, '\n', &line);
        err = append_line(order, &json, line, events, &reason);
        *count += err == 0;
        if (err == ERR_INVALID || err == ERR_LIMIT) {
            err = http_answer_problem(http, &HTTP_BAD_REQUEST, "line %u: %s; nothing was stored",
                                      number, reason.text);
        } else if (err >= 0 && (number > PRODUCE_EVENTS_MAX ||
                                (*count > 1 && events->length > PRODUCE_BYTES_MAX))) {
            err = http_answer_problem(
                http, &HTTP_TOO_LARGE,
                "line %u: this is too much for one request, nothing was stored: "
                "send at most %d lines and %llu bytes at once",
                number, PRODUCE_EVENTS_MAX, (unsigned long long)PRODUCE_BYTES_MAX);
        } else if (err == EVENT_JSON_NONE) {
            err = 0;
        }
    }
    event_json_deinit(&json);
    return err;
}

static int submit_plain(struct http *http, const struct order *order, struct bytes events,
                        uint32_t count, struct instant now)
{
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = http->request_id,
        .produce = {.after = order->after,
                    .events_count = count,
                    .events = events,
                    .replicas = (uint32_t)order->replicas,
                    .replicas_timeout_ms = order->after.timeout_ms},
    };
    return session_submit(http->session, &request, now);
}

static int submit_numbered(struct http *http, const struct order *order, struct bytes events,
                           uint32_t count, struct instant now)
{
    struct http_conditions *conditions = http->kept;
    if (order->replicas > 0) {
        http_conditions_answer_error(
            http, conditions, WIRE_INVALID_ARGUMENT,
            bytes_of_text("nothing was stored: omit replicas, because a majority of the voters "
                          "stores a request with an expected version, a key or a producer"));
        return HTTP_ANSWERED;
    }
    struct event first;
    struct bytes rest = events;
    if (event_next(&rest, &first) == 0 && buffer_append(&conditions->name, first.name) != 0) {
        return ERR_MEMORY;
    }
    const struct request request = {
        .kind = REQUEST_NUMBERED,
        .id = http->request_id,
        .numbered = {.after = order->after,
                     .events_count = count,
                     .events = events,
                     .conditions = conditions->asked},
    };
    return session_submit(http->session, &request, now);
}

int http_produce(struct http *http, struct http_request *asked)
{
    struct order order = {0};
    struct buffer events = {0};
    uint32_t count = 0;
    struct http_conditions *conditions = NULL;
    int err = http_conditions_read(http, asked, &conditions);
    if (err != 0) {
        return err;
    }
    http->kept = conditions;
    err = read_order(http, &order, asked);
    if (err == 0 && order.has_lines) {
        err = append_lines(http, &order, asked->body, &events, &count);
    } else if (err == 0) {
        count = 1;
        err = append_event(&events, buffer_bytes(&order.name), asked->body, order.attributes,
                           order.attributes_count, order.parent, order.ttl_ms);
    }
    if (err == 0) {
        bool has_slash = order.name.length == 0 || order.name.data[0] == '/';
        http->note = (order.has_lines ? NOTE_LINES : 0u) |
                     (order.replicas > 0 ? NOTE_REPLICAS : 0u) | (has_slash ? 0u : NOTE_NO_SLASH);
        err = conditions != NULL
                  ? submit_numbered(http, &order, buffer_bytes(&events), count, asked->now)
                  : submit_plain(http, &order, buffer_bytes(&events), count, asked->now);
    }
    buffer_deinit(&events);
    buffer_deinit(&order.name);
    buffer_deinit(&order.text);
    buffer_deinit(&order.cursor);
    return err;
}

void http_produce_end(struct http *http)
{
    http_conditions_free(http->kept);
    http->kept = NULL;
}

// --- The answer --------------------------------------------------------------------------------

static void put_verdict(const struct produce_verdict *verdict, struct json_writer *to)
{
    if (verdict->number > 0) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(verdict->time_ms, time);
        json_write_format(to, ",\"number\":%" PRIu64 ",\"timestamp\":\"%s\"", verdict->number,
                          time);
    }
    json_write_format(to, ",\"repeated\":%s",
                      verdict->outcome == OUTCOME_REPEATED ? "true" : "false");
}

// `verdict` is NULL for a plain produce. The id is unknown only for the repeat of an old sequence.
static void answer_stored(struct http *http, const struct reply_produced *produced,
                          const struct produce_verdict *verdict, struct bytes cursor)
{
    char location[] = "/event/0000000000000000000000000";
    char *id = location + strlen("/event/");
    struct buffer body = {0};
    struct json_writer to = {.out = &body};
    bool has_id = !event_id_is_none(produced->first);
    if (has_id) {
        event_id_format(produced->first, id);
        http_add_header(http, "Location", bytes_of_text(location));
        json_write(&to, "{\"id\":\"");
        json_write(&to, id);
        json_write(&to, "\"");
    } else {
        json_write(&to, "{\"id\":null");
    }
    if (has_id && (http->note & NOTE_LINES)) {
        json_write_format(&to, ",\"count\":%u", produced->count);
    }
    if (verdict != NULL) {
        put_verdict(verdict, &to);
    }
    if (http->note & NOTE_REPLICAS) {
        json_write_format(&to, ",\"nodes\":%u", produced->nodes_durable);
    }
    if (http->note & NOTE_NO_SLASH) {
        json_write(&to, ",\"remark\":\"the namespace does not begin with /: is that meant?\"");
    }
    if (produced->remarks & REMARK_NOT_AFTER_PARENT) {
        json_write(&to, ",\"remark\":\"not ordered after its parent, which did not arrive here in "
                        "time\"");
    }
    json_write(&to, ",\"cursor\":\"");
    to.err = to.err != 0 ? to.err : http_cursor_append(http, cursor, &body);
    json_write(&to, "\"}\n");
    if (to.err != 0) {
        http_cut(http); // they are stored: no other answer would be true
    } else {
        bool is_late = produced->remarks & REMARK_REPLICAS_LATE;
        http_answer(http, is_late ? 202 : 201, "application/json", buffer_bytes(&body));
    }
    buffer_deinit(&body);
}

void http_produce_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    const struct http_conditions *conditions = http->kept;
    const struct produce_verdict *verdict = &reply->numbered.verdict;
    if (reply->kind == REPLY_ERROR && conditions == NULL) {
        http_answer_error(http, reply->error.code, reply->error.text);
    } else if (reply->kind == REPLY_ERROR) {
        http_conditions_answer_error(http, conditions, reply->error.code, reply->error.text);
    } else if (reply->kind == REPLY_PRODUCED) {
        answer_stored(http, &reply->produced, NULL, reply->cursor);
    } else if (http_conditions_take_verdict(http, conditions, verdict) == 0) {
        const struct reply_produced produced = {
            .first = verdict->first, .count = verdict->count, .remarks = reply->numbered.remarks};
        answer_stored(http, &produced, verdict, reply->cursor);
    }
}
