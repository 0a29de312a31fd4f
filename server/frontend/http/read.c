// GET /events: parameters become a subscription, in the words of `weir consume`.

#include "server/frontend/http/read.h"

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "proto/text/blob_part.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/cursor.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/stream.h"

enum { HEARTBEAT_MS_MIN = 100 };

// What a request says; the subscription's views point into it.
struct reading {
    struct http *http;
    struct http_target *target;
    struct http_stream_options options;
    struct request_subscribe *subscribe;
    struct buffer name; // of the path
    struct buffer start;
    struct buffer accounted; // of the start
    struct buffer end;
    struct buffer after;
    uint8_t parent[EVENT_ID_KEY_LENGTH];
    bool is_backwards;
    bool checks_beginning;
    bool continues_after_restore;
    bool is_over; // the client has all that it asked for
};

static int refuse_read(const struct reading *reading, const char *text)
{
    return http_answer_problem(reading->http, &HTTP_BAD_PARAMETER, "%s", text);
}

// --- Which events ------------------------------------------------------------------------------

static int read_path(struct reading *reading, struct bytes path)
{
    struct request_subscribe *subscribe = reading->subscribe;
    struct reason reason;
    int err = http_path_name(path, &reading->name, &reason);
    if (err == ERR_INVALID) {
        return refuse_read(reading, reason.text);
    }
    if (memchr(path.data, '*', path.length) != NULL) {
        return refuse_read(reading,
                           "a path names one namespace: for a pattern, use /events and the "
                           "parameter ?namespace=/food/**");
    }
    subscribe->entries[subscribe->entries_count++] =
        (struct filter_entry){.text = buffer_bytes(&reading->name), .is_exact = true};
    return err;
}

static int read_patterns(struct reading *reading)
{
    struct request_subscribe *subscribe = reading->subscribe;
    const struct http_parameter *pattern = NULL;
    while ((pattern = http_parameter_next(reading->target, "namespace", pattern)) != NULL) {
        if (reading->name.length > 0) {
            return refuse_read(reading, "namespace: the path names one already");
        }
        if (subscribe->entries_count == PATTERNS_MAX) {
            return refuse_read(reading, "namespace: at most 64 of them");
        }
        subscribe->entries[subscribe->entries_count++] =
            (struct filter_entry){.text = pattern->value};
    }
    return 0;
}

static int read_matches(struct reading *reading, const char *name, bool is_any)
{
    struct request_subscribe *subscribe = reading->subscribe;
    const struct http_parameter *attribute = NULL;
    while ((attribute = http_parameter_next(reading->target, name, attribute)) != NULL) {
        struct bytes value = attribute->value;
        struct bytes key;
        if (!http_take_until(&value, '=', &key)) {
            return http_answer_problem(reading->http, &HTTP_BAD_PARAMETER,
                                       "%s: write it as %s=KEY=VALUE", name, name);
        }
        if (subscribe->attributes_count == ATTRIBUTE_MATCHES_MAX) {
            return refuse_read(reading, is_any ? "attr-any: at most 16 of them together with attr"
                                               : "attr: at most 16 of them");
        }
        subscribe->attributes[subscribe->attributes_count++] =
            (struct attribute_match){.name = key, .value = value, .is_any = is_any};
    }
    return 0;
}

static int read_attributes(struct reading *reading)
{
    const struct request_subscribe *subscribe = reading->subscribe;
    struct reason warning;
    int err = read_matches(reading, "attr", false);
    if (err != 0) {
        return err;
    }
    if (attribute_matches_conflict(subscribe->attributes, subscribe->attributes_count, "attr-any",
                                   &warning)) {
        http_add_header(reading->http, "Weir-Warning", bytes_of_text(warning.text));
    }
    return read_matches(reading, "attr-any", true);
}

static int read_order(struct reading *reading)
{
    const struct http_parameter *order = http_parameter_find(reading->target, "order");
    reading->subscribe->is_stable_order = order != NULL && bytes_are(order->value, "stable");
    return order == NULL || reading->subscribe->is_stable_order ||
                   bytes_are(order->value, "arrival")
               ? 0
               : refuse_read(reading, "order: it is arrival or stable");
}

