// POST: all events of a body are one produce. The service copies the events, so only the request's
// conditions and some notes for the answer are kept here. Timers are a transaction of one part.

#include <inttypes.h>

#include "proto/model/events/namespace.h"
#include "proto/text/calendar.h"
#include "proto/text/transaction_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/body.h"
#include "server/frontend/http/conditions.h"
#include "server/frontend/http/cursor.h"
#include "server/frontend/http/last_id_header.h"
#include "server/frontend/http/notes.h"
#include "server/frontend/http/reply_wait.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/sender_check.h"
#include "server/frontend/http/traceparent.h"
#include "server/session/reply_guard.h"

// --- The request -------------------------------------------------------------------------------

static unsigned notes_of(const struct produce_options *options, const struct http_body *body)
{
    bool has_count = options->has_split || options->format != BODY_EVENT;
    bool is_repeatable = options->is_local || options->tag.attempt.first != 0;
    return (has_count ? NOTE_COUNT : 0u) | (is_repeatable ? NOTE_REPEATABLE : 0u) |
           (produce_options_set_timers(options) ? NOTE_TIMER : 0u) |
           (body->resembles == BODY_LINES ? NOTE_LINES : 0u) |
           (body->resembles == BODY_ARRAY ? NOTE_ARRAY : 0u) |
           (body->resembles == BODY_CLOUD_EVENTS ? NOTE_CLOUD : 0u) |
           http_notes_of_name(buffer_bytes(&options->name));
}

static struct request request_of(const struct http *http, const struct produce_options *options,
                                 const struct http_body *body)
{
    const struct http_conditions *conditions = http->kept;
    if (!options->is_local && (conditions != NULL || produce_options_set_timers(options))) {
        return (struct request){
            .kind = REQUEST_NUMBERED,
            .id = http->request_id,
            .numbered = {.after = options->after,
                         .last_id = options->last_id,
                         .events_count = body->count,
                         .events = buffer_bytes(&body->events),
                         .conditions = conditions != NULL ? conditions->asked
                                                          : (struct produce_conditions){0}},
        };
    }
    return (struct request){
        .kind = REQUEST_PRODUCE,
        .id = http->request_id,
        .produce = {.after = options->after,
                    .last_id = options->last_id,
                    .events_count = body->count,
                    .events = buffer_bytes(&body->events),
                    .tag = options->tag,
                    .local_key = options->is_local ? conditions->asked.producer : (struct bytes){0},
                    .replicas = (uint32_t)options->replicas,
                    .replicas_timeout_ms = options->after.timeout_ms},
    };
}

// A shipper would send a refused empty batch again and again. But success would be untrue for a
// request that expects a version or takes a producer's sequence, so the service refuses those.
static bool may_be_empty(const struct produce_options *options,
                         const struct http_conditions *conditions)
{
    return options->has_split &&
           (conditions == NULL || (conditions->asked.expect == EXPECT_NO_NUMBER &&
                                   conditions->asked.producer_kind == PRODUCER_KEY));
}

// Moves the request's expectation into a part, which is encoded into `steps`.
static int add_timer_part(struct http *http, const struct produce_options *options,
                          struct request_numbered *request, struct buffer *steps)
{
    struct produce_conditions *conditions = &request->conditions;
    if (conditions->producer_kind == PRODUCER_NAMED) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "nothing was stored: a timer takes an Idempotency-Key, and not "
                                   "the headers of a producer");
    }
    struct bytes rest = request->events;
    struct event first;
    struct reason reason;
    const struct step part = {
        .kind = PART_TIMER,
        .name = event_next(&rest, &first) == 0 ? first.name : buffer_bytes(&options->name),
        .expect = conditions->expect,
        .count = request->events_count,
        .number = options->delay_ms,
        .time_ms = options->due_ms,
    };
    if (namespace_validate(part.name, &reason) != 0) {
        http_answer_error(http, WIRE_INVALID_NAMESPACE, bytes_of_text(reason.text));
        return HTTP_ANSWERED;
    }
    conditions->expect = EXPECT_ANY;
    conditions->version = 0;
    int err = step_append(steps, &part);
    request->steps = buffer_bytes(steps);
    return err;
}

