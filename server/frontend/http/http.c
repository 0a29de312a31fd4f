#include "server/frontend/http/http.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/list.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/cluster_header.h"
#include "server/frontend/http/last_id_header.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/next_request.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/produce_options.h"
#include "server/frontend/http/sender_check.h"
#include "server/frontend/http/settings.h"
#include "server/session/access/token_limit.h"
#include "server/session/readiness.h"
#include "server/turn.h"

enum {
    HEAD_DEADLINE_MS = 10000,
    BODY_DEADLINE_MS = 30000, // each BODY_BYTES_PER_SECOND adds a second
    BODY_BYTES_PER_SECOND = 8 * 1024,
    BODY_PAUSE_MS = 120000,
    IDLE_DEADLINE_MS = 120000,      // longer than a proxy keeps its connections, which is 60 s
    LOST_TOKEN_DEADLINE_MS = 10000, // for a request with a new token
};

static struct http *http_of(const struct frontend *frontend)
{
    assert(frontend->ops == &FRONTEND_HTTP);
    return container_of(frontend, struct http, frontend);
}

// --- Connections -------------------------------------------------------------------------------

static int http_open(const struct frontend_config *config, struct frontend **frontend_out)
{
    static const struct http_settings defaults;
    struct http *http = calloc(1, sizeof *http);
    if (http == NULL) {
        return ERR_MEMORY;
    }
    http->frontend.ops = &FRONTEND_HTTP;
    http->config = *config;
    http->settings = config->settings != NULL ? config->settings : &defaults;
    (void)token_place_move(&http->frontend.place, config->service, NULL, 0);
    *frontend_out = &http->frontend;
    return 0;
}

// A node that stops waits for a request from its first byte until its answer begins.
static void count_request(struct http *http, bool is_under_way)
{
    if (http->is_counted != is_under_way) {
        http->is_counted = is_under_way;
        readiness_count_request(http->config.service, is_under_way ? 1 : -1);
    }
}

static void http_close(struct frontend *frontend)
{
    struct http *http = http_of(frontend);
    count_request(http, false);
    http_end_route(http);
    http_close_session(http);
    token_place_leave(&frontend->place);
    buffer_deinit(&http->token);
    buffer_deinit(&http->headers);
    buffer_deinit(&http->out);
    free(http);
}

// --- Out ---------------------------------------------------------------------------------------

// Whether something was made of what was taken, or of the next item.
static bool make_some(struct http *http)
{
    const struct http_route *route = http->route;
    struct session_item item;
    if (route == NULL || http->failure != 0) {
        return false;
    }
    if (route->make_more != NULL && route->make_more(http)) {
        return true;
    }
    if (http->session == NULL || !session_take(http->session, &item)) {
        return false;
    }
    session_count_sent(http->session, &item);
    route->take(http, &item);
    return true;
}

static size_t http_peek(struct frontend *frontend, struct iovec *out, size_t max)
{
    struct http *http = http_of(frontend);
    if (http->out_sent == http->out.length) {
        buffer_clear(&http->out);
        http->out_sent = 0;
        bool awaits_body = http->is_receiving && http->receiver.has_head;
        if (awaits_body && readiness_is_shutting_down(http->config.service)) {
            http_answer_error(http, WIRE_SHUTTING_DOWN, bytes_of_text(TEXT_NODE_STOPPING));
        }
        http_submit_postponed(http);
        while (http->out.length < HTTP_OUT_BYTES && make_some(http)) {
        }
        if (http->failure != 0 && !http->is_over) {
            http_finish(http); // there is no more, and no end either
        }
        if (http->route == NULL && http->session != NULL) {
            session_release_taken(http->session); // the next request may be minutes away
        }
    }
    if (http->has_begun) {
        count_request(http, false);
    }
    if (http->out.length == http->out_sent || max == 0) {
        buffer_deinit(&http->out); // an idle connection holds none
        http->out_sent = 0;
        return 0;
    }
    *out = (struct iovec){.iov_base = http->out.data + http->out_sent,
                          .iov_len = http->out.length - http->out_sent};
    return 1;
}