static int read_selection(struct reading *reading)
{
    int err = read_patterns(reading);
    if (err == 0) {
        err = read_attributes(reading);
    }
    if (err == 0) {
        err = read_order(reading);
    }
    return err != 0 ? err
                    : http_moment_read(reading->http, reading->target, "not-before",
                                       &reading->subscribe->timestamp_min_ms);
}

int http_read_selection(struct http *http, struct http_target *target,
                        struct request_subscribe *subscribe)
{
    return read_selection(
        &(struct reading){.http = http, .target = target, .subscribe = subscribe});
}

// Leaves *id_out as it is if the parameter is absent.
static int read_id(struct reading *reading, const char *name, struct event_id *id_out)
{
    const struct http_parameter *parameter = http_parameter_find(reading->target, name);
    struct reason reason;
    if (parameter != NULL && event_id_parse(parameter->value, id_out, &reason) != 0) {
        return http_answer_problem(reading->http, &HTTP_BAD_PARAMETER, "%s: %s", name, reason.text);
    }
    return 0;
}

// The parent is an attribute, whose value is the id's key.
static int read_parent(struct reading *reading)
{
    struct request_subscribe *subscribe = reading->subscribe;
    struct event_id id = {0};
    int err = read_id(reading, "parent", &id);
    if (err != 0 || event_id_is_none(id)) {
        return err;
    }
    if (subscribe->attributes_count == ATTRIBUTE_MATCHES_MAX) {
        return refuse_read(reading, "attr: at most 15 of them together with parent");
    }
    event_id_encode_key(id, reading->parent);
    subscribe->attributes[subscribe->attributes_count++] = (struct attribute_match){
        .name = bytes_of_text(ATTRIBUTE_PARENT),
        .value = bytes_of(reading->parent, sizeof reading->parent),
    };
    return 0;
}

// The session's features decide whether removed events cause a mark or an error.
static int read_on_gone(struct reading *reading)
{
    const struct http_parameter *on_gone = http_parameter_find(reading->target, "on-gone");
    bool continues = on_gone != NULL && bytes_are(on_gone->value, "continue");
    if (on_gone != NULL && !continues && !bytes_are(on_gone->value, "fail")) {
        return refuse_read(reading, "on-gone: it is continue or fail");
    }
    reading->options.continues_on_gone = continues;
    session_set_features(reading->http->session,
                         FEATURE_NUMBERS | FEATURE_ACCOUNTED | (continues ? FEATURE_GONE : 0));
    return 0;
}

// --- Where it starts and ends ------------------------------------------------------------------

static int read_on_restore(struct reading *reading)
{
    const struct http_parameter *action = http_parameter_find(reading->target, "on-restore");
    reading->continues_after_restore = action != NULL && bytes_are(action->value, "continue");
    return action == NULL || reading->continues_after_restore || bytes_are(action->value, "fail")
               ? 0
               : refuse_read(reading, "on-restore: it is continue or fail");
}

// Takes the cursor off the front of a server-sent event's id, which may have more behind a dot; so
// have cursors of the command line, but they are never ids. Whether there is more.
static bool take_cursor(struct bytes *id, struct bytes *cursor_out)
{
    if (*id->data == 'c') {
        return http_take_until(id, '.', cursor_out);
    }
    *cursor_out = *id;
    return false;
}

static int start_at_cursor(struct reading *reading, const char *name, struct bytes text,
                           enum http_former_cursors by_default)
{
    struct request_subscribe *subscribe = reading->subscribe;
    buffer_clear(&reading->start);
    enum http_former_cursors accepted =
        reading->continues_after_restore ? HTTP_FORMER_ALL : by_default;
    int err =
        http_cursor_read(reading->http, name, text, accepted, &reading->start, &reading->accounted);
    subscribe->start = START_AT_CURSOR;
    subscribe->start_cursor = buffer_bytes(&reading->start);
    subscribe->accounted = buffer_bytes(&reading->accounted);
    return err;
}