static int check_own_reply(struct http *http, const struct produce_options *options,
                           const struct http_body *body)
{
    const struct http_conditions *conditions = http->kept;
    bool are_numbered = conditions != NULL && conditions->asked.expect != EXPECT_NO_NUMBER;
    struct reason reason;
    if (reply_guard_check(http->session, options->subscription, buffer_bytes(&body->events),
                          are_numbered, &reason) != 0) {
        http_answer_error(http, WIRE_INVALID_ARGUMENT, bytes_of_text(reason.text));
        return HTTP_ANSWERED;
    }
    return 0;
}

static int submit_body(struct http *http, const struct produce_options *options,
                       const struct http_body *body, struct instant now)
{
    struct http_conditions *conditions = http->kept;
    if (body->count == 0 && may_be_empty(options, conditions)) {
        http_answer(http, 200, "application/json", bytes_of_text("{\"id\":null,\"count\":0}\n"));
        return HTTP_ANSWERED;
    }
    if (options->subscription.length > 0 && check_own_reply(http, options, body) != 0) {
        return HTTP_ANSWERED;
    }
    struct event first;
    struct bytes rest = buffer_bytes(&body->events);
    if (conditions != NULL && event_next(&rest, &first) == 0 &&
        buffer_append(&conditions->name, first.name) != 0) {
        return ERR_MEMORY;
    }
    http->note = notes_of(options, body);
    struct request request = request_of(http, options, body);
    struct buffer steps = {0};
    int err =
        http->note & NOTE_TIMER ? add_timer_part(http, options, &request.numbered, &steps) : 0;
    if (err == 0) {
        err = session_submit(http->session, &request, now);
        http->is_unsubmitted_produce = err != 0;
    }
    buffer_deinit(&steps);
    return err;
}

// The service checks the rights for each event. This check comes earlier, because unpacking takes
// time, and because an empty batch never reaches the service.
static int check_right(struct http *http, const struct produce_options *options)
{
    bool lines_have_names = options->format == BODY_EVENT_LINES;
    struct bytes name = lines_have_names ? bytes_of(NULL, 0) : buffer_bytes(&options->name);
    if ((!options->has_split && !options->is_gzip) || http_may_produce(http, name)) {
        return 0;
    }
    http_answer_error(http, WIRE_DENIED,
                      bytes_of_text("this token has no right to produce to this namespace; nothing "
                                    "was stored. Ask an administrator for it"));
    return HTTP_ANSWERED;
}

static int check_local_key(struct http *http, const struct produce_options *options)
{
    const struct http_conditions *conditions = http->kept;
    if (conditions == NULL || conditions->asked.producer_kind != PRODUCER_KEY ||
        conditions->asked.producer.length == 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "local: it needs a key, in the header Idempotency-Key or in the "
                                   "header that key-header names");
    }
    if (conditions->asked.expect != EXPECT_NO_NUMBER || produce_options_set_timers(options)) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "local: expect, delay and at need a majority, so leave it out");
    }
    return 0;
}

static int produce_body(struct http *http, const struct produce_options *options,
                        const struct http_request *asked)
{
    if (options->is_local && check_local_key(http, options) != 0) {
        return HTTP_ANSWERED;
    }
    if (http->kept != NULL && options->replicas > 0 && !options->is_local) {
        http_conditions_answer_error(
            http, http->kept, WIRE_INVALID_ARGUMENT,
            bytes_of_text("nothing was stored: omit replicas, because a majority of the voters "
                          "stores a request with an expected version, a key or a producer"));
        return HTTP_ANSWERED;
    }
    if (check_right(http, options) != 0) {
        return HTTP_ANSWERED;
    }
    const struct request empty = request_of(http, options, &(struct http_body){0});
    if (http_body_check_room(http, options, asked->body, &empty) == SESSION_SATURATED) {
        return SESSION_SATURATED;
    }
    struct http_body body = {0};
    int err = http_body_read(&body, http, options, asked);
    if (err == 0) {
        http_traceparent_add(http, &asked->head, &body.events, 0);
        err = submit_body(http, options, &body, asked->now);
    }
    if (err == SESSION_SATURATED) {
        http->waiting_events_length = body.events.length;
    }
    buffer_deinit(&body.events);
    return err;
}