static void http_sent(struct frontend *frontend, size_t length)
{
    struct http *http = http_of(frontend);
    http->out_sent += length;
    assert(http->out_sent <= http->out.length);
}

static bool is_all_sent(const struct http *http)
{
    return http->out_sent == http->out.length;
}

static bool http_is_idle(const struct frontend *frontend)
{
    const struct http *http = http_of(frontend);
    return is_all_sent(http) && http->route == NULL && !http->is_waiting;
}

// --- In ----------------------------------------------------------------------------------------

// Headers of which a proxy could take one and we the other.
static const char *const single[] = {
    "Host", "Origin", "Authorization", "Last-Event-ID", "Transfer-Encoding", HTTP_IF_CLUSTER};

// Answers what is wrong with the head; positive then.
static int read_head(struct http *http, struct bytes message, bool is_new,
                     struct http_request *request)
{
    struct reason reason;
    struct http_head *head = &request->head;
    int err = http_message_read(message, head, &request->body, &request->joined);
    http->is_head = head->verb == HTTP_VERB_HEAD;
    http->is_1_0 = head->is_1_0;
    if (is_new) {
        http_set_cors_headers(http, head);
    }
    if (err == ERR_LIMIT) {
        return http_answer_problem(http, &HTTP_HEAD_TOO_LARGE, "more than %d headers",
                                   HTTP_HEADERS_MAX);
    }
    if (err == ERR_INVALID) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "a header has a blank in its name, or goes on in the next line");
    }
    for (size_t i = 0; i < sizeof single / sizeof *single; i++) {
        if (http_header_count(head, single[i]) > 1) {
            return http_answer_problem(http, &HTTP_BAD_REQUEST, "%s comes twice", single[i]);
        }
    }
    struct bytes coding = http_header_find(head, "Transfer-Encoding");
    if (coding.data != NULL && !http_name_is(coding, "chunked")) {
        return http_answer_problem(http, &HTTP_NOT_IMPLEMENTED,
                                   "Transfer-Encoding can only be chunked");
    }
    http->is_event_source = (head->verb == HTTP_VERB_GET || head->verb == HTTP_VERB_HEAD) &&
                            http_accepts(head, "text/event-stream");
    err = err != 0 ? err : http_target_read(head->target, &request->target, &reason);
    return err == ERR_INVALID || err == ERR_LIMIT
               ? http_answer_problem(http, &HTTP_BAD_REQUEST, "%s", reason.text)
               : err;
}

// An event that is too long is refused before it is sent. How long lines may be depends on how many
// events they are.
static int judge_length(struct http *http, struct http_request *request)
{
    const struct http_head *head = &request->head;
    struct reply node;
    service_describe(http->config.service, &node);
    uint64_t max = node.hello.data_bytes_max;
    if (head->length <= max || produce_options_allow_long_body(request)) {
        return 0;
    }
    return http_answer_problem(http, &HTTP_TOO_LARGE,
                               "the body has %llu bytes, the maximum is %llu",
                               (unsigned long long)head->length, (unsigned long long)max);
}

static bool is_scrape(const struct http *http, const struct http_request *request)
{
    const struct http_head *head = &request->head;
    struct bytes path = request->target.raw_path;
    return (bytes_are(path, "/metrics") || bytes_are(path, "/clients")) && head->length == 0 &&
           !head->is_chunked && session_may_monitor(http->session);
}

// A borrowed place is for one request, so a token's idle connections stay within its limit.
static bool may_keep_alive(const struct http *http, const struct http_head *head)
{
    return head->keeps_alive && http->frontend.place.admission != TOKEN_BORROWS;
}