static int read_from(struct reading *reading, struct bytes from)
{
    struct request_subscribe *subscribe = reading->subscribe;
    struct bytes cursor;
    if (from.length > 0 && (*from.data == 'c' || *from.data == '@')) {
        (void)take_cursor(&from, &cursor);
        return start_at_cursor(reading, "from", cursor, HTTP_FORMER_COVERED);
    }
    if (bytes_are(from, "beginning") || bytes_are(from, "end")) {
        subscribe->start = bytes_are(from, "end") ? START_END : START_BEGINNING;
        return 0;
    }
    subscribe->start = START_AT_ID;
    return event_id_parse(from, &subscribe->start_id, NULL) == 0
               ? http_ambiguous_id_check(reading->http, "from", from)
               : refuse_read(reading, "from: it is beginning, end, an event's id or a cursor");
}

static int read_start(struct reading *reading)
{
    struct http *http = reading->http;
    struct http_target *target = reading->target;
    struct request_subscribe *subscribe = reading->subscribe;
    const struct http_parameter *from = http_parameter_find(target, "from");
    bool has_since = http_parameter_find(target, "since") != NULL;
    bool has_last = http_parameter_find(target, "last") != NULL;
    if ((from != NULL) + has_since + has_last > 1) {
        return refuse_read(reading, "from, since and last all say where to start: use one of them");
    }
    if (from != NULL) {
        return read_from(reading, from->value);
    }
    subscribe->start = has_since ? START_AT_TIME : has_last ? START_LAST : START_BEGINNING;
    int err = http_moment_read(http, target, "since", &subscribe->start_time_ms);
    return err != 0
               ? err
               : http_number_read(http, target, "last", 1, LAST_EVENTS_MAX, &subscribe->start_last);
}

static enum dot_rule start_dots(const struct reading *reading)
{
    return cursor_dots_rule(accounted_dots(buffer_bytes(&reading->accounted)),
                            service_dots(reading->http->config.service));
}

int http_read_start(struct http *http, struct http_target *target, struct buffer *cursor,
                    struct request_subscribe *subscribe, enum dot_rule *dots_out)
{
    struct reading reading = {.http = http, .target = target, .subscribe = subscribe};
    int err = read_start(&reading);
    *cursor = reading.start;
    *dots_out = start_dots(&reading);
    subscribe->accounted = (struct bytes){0};
    buffer_deinit(&reading.accounted);
    return err;
}

static int read_before(struct reading *reading)
{
    const struct http_parameter *bound = http_parameter_find(reading->target, "before");
    int err = bound != NULL ? http_ambiguous_id_check(reading->http, "before", bound->value) : 0;
    return err != 0 ? err : read_id(reading, "before", &reading->subscribe->before_id);
}

// Reads `before` and `until`. The service only knows exclusive bounds.
static int read_end(struct reading *reading)
{
    struct request_subscribe *subscribe = reading->subscribe;
    const struct http_parameter *until = http_parameter_find(reading->target, "until");
    int err = read_before(reading);
    bool has_before = !event_id_is_none(subscribe->before_id);
    if (err != 0 || (!has_before && until == NULL)) {
        return err;
    }
    if (reading->options.is_followed) {
        return refuse_read(reading, "follow: it cannot be combined with before or until");
    }
    if (until == NULL) {
        return 0;
    }
    if (has_before) {
        return refuse_read(reading, "before and until both say where to end: use one of them");
    }
    struct event_id id;
    if (event_id_parse(until->value, &id, NULL) == 0) {
        subscribe->before_id = event_id_successor(id);
        return http_ambiguous_id_check(reading->http, "until", until->value);
    }
    if (!http_is_moment(reading->http, until->value, &subscribe->before_time_ms)) {
        return refuse_read(reading, "until: it is an event's id, or " HTTP_MOMENT_FORMS);
    }
    subscribe->before_time_ms += subscribe->before_time_ms == 0; // 0 would mean no bound
    return 0;
}

static bool has_end_bound(const struct request_subscribe *subscribe)
{
    return !event_id_is_none(subscribe->before_id) || subscribe->before_time_ms > 0;
}

static int read_latest(struct reading *reading)
{
    struct request_subscribe *subscribe = reading->subscribe;
    int err = http_flag_read(reading->http, reading->target, "latest", &subscribe->is_latest);
    if (err != 0 || !subscribe->is_latest) {
        return err;
    }
    return subscribe->start == START_LAST || subscribe->is_stable_order
               ? refuse_read(reading, "latest: it cannot be combined with last or order=stable")
               : 0;
}