int http_produce(struct http *http, struct http_request *asked)
{
    struct http_conditions *conditions = NULL;
    int err = http_conditions_read(http, asked, &conditions);
    if (err != 0) {
        return err;
    }
    http->kept = conditions;
    struct produce_options options = {0};
    err = produce_options_read(&options, http, asked);
    if (err == 0) {
        err = http_reply_wait_prepare(http, &options, asked->now);
    }
    if (err == 0) {
        err = produce_body(http, &options, asked);
    }
    produce_options_deinit(&options);
    return err;
}

void http_produce_end(struct http *http)
{
    http_conditions_free(http->kept);
    http->kept = NULL;
    http_reply_wait_end(http);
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
}

// `numbered` is NULL for a plain produce. The id is unknown only for the repeat of an old sequence.
static void answer_stored(struct http *http, const struct reply_produced *produced,
                          const struct reply_numbered *numbered, struct bytes cursor)
{
    const struct produce_verdict *verdict = numbered != NULL ? &numbered->verdict : NULL;
    const bool is_repeat = verdict != NULL ? verdict->outcome == OUTCOME_REPEATED
                                           : (produced->remarks & REMARK_REPEATED) != 0;
    const bool is_timer = verdict != NULL && (http->note & NOTE_TIMER);
    const struct step_result timer =
        is_timer ? step_result_at(numbered->results, 0) : (struct step_result){0};
    http_last_id_add(http, produced->first, produced->count);
    http_notes_warn_of_timers(http, timer.number);
    if (http->reply_wait != NULL) {
        http_reply_wait_begin(http, produced->first, is_repeat);
        return;
    }
    char event_path[] = "/event/0000000000000000000000000";
    char timer_path[] = "/timers/0000000000000000000000000";
    char *location = is_timer ? timer_path : event_path;
    char *id = location + strlen(location) - EVENT_ID_TEXT_LENGTH;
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
    // A body of one event may repeat a request that had several.
    if (has_id && ((http->note & NOTE_COUNT) || produced->count > 1)) {
        json_write_format(&to, ",\"count\":%u", produced->count);
    }
    if (verdict != NULL) {
        put_verdict(verdict, &to);
    }
    if (verdict != NULL || (http->note & NOTE_REPEATABLE)) {
        json_write(&to, is_repeat ? ",\"repeated\":true" : ",\"repeated\":false");
    }
    if (is_timer) {
        transaction_json_write_timer(&to, produced->first, timer.time_ms,
                                     timer.number & TIMER_REMARK_CANCELLED);
    }
    if (verdict == NULL) {
        json_write_format(&to, ",\"nodes\":%u", produced->nodes_durable);
    }
    http_notes_write(http->note, produced->remarks, &to);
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
    bool is_timer = http->note & NOTE_TIMER;
    if (reply->kind == REPLY_ERROR && is_timer && reply->error.code == WIRE_REFUSED) {
        http_answer_problem(http, &HTTP_REFUSED, "%.*s", (int)reply->error.text.length,
                            (const char *)reply->error.text.data);
    } else if (reply->kind == REPLY_ERROR && (is_timer || conditions == NULL)) {
        http_answer_error(http, reply->error.code, reply->error.text);
    } else if (reply->kind == REPLY_ERROR) {
        http_conditions_answer_error(http, conditions, reply->error.code, reply->error.text);
    } else if (reply->kind == REPLY_PRODUCED) {
        answer_stored(http, &reply->produced, NULL, reply->cursor);
    } else if (is_timer || http_conditions_take_verdict(http, conditions, verdict) == 0) {
        const struct reply_produced produced = {
            .first = verdict->first, .count = verdict->count, .remarks = reply->numbered.remarks};
        answer_stored(http, &produced, &reply->numbered, reply->cursor);
    }
}
