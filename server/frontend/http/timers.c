// GET /timers and /timers/ID, and DELETE /timers/ID. Rows become JSON piece by piece, because one
// timer can hold a large event.
//
// A cancel must name the timer's namespace, so DELETE looks the timer up first. If this node lacks
// it, it looks again after a barrier: another node may have set the timer a moment ago.

#include <stdio.h>
#include <stdlib.h>

#include "proto/model/numbered/step.h"
#include "proto/model/numbered/timer.h"
#include "proto/model/requests/error_text.h"
#include "proto/text/event_text.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/next_request.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

enum { PAGE_DEFAULT = 100 };

struct http_timers {
    struct event_id id; // none for a list
    bool has_passed_barrier;

    // The answer to a GET.
    struct buffer rows;
    struct bytes rest; // of the rows
    struct buffer next;
    struct event_text text;
    struct timer_row row;
    bool is_in_row;
};

void http_timers_end(struct http *http)
{
    struct http_timers *timers = http->kept;
    if (timers != NULL) {
        buffer_deinit(&timers->rows);
        buffer_deinit(&timers->next);
        free(timers);
        http->kept = NULL;
    }
}

// --- Requests ----------------------------------------------------------------------------------

static int submit_read(struct http *http, struct http_request *asked, struct request *request)
{
    struct buffer cursor = {0};
    int err = http_after_read(http, &asked->target, &cursor, &request->timers.after);
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err == 0) {
        err = session_submit(http->session, request, asked->now);
    }
    buffer_deinit(&cursor);
    return err;
}

// The continuation is a place, written as "DUE-ID".
static int read_from(struct http *http, struct bytes text, uint8_t out[TIMER_PLACE_LENGTH])
{
    struct timer_place place;
    struct bytes due;
    if (!http_take_until(&text, '-', &due) || !http_is_number(due, 0, INT64_MAX, &place.due_ms) ||
        event_id_parse(text, &place.id, NULL) != 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "from: it is the value of \"next\" in the previous page");
    }
    timer_place_encode(place, out);
    return 0;
}

int http_timers_list(struct http *http, struct http_request *asked)
{
    http->kept = calloc(1, sizeof(struct http_timers));
    if (http->kept == NULL) {
        return ERR_MEMORY;
    }
    struct request request = {.kind = REQUEST_TIMERS, .id = http->request_id};
    struct request_timers *list = &request.timers;
    const struct http_parameter *pattern = http_parameter_find(&asked->target, "namespace");
    const struct http_parameter *from = http_parameter_find(&asked->target, "from");
    uint8_t place[TIMER_PLACE_LENGTH];
    uint64_t limit = PAGE_DEFAULT;
    if (http_number_read(http, &asked->target, "limit", 1, TIMERS_PAGE_MAX, &limit) != 0 ||
        (from != NULL && read_from(http, from->value, place) != 0)) {
        return HTTP_ANSWERED;
    }
    list->which = TIMERS_LIST;
    list->rows_max = (uint32_t)limit;
    list->from = from != NULL ? bytes_of(place, sizeof place) : bytes_of(NULL, 0);
    if (pattern != NULL) {
        list->entries[list->entries_count++] = (struct filter_entry){
            .text = pattern->value, .dots = service_dots(http->config.service)};
    }
    return submit_read(http, asked, &request);
}

static struct request request_to_show(const struct http *http)
{
    const struct http_timers *timers = http->kept;
    return (struct request){
        .kind = REQUEST_TIMERS,
        .id = http->request_id,
        .timers = {.which = TIMERS_SHOW, .id = timers->id},
    };
}

int http_timer_show(struct http *http, struct http_request *asked)
{
    struct http_timers *timers = http->kept = calloc(1, sizeof *timers);
    struct reason reason;
    if (timers == NULL) {
        return ERR_MEMORY;
    }
    if (event_id_parse(asked->rest, &timers->id, &reason) != 0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST, "%s", reason.text);
    }
    struct request request = request_to_show(http);
    return submit_read(http, asked, &request);
}

int http_timer_cancel(struct http *http, struct http_request *asked)
{
    int err = http_body_refuse(http, asked);
    return err != 0 ? err : http_timer_show(http, asked);
}

// --- Listing and showing -----------------------------------------------------------------------

static struct timer_row only_row(struct bytes rows)
{
    struct timer_row row;
    int err = timer_row_next(&rows, &row);
    assert(err == 0 && rows.length == 0);
    return row;
}

void http_timers_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    struct http_timers *timers = http->kept;
    bool is_list = event_id_is_none(timers->id);
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
    } else if (!is_list && only_row(reply->timers.rows).is_cancelled) {
        http_answer_problem(http, &HTTP_NOT_FOUND, "that timer was cancelled");
    } else if (buffer_append(&timers->rows, reply->timers.rows) != 0 ||
               buffer_append(&timers->next, reply->timers.next) != 0) {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
    } else if (http_begin(http, 200, "application/json")) {
        timers->rest = buffer_bytes(&timers->rows);
        struct json_writer to = http_piece(http);
        json_write(&to, is_list ? "{\"timers\":[" : "");
        http_piece_end(http, &to);
    }
}