static int end_at_cursor(struct reading *reading, struct bytes text)
{
    struct request_subscribe *subscribe = reading->subscribe;
    int err = http_cursor_read(reading->http, "Last-Event-ID", text, HTTP_FORMER_ALL, &reading->end,
                               NULL);
    subscribe->end = END_CURSOR;
    subscribe->end_cursor = buffer_bytes(&reading->end);
    reading->options.end = text;
    return err;
}

static int read_left(struct reading *reading, struct bytes number)
{
    struct http_stream_options *options = &reading->options;
    uint64_t left;
    if (!http_is_number(number, 0, INT64_MAX, &left)) {
        return refuse_read(reading, "Last-Event-ID: it is cut off or changed");
    }
    reading->is_over = left == 0;
    options->limit = left < options->limit ? left : options->limit;
    return 0;
}

// Polyfills of EventSource send the id as a parameter, to avoid a CORS preflight. The header wins,
// because a browser updates the header, but not its URL.
static struct bytes find_last_event_id(struct http_target *target, const struct http_head *head)
{
    const struct http_parameter *parameter = http_parameter_find(target, "lastEventId");
    struct bytes header = http_header_find(head, "Last-Event-ID");
    return header.length > 0 || parameter == NULL ? header : parameter->value;
}

// A client that was cut off goes on behind what it got, wherever it started.
static int read_last_event_id(struct reading *reading, struct bytes id)
{
    struct bytes part;
    if (id.length == 0 ||
        (reading->subscribe->start == START_END && IS_PLANTED(PLANTED_LAST_EVENT_ID_IGNORED))) {
        return 0;
    }
    bool has_more = take_cursor(&id, &part);
    // The id comes from a running client, which cannot tell a successor from a trial restore.
    int err = start_at_cursor(reading, "Last-Event-ID", part, HTTP_FORMER_NONE);
    while (err == 0 && has_more) {
        has_more = http_take_until(&id, '.', &part);
        bool is_cursor = part.length > 0 && *part.data == 'c';
        err = is_cursor ? end_at_cursor(reading, part) : read_left(reading, part);
    }
    return err;
}

// Only the final event may end such a read successfully, so all other ends are refused.
static int read_until_final(struct reading *reading)
{
    struct http_stream_options *options = &reading->options;
    struct request_subscribe *subscribe = reading->subscribe;
    int err =
        http_flag_read(reading->http, reading->target, "until-final", &options->ends_at_final);
    if (err != 0 || !options->ends_at_final) {
        return err;
    }
    if (options->limit > 0 || has_end_bound(subscribe) || subscribe->is_latest ||
        reading->is_backwards) {
        return refuse_read(
            reading,
            "until-final: it cannot be combined with limit, before, until, latest or backwards");
    }
    if (subscribe->end == END_CURSOR) {
        return refuse_read(reading, "Last-Event-ID: it is from a read without until-final");
    }
    if (options->format == HTTP_RAW && reading->http->is_1_0) {
        return refuse_read(reading, "until-final: HTTP/1.0 cannot show that a raw answer was cut "
                                    "off; use HTTP/1.1 (in nginx: proxy_http_version 1.1)");
    }
    if (subscribe->start == START_BEGINNING && subscribe->number_min == 0) {
        // Unlike a fresh read, a read from the empty cursor is told of earlier removals.
        err = read_from(reading, bytes_of_text("@"));
        reading->checks_beginning = true;
    }
    options->is_followed = true;
    subscribe->end = END_NEVER;
    return err;
}

// --- How it comes ------------------------------------------------------------------------------

int http_read_data_form(struct http *http, struct http_target *target, bool *embeds_json_out)
{
    const struct http_parameter *data = http_parameter_find(target, "data");
    bool is_json = data != NULL && bytes_are(data->value, "json");
    if (data != NULL && !is_json && !bytes_are(data->value, "text")) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "data: must be text or json");
    }
    *embeds_json_out = is_json;
    return 0;
}