// Refuses a request that has passed the gate, if the node or its token has no place for it.
static int claim_http_places(struct http *http, const struct http_request *request)
{
    const struct frontend_config *config = &http->config;
    struct reason why;
    if (config->no_place != NULL && !http_is_probe(request) &&
        !(is_scrape(http, request) &&
          config->take_reserved_place(config->owner, RESERVED_FOR_SCRAPE))) {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(config->no_place));
        return HTTP_ANSWERED;
    }
    if (!session_take_place(http->session, &http->frontend.place, &why)) {
        http->keeps_alive = false;
        http_answer_error(http, WIRE_BUSY, bytes_of_text(why.text));
        return HTTP_ANSWERED;
    }
    token_place_set_idle(&http->frontend.place, false);
    http->keeps_alive &= may_keep_alive(http, &request->head);
    return 0;
}

// Judges the request by its head; `is_all`: its body is here, too. Answered unless it may go on.
static int admit_head(struct http *http, struct http_request *request, bool is_all)
{
    struct http_head *head = &request->head;
    head->keeps_alive &= http->config.no_place == NULL;
    // What comes behind a refused request whose body is under way could be taken for the next one.
    http->keeps_alive = is_all && head->keeps_alive;
    service_adopt_access(http->config.service);
    int err = http_gate(http, request);
    if (err == 0) {
        err = claim_http_places(http, request);
    } else if (http->session != NULL && session_denial(http->session) != NULL) {
        (void)token_place_move(&http->frontend.place, http->config.service, NULL, 0);
    }
    if (err != 0 || is_all) {
        return err;
    }
    err = judge_length(http, request);
    bool is_awaited = http_name_is(http_header_find(head, "Expect"), "100-continue");
    return err != 0 || !is_awaited
               ? err
               : buffer_append(&http->out, bytes_of_text("HTTP/1.1 100 Continue\r\n\r\n"));
}

static int ask_route(struct http *http, struct http_request *request);

// A linearizable read keeps a copy of its head while it waits for the barrier. Then it is parsed
// again, and goes to its own route.
static int ask_barrier(struct http *http, struct http_request *request)
{
    const struct request barrier = {.kind = REQUEST_BARRIER, .id = http->request_id};
    if (request->message.length > HTTP_HEAD_BYTES_MAX) {
        return http_answer_problem(
            http, &HTTP_TOO_LARGE,
            "a linearizable read has at most %d bytes: send it without a body",
            HTTP_HEAD_BYTES_MAX);
    }
    int err = buffer_append(&http->deferred_head, request->message);
    if (err != 0) {
        return err;
    }
    return session_submit(http->session, &barrier, request->now);
}

static void take_barrier(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        // A node that was started with --read-only refuses barriers: another node can answer.
        enum wire_error code = reply->error.code;
        http_answer_error(http, code == WIRE_REFUSED ? WIRE_NOT_MEMBER : code, reply->error.text);
        return;
    }
    struct buffer head = http->deferred_head;
    http->deferred_head = (struct buffer){0};
    http->route = NULL;
    struct http_request request = {.now = service_now(http->config.service),
                                   .has_passed_barrier = true};
    int err = read_head(http, buffer_bytes(&head), false, &request);
    if (err == 0) {
        err = ask_route(http, &request);
    }
    if (err != 0 && err != HTTP_ANSWERED) {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
    }
    http_target_deinit(&request.target);
    buffer_deinit(&request.joined);
    buffer_deinit(&head);
}