static void write_next(struct json_writer *to, struct bytes next)
{
    if (next.length == 0) {
        json_write(to, "],\"next\":null}\n");
        return;
    }
    assert(next.length == TIMER_PLACE_LENGTH);
    const struct timer_place place = timer_place_decode(next.data);
    json_write_format(to, "],\"next\":\"%llu-%llu.%u\"}\n", (unsigned long long)place.due_ms,
                      (unsigned long long)place.id.counter, place.id.actor);
}

// Writes the next piece of the rows, which are not at their end.
static void write_piece(struct http_timers *timers, struct json_writer *to)
{
    int outcome;
    if (timers->is_in_row) {
        outcome =
            event_text_continue(&timers->text, timers->row.event.data, HTTP_OUT_BYTES, to->out);
    } else {
        outcome = timer_row_next(&timers->rest, &timers->row);
        assert(outcome == 0);
        outcome = event_text_begin_timer(&timers->text, &timers->row, to->out);
    }
    timers->is_in_row = outcome == EVENT_TEXT_MORE;
    to->err = outcome < 0 ? outcome : 0;
    if (outcome == 0 && event_id_is_none(timers->id)) {
        to->out->length--; // the newline
        json_write(to, timers->rest.length > 0 ? "," : "");
    }
}

bool http_timers_make_more(struct http *http)
{
    struct http_timers *timers = http->kept;
    if (!http->has_begun) {
        return false;
    }
    struct json_writer to = http_piece(http);
    const size_t end = to.out->length + HTTP_OUT_BYTES;
    bool has_more = timers->is_in_row || timers->rest.length > 0;
    while (to.err == 0 && has_more && to.out->length < end) {
        write_piece(timers, &to);
        has_more = timers->is_in_row || timers->rest.length > 0;
    }
    if (!has_more && event_id_is_none(timers->id)) {
        write_next(&to, buffer_bytes(&timers->next));
    }
    http_piece_end(http, &to);
    if (to.err != 0) {
        http_cut(http);
    } else if (!has_more) {
        http_end(http);
    }
    return true;
}

// --- Cancelling --------------------------------------------------------------------------------

static void submit_cancel(struct http *http, struct bytes rows)
{
    const struct timer_row row = only_row(rows);
    const struct step part = part_cancel_of(row.event.name, row.place.id);
    struct buffer steps = {0};
    if (step_append(&steps, &part) != 0) {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
        return;
    }
    const struct request request = {
        .kind = REQUEST_NUMBERED,
        .id = http->request_id,
        .numbered = {.steps = buffer_bytes(&steps), .conditions.expect = EXPECT_ANY},
    };
    (void)http_submit_next(http, &request);
    buffer_deinit(&steps);
}

static void answer_cancel(struct http *http, bool is_cancelled)
{
    const struct http_timers *timers = http->kept;
    char id[EVENT_ID_TEXT_LENGTH + 1];
    char body[sizeof id + sizeof "{\"id\":\"\",\"cancelled\":false}\n"];
    event_id_format(timers->id, id);
    snprintf(body, sizeof body, "{\"id\":\"%s\",\"cancelled\":%s}\n", id,
             is_cancelled ? "true" : "false");
    http_answer(http, 200, "application/json", bytes_of_text(body));
}

// The texts of the leader and the router speak of events that are stored, and not of a cancel.
// An earlier cancel whose outcome was unknown can take effect after this one is refused.
static void refuse_cancel(struct http *http, enum wire_error code, struct bytes cause)
{
    static const char UNKNOWN[] = "the timer may or may not be cancelled, so it may still fire: "
                                  "cancel it again to find out";
    static const char FAILED[] = "this cancel has failed, so a waiting timer will still fire "
                                 "unless an earlier cancel takes effect: ";
    struct reason given;
    char text[sizeof FAILED + sizeof given.text];
    reason_set(&given, 0, "%.*s", (int)cause.length, (const char *)cause.data);
    snprintf(text, sizeof text, "%s%s", FAILED, error_text_without_outcome(given.text));
    http_answer_error(http, code, bytes_of_text(code == WIRE_UNKNOWN_OUTCOME ? UNKNOWN : text));
}

void http_timer_cancel_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    struct http_timers *timers = http->kept;
    if (reply->kind == REPLY_TIMERS) {
        submit_cancel(http, reply->timers.rows);
    } else if (reply->kind == REPLY_NUMBERED) {
        answer_cancel(http, step_result_at(reply->numbered.results, 0).number != 0);
    } else if (reply->kind == REPLY_BARRIER) {
        timers->has_passed_barrier = true;
        const struct request request = request_to_show(http);
        (void)http_submit_next(http, &request);
    } else if (reply->error.code == WIRE_REFUSED) { // by a read-only node
        http_answer_problem(http, &HTTP_REFUSED, "%.*s", (int)reply->error.text.length,
                            (const char *)reply->error.text.data);
    } else if (reply->error.code == WIRE_DENIED) {
        http_answer_error(http, reply->error.code, reply->error.text);
    } else if (reply->error.code != WIRE_NOT_FOUND) {
        refuse_cancel(http, reply->error.code, reply->error.text);
    } else if (timers->has_passed_barrier) {
        answer_cancel(http, false);
    } else {
        const struct request barrier = {.kind = REQUEST_BARRIER, .id = http->request_id};
        (void)http_submit_next(http, &barrier);
    }
}