// A raw answer has no room for cursors or JSON.
static int read_raw(struct reading *reading)
{
    static const char *const excluded[] = {"backwards", "cursors", "data"};
    bool is_raw = false;
    int err = http_flag_read(reading->http, reading->target, "raw", &is_raw);
    if (err != 0 || !is_raw) {
        return err;
    }
    for (size_t i = 0; i < sizeof excluded / sizeof *excluded; i++) {
        if (http_parameter_find(reading->target, excluded[i]) != NULL) {
            return http_answer_problem(reading->http, &HTTP_BAD_PARAMETER,
                                       "raw: it cannot be combined with %s", excluded[i]);
        }
    }
    reading->options.format = HTTP_RAW;
    reading->http->is_event_source = false; // or a failure would be a 200 with a line `retry:`
    return 0;
}

// Returns the namespace if the request reads all of a blob, or else empty bytes.
static struct bytes whole_blob(const struct reading *reading)
{
    const struct request_subscribe *subscribe = reading->subscribe;
    bool is_range = subscribe->start != START_BEGINNING || subscribe->number_min > 0 ||
                    reading->options.limit > 0 || reading->options.ends_at_final ||
                    has_end_bound(subscribe);
    bool is_filtered =
        subscribe->is_latest || subscribe->attributes_count > 0 || subscribe->timestamp_min_ms > 0;
    if (is_range || is_filtered || subscribe->entries_count != 1) {
        return (struct bytes){0};
    }
    struct bytes name = subscribe->entries[0].text;
    return blob_is_name(name) ? name : (struct bytes){0};
}

static int choose_format(struct reading *reading, const struct http_head *head)
{
    struct http_stream_options *options = &reading->options;
    if (options->format == HTTP_RAW) {
        options->blob = whole_blob(reading);
        if (options->blob.length >
            0) { // the hash shows a loss, and a later copy may make up for it
            options->continues_on_gone = true;
            session_set_features(reading->http->session, FEATURE_NUMBERS | FEATURE_GONE);
        }
        return 0;
    }
    bool wants_json =
        http_accepts(head, "application/json") && !http_accepts(head, "application/x-ndjson");
    if (!reading->http->is_event_source && wants_json && options->is_followed &&
        !http_accepts(head, "*/*")) {
        return refuse_read(reading,
                           "follow: a JSON document has an end; accept application/x-ndjson or "
                           "text/event-stream");
    }
    options->format = reading->http->is_event_source        ? HTTP_SSE
                      : wants_json && !options->is_followed ? HTTP_JSON
                                                            : HTTP_NDJSON;
    return 0;
}

static void choose_dots(struct reading *reading)
{
    struct request_subscribe *subscribe = reading->subscribe;
    reading->options.dots = start_dots(reading);
    reading->options.depends_on_dots =
        filter_entries_depend_on_dots(subscribe->entries, subscribe->entries_count);
    filter_entries_set_dots(subscribe->entries, subscribe->entries_count, reading->options.dots);
}

static int read_request(struct reading *reading, struct http_request *asked)
{
    struct http *http = reading->http;
    struct http_target *target = reading->target;
    struct http_stream_options *options = &reading->options;
    struct request_subscribe *subscribe = reading->subscribe;
    int err = http_flag_read(http, target, "cursors", &options->has_cursors);
    if (err == 0 && asked->rest.data != NULL) {
        err = read_path(reading, asked->rest);
    }
    err = err != 0 ? err : read_selection(reading);
    err = err != 0 ? err : read_parent(reading);
    err = err != 0 ? err : http_number_read(http, target, "limit", 1, INT64_MAX, &options->limit);
    err = err != 0 ? err : http_flag_read(http, target, "follow", &options->is_followed);
    err = err != 0 ? err : http_after_read(http, target, &reading->after, &subscribe->after);
    (void)http_url_token_take(target); // the gate has looked at it
    subscribe->end = options->is_followed ? END_NEVER : END_NOW;
    err = err != 0 ? err : read_on_restore(reading);
    err = err != 0 ? err : read_start(reading);
    err = err != 0 ? err : read_end(reading);
    err = err != 0 ? err : read_latest(reading);
    err = err != 0 ? err : read_last_event_id(reading, find_last_event_id(target, &asked->head));
    err = err != 0 ? err : read_until_final(reading);
    err = err != 0 ? err : http_parameters_end(http, target);
    return err != 0 ? err : choose_format(reading, &asked->head);
}