static int ask_route(struct http *http, struct http_request *request)
{
    static const struct http_route barrier = {.ask = ask_barrier, .take = take_barrier};
    struct bytes path = request->target.raw_path;
    char verbs[HTTP_VERBS_SIZE];
    http->keeps_alive = may_keep_alive(http, &request->head);
    http->route = http_route_find(request->head.verb, path, &request->rest);
    if (http->route == NULL && !http_route_verbs(path, verbs)) {
        return http_answer_problem(
            http, &HTTP_NOT_FOUND,
            "there is nothing at this path: events are at /events/NAMESPACE, the state of "
            "the node is at /status");
    }
    if (http->route == NULL) {
        http_add_header(http, "Allow", bytes_of_text(verbs));
        return http_answer_problem(http, &HTTP_WRONG_METHOD, "this path takes only %s", verbs);
    }
    if (request->head.verb == HTTP_VERB_POST) {
        (void)http_url_token_take(&request->target); // the gate has checked it
    }
    int err = http_sender_head_answer(http, request);
    if (err != 0) {
        http_end_route(http);
        return err;
    }
    if (http->route->reads_events && !request->has_passed_barrier &&
        (err = http_last_id_await(http, request)) != 0) {
        http_end_route(http);
        return err;
    }
    bool is_linearizable = false;
    if (http->route->reads_events &&
        http_flag_read(http, &request->target, "linearizable", &is_linearizable) != 0) {
        return HTTP_ANSWERED;
    }
    if (is_linearizable && !request->has_passed_barrier) {
        http->route = &barrier;
    }
    http->request_id++;
    err = http->route->ask(http, request);
    if (err != 0) {
        http_end_route(http);
    }
    return err;
}

// What has come of a request can be judged, or answered. 0, SESSION_SATURATED, HTTP_ANSWERED, or
// the connection ends.
static int take_message(struct http *http, struct bytes message, bool is_new, bool is_all,
                        struct instant now)
{
    struct http_request request = {.message = message, .now = now};
    int err = read_head(http, message, is_new, &request);
    if (err == 0 && is_new) {
        err = admit_head(http, &request, is_all);
    }
    if (err == 0 && is_all) {
        err = ask_route(http, &request);
    }
    http_target_deinit(&request.target);
    buffer_deinit(&request.joined);
    return err;
}

// Sets the CORS headers for a request that is refused before its head was read. The headers before
// the fault may include Origin.
static void set_early_cors_headers(struct http *http, struct bytes message)
{
    struct http_head head;
    struct bytes body;
    struct buffer joined = {0};
    message.length = message.length < HTTP_HEAD_BYTES_MAX ? message.length : HTTP_HEAD_BYTES_MAX;
    (void)!http_message_read(message, &head, &body, &joined);
    http_set_cors_headers(http, &head);
    buffer_deinit(&joined);
}

// By then the request must be here. The more of it has come, the more time it has.
static struct instant request_deadline(const struct http *http)
{
    int64_t seconds = (int64_t)(http->receiver.scanned / BODY_BYTES_PER_SECOND);
    return instant_add(http->since,
                       duration_ms(http->receiver.has_head ? BODY_DEADLINE_MS + 1000 * seconds
                                                           : HEAD_DEADLINE_MS));
}

// One that came quickly and stalls would have hours.
static void limit_pause(struct http *http, struct instant now)
{
    struct instant latest = instant_add(now, duration_ms(BODY_PAUSE_MS));
    int64_t too_long = request_deadline(http).ns - latest.ns;
    http->since.ns -= too_long > 0 ? too_long : 0;
}

static bool begins_with_path(struct bytes message, const char *start)
{
    size_t length = strlen(start);
    return message.length > length && memcmp(message.data, start, length) == 0 &&
           memchr("/? ", message.data[length], 3) != NULL;
}

// A request may be refused before its head is parsed or its route is found.
static bool begins_produce(struct bytes message)
{
    return begins_with_path(message, "POST /events") ||
           begins_with_path(message, "POST /transactions");
}

static void begin_request(struct http *http, struct instant now)
{
    count_request(http, !readiness_is_stopping(http->config.service));
    http->is_receiving = true;
    http->since = now;
    http->has_begun = false;
    http->keeps_alive = false;
    http->is_head = false;
    http->is_waiting = false;
    http->awaits_new_token = false;
}