// Reads from-number and backwards. Reading backwards has no cursors and no filters.
static int read_numbers(struct reading *reading, const struct http_head *head)
{
    static const char *const forwards_only[] = {
        "follow", "cursors", "from",   "since",  "last",  "attr",    "not-before",
        "order",  "parent",  "latest", "before", "until", "attr-any"};
    struct http *http = reading->http;
    int err = http_flag_read(http, reading->target, "backwards", &reading->is_backwards);
    if (err != 0) {
        return err;
    }
    for (size_t i = 0; reading->is_backwards && i < sizeof forwards_only / sizeof *forwards_only;
         i++) {
        if (http_parameter_find(reading->target, forwards_only[i]) != NULL) {
            return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                       "backwards: it cannot be combined with %s",
                                       forwards_only[i]);
        }
    }
    if (reading->is_backwards &&
        (http->is_event_source || find_last_event_id(reading->target, head).length > 0)) {
        return refuse_read(reading, "backwards: server-sent events only go forwards; accept "
                                    "application/x-ndjson or application/json");
    }
    return http_number_read(http, reading->target, "from-number", 1, SEQUENCE_MAX,
                            &reading->subscribe->number_min);
}

static int ask_backwards(const struct reading *reading, struct instant now)
{
    const struct request_subscribe *subscribe = reading->subscribe;
    struct filter *filter;
    struct reason reason;
    struct bytes name;
    int err = filter_new(subscribe->entries, subscribe->entries_count, &filter, &reason);
    if (err != 0) {
        return err == ERR_MEMORY ? err : refuse_read(reading, reason.text);
    }
    if (filter_only_name(filter, &name)) {
        err = http_stream_ask_backwards(reading->http, name, subscribe->number_min,
                                        &subscribe->after, now);
    } else {
        err = refuse_read(reading, "backwards: numbers count within a namespace, so name exactly "
                                   "one, as in /events/accounts/7");
    }
    filter_unref(filter);
    return err;
}

int http_read(struct http *http, struct http_request *asked)
{
    struct request request = {.kind = REQUEST_SUBSCRIBE, .id = http->request_id};
    struct reading reading = {
        .http = http,
        .target = &asked->target,
        .options.heartbeat_ms = HTTP_HEARTBEAT_MS,
        .subscribe = &request.subscribe,
    };
    int err = read_numbers(&reading, &asked->head);
    if (err == 0) {
        err = read_raw(&reading);
    }
    if (err == 0) {
        err = read_on_gone(&reading);
    }
    if (err == 0) {
        err = http_read_data_form(http, &asked->target, &reading.options.embeds_json);
    }
    if (err == 0) {
        err = http_duration_read(http, &asked->target, "heartbeat", HEARTBEAT_MS_MIN,
                                 HTTP_HEARTBEAT_MS, &reading.options.heartbeat_ms);
    }
    uint64_t safe_events = 0;
    if (err == 0) {
        err = http_number_read(http, &asked->target, "safe-points", 1, INT32_MAX, &safe_events);
        request.subscribe.safe_point_events = (uint32_t)safe_events;
    }
    if (err == 0) {
        err = read_request(&reading, asked);
    }
    if (err == 0 && safe_events > 0 &&
        (reading.options.format != HTTP_NDJSON || reading.is_backwards)) {
        err = refuse_read(&reading, "safe-points: read forwards, and accept application/x-ndjson");
    }
    if (err == 0 && reading.is_over) {
        http_answer(http, 204, NULL, (struct bytes){0});
    } else if (err == 0) {
        choose_dots(&reading);
        request.subscribe.limit = reading.options.limit;
        request.subscribe.heartbeat_ms = (uint32_t)reading.options.heartbeat_ms;
        err = http_stream_new(http, &reading.options);
        if (err == 0 && reading.checks_beginning) {
            err = http_stream_check_beginning(http, &request);
        }
        if (err == 0 && reading.options.blob.length > 0) {
            err = http_stream_ask_blob(http, &request);
        } else if (err == 0) {
            err = reading.is_backwards ? ask_backwards(&reading, asked->now)
                                       : session_submit(http->session, &request, asked->now);
        }
    }
    buffer_deinit(&reading.name);
    buffer_deinit(&reading.start);
    buffer_deinit(&reading.accounted);
    buffer_deinit(&reading.end);
    buffer_deinit(&reading.after);
    return err;
}