static int http_feed(struct frontend *frontend, struct bytes bytes, struct instant now,
                     size_t *taken_out, size_t *wanted_out)
{
    struct http *http = http_of(frontend);
    struct reason reason;
    if (http->is_over || http->is_endless) {
        *taken_out = bytes.length; // it means nothing any more
        http->unread -= bytes.length < http->unread ? bytes.length : http->unread;
        http->since = http->receiver.is_chunked ? http->since : now; // it may have no end
        return 0;
    }
    if (http->route != NULL || (!http->is_receiving && !is_all_sent(http))) {
        return 0; // one request after the other
    }
    if (!http->is_receiving) {
        begin_request(http, now);
    }
    http->is_unsubmitted_produce = begins_produce(bytes);
    bool had_head = http->receiver.has_head;
    int outcome = http_receive(&http->receiver, bytes, wanted_out, &reason);
    bool is_all = outcome == HTTP_ALL_HERE;
    bool is_new = !had_head && (is_all || http->receiver.has_head);
    limit_pause(http, now);
    http->unread = outcome < 0 || is_all       ? 0
                   : http->receiver.is_chunked ? UINT64_MAX
                                               : *wanted_out - bytes.length;
    bool is_too_long = outcome == 0 && *wanted_out > FRAME_BYTES_MAX;
    if (!had_head && (outcome < 0 || is_too_long)) {
        set_early_cors_headers(http, bytes);
    }
    if (outcome < 0) {
        http_answer_problem(http, outcome == ERR_LIMIT ? &HTTP_HEAD_TOO_LARGE : &HTTP_BAD_REQUEST,
                            "%s", reason.text);
    } else if (is_too_long) {
        http_answer_problem(http, &HTTP_TOO_LARGE, "the request is longer than %llu bytes",
                            (unsigned long long)FRAME_BYTES_MAX);
    } else if (is_new || is_all) {
        struct bytes message = bytes_of(bytes.data, is_all ? *wanted_out : bytes.length);
        outcome = take_message(http, message, is_new, is_all, now);
    }
    if (outcome == SESSION_SATURATED) {
        http->receiver = (struct http_receiver){0}; // it comes again, from its beginning
        http->is_receiving = false;
        http->is_waiting = true;
        *wanted_out = 0;
        return 0;
    }
    if (is_all || http->is_over) {
        http->is_receiving = false;
        *taken_out = http->is_over ? bytes.length : *wanted_out;
        *wanted_out = 0;
    }
    return outcome < 0 && !http->is_over ? outcome : 0;
}

static void http_input_ended(struct frontend *frontend)
{
    struct http *http = http_of(frontend);
    if (http->session != NULL) {
        session_hurry_takes(http->session);
    }
}

static bool http_waits_for_cluster(const struct frontend *frontend)
{
    const struct http *http = http_of(frontend);
    return http->session != NULL && session_waits_for_cluster(http->session);
}

// Ends an idle connection. A request that is on its way reads this as its answer.
static void refuse_unasked(struct http *http, enum wire_error code, const char *why,
                           struct instant now)
{
    begin_request(http, now);
    http->is_event_source = false;
    http_answer_error(http, code, bytes_of_text(why));
}

// The rest of the body is read and dropped, as after any other early answer. A node that shuts down
// also refuses a request of which nothing has arrived yet.
static int http_refuse(struct frontend *frontend, struct bytes begun, const char *why,
                       struct instant now)
{
    struct http *http = http_of(frontend);
    if (readiness_is_shutting_down(http->config.service) && http_is_idle(frontend)) {
        if (!http->is_over) {
            refuse_unasked(http, WIRE_SHUTTING_DOWN, why, now);
        }
        return 0;
    }
    if (!http->is_receiving && !http->is_waiting) {
        return ERR_BUSY; // the client does not read its answers
    }
    http->is_waiting = false;
    http->keeps_alive = false;
    http_answer_error(http, WIRE_BUSY, bytes_of_text(why));
    return 0;
}

// --- Time --------------------------------------------------------------------------------------

static bool is_between_requests(const struct http *http)
{
    return !http->is_over && !http->is_receiving && http_is_idle(&http->frontend);
}

static bool is_beyond_token_limit(const struct http *http)
{
    bool is_tail = http->is_endless && http->route != NULL;
    return http->session != NULL && (is_tail || is_between_requests(http)) &&
           token_limit_wants_place(http->session);
}

// Returns why an idle connection may not stay with the token of its last request, or NULL.
static const char *idle_refusal(const struct http *http)
{
    const struct denial *denial = http->session != NULL ? session_denial(http->session) : NULL;
    if (denial == NULL || !http->has_credential || !is_between_requests(http)) {
        return NULL;
    }
    if (denial == &TOKEN_LIMIT_EXCEEDED) {
        return denial->text;
    }
    // This is not a 401, because the next request may have another token.
    return denial->code == WIRE_DENIED ? "this connection ends, because the token of its last "
                                         "request is no longer valid: use a new connection"
                                       : NULL;
}

static struct instant usual_deadline(const struct http *http)
{
    if (http->is_over && is_all_sent(http)) {
        // A client that still sends its body may read the answer only behind it, and a reset would
        // take that away.
        return http->unread > 0 ? instant_add(http->since, duration_ms(BODY_DEADLINE_MS))
                                : (struct instant){0};
    }
    if (http->is_receiving) {
        return request_deadline(http);
    }
    if (http->route != NULL && http->route->expire != NULL) {
        return http->route_deadline;
    }
    return http_is_idle(&http->frontend) ? instant_add(http->since, duration_ms(IDLE_DEADLINE_MS))
                                         : INSTANT_NEVER;
}

static struct instant http_deadline(const struct frontend *frontend)
{
    const struct http *http = http_of(frontend);
    if (http->awaits_new_token && idle_refusal(http) != NULL) {
        return instant_add(http->since, duration_ms(LOST_TOKEN_DEADLINE_MS));
    }
    bool must_end = is_beyond_token_limit(http) || idle_refusal(http) != NULL;
    return must_end ? (struct instant){0} : usual_deadline(http);
}

static int http_tick(struct frontend *frontend, struct instant now)
{
    struct http *http = http_of(frontend);
    if (is_beyond_token_limit(http)) {
        (void)session_yield_place(http->session);
        return 0; // the deadline says what follows
    }
    const char *refusal = idle_refusal(http);
    if (refusal != NULL && refusal != TOKEN_LIMIT_EXCEEDED.text && !http->awaits_new_token) {
        // A client that rotates its token is about to use this connection again.
        http->awaits_new_token = true;
        http->since = now;
    }
    if (!instant_reached(http_deadline(frontend), now)) {
        return 0;
    }
    if (refusal != NULL) {
        refuse_unasked(http, WIRE_BUSY, refusal, now);
        return 0;
    }
    if (http->is_receiving) {
        http->unread = 0;
        http_answer_problem(http, &HTTP_SLOW, "the request did not come in time");
        return 0;
    }
    if (http->route != NULL && http->route->expire != NULL) {
        http->route->expire(http);
        return 0;
    }
    http->frontend.why = "done";
    return ERR_CLOSED;
}

const struct frontend_ops FRONTEND_HTTP = {
    .name = "http",
    .protocol = PROTOCOL_HTTP,
    .open = http_open,
    .feed = http_feed,
    .sees_progress = true, // a large body has more time, the longer it is
    .refuse = http_refuse,
    .input_ended = http_input_ended,
    .waits_for_cluster = http_waits_for_cluster,
    .peek = http_peek,
    .sent = http_sent,
    .is_idle = http_is_idle,
    .deadline = http_deadline,
    .tick = http_tick,
    .close = http_close,
};
