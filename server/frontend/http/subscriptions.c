// /subscriptions and /subscriptions/NAME: lists, shows, creates, tunes, resets and deletes durable
// subscriptions. A creation, a tuning and a reset are answered with what a GET would show next.

#include "server/frontend/http/subscriptions.h"

#include <stdlib.h>

#include "proto/model/subscriptions/follower.h"
#include "proto/model/subscriptions/skipped_jobs.h"
#include "proto/text/subscription_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/cursor.h"
#include "server/frontend/http/definition.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/next_request.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"

struct managing {
    struct http_subscription_name name; // LIST: the last that was sent
    enum subscriptions_request_kind asked;
    enum subscriptions_request_kind waiting; // the request that is under way
    bool is_document;                        // LIST: one JSON document, not one object per line
    uint64_t left;                           // LIST: rows that may still be sent
    bool has_existed;                        // CREATE
    struct buffer definition;                // CREATE: encoded
    bool is_dry_run;
    struct skipped_jobs skipped; // of a change
    struct reason skipped_text;  // empty if the change gives up nothing
};

void http_subscriptions_end(struct http *http)
{
    struct managing *managing = http->kept;
    if (managing != NULL) {
        buffer_deinit(&managing->definition);
        free(managing);
        http->kept = NULL;
    }
}

// --- Requests ----------------------------------------------------------------------------------

static int read_change(struct http *http, struct http_request *asked,
                       struct request_subscriptions *change, struct http_definition_text *text)
{
    struct managing *managing = http->kept;
    int err = change->which == SUBSCRIPTIONS_RESET
                  ? http_strict_body_read(http, asked)
                  : http_body_parameters_read(http, asked, NULL, NULL);
    if (err == 0) {
        err = http_start_read(http, &asked->target, text, &change->start);
    }
    if (err != 0 || change->which == SUBSCRIPTIONS_RESET) {
        return err;
    }
    err = http_definition_read(http, &asked->target, &change->definition);
    if (err != 0) {
        return err;
    }
    subscription_definition_set_dots(&change->definition, text->dots);
    return subscription_definition_encode(&change->definition, &managing->definition);
}

static int read_tuning(struct http *http, struct http_request *asked, struct tuning *tuning_out)
{
    int err = http_strict_body_read(http, asked);
    if (err == 0) {
        err = http_tuning_read(http, &asked->target, tuning_out);
    }
    return err != 0 ? err : http_pacing_read(http, &asked->target, tuning_out);
}

int http_after_name_read(struct http *http, struct http_target *target,
                         struct bytes *after_name_out)
{
    const struct http_parameter *after = http_parameter_find(target, "after");
    struct reason reason;
    if (after != NULL && after->value.length > 0) {
        if (!subscription_name_is_valid(after->value, &reason)) {
            return http_answer_problem(http, &HTTP_BAD_PARAMETER, "after: %s", reason.text);
        }
        *after_name_out = after->value;
    }
    return 0;
}

static int read_page(struct http *http, struct http_target *target, struct bytes *after_name_out)
{
    struct managing *managing = http->kept;
    managing->left = UINT64_MAX;
    int err = http_after_name_read(http, target, after_name_out);
    return err != 0 ? err : http_number_read(http, target, "limit", 1, INT64_MAX, &managing->left);
}

static int ask_about(struct http *http, struct http_request *asked,
                     enum subscriptions_request_kind which)
{
    struct request request = {
        .kind = REQUEST_SUBSCRIPTIONS, .id = http->request_id, .subscriptions.which = which};
    struct request_subscriptions *about = &request.subscriptions;
    struct http_definition_text text = {0};
    struct buffer after = {0};
    struct managing *managing = http->kept = calloc(1, sizeof *managing);
    if (managing == NULL) {
        return ERR_MEMORY;
    }
    managing->asked = which;
    managing->waiting = which;
    managing->is_document = http_accepts(&asked->head, "application/json");
    int err = which == SUBSCRIPTIONS_LIST
                  ? read_page(http, &asked->target, &about->after_name)
                  : http_subscription_name_read(http, asked, &managing->name);
    if (err != 0) {
        return err; // an answer has freed `managing`
    }
    about->name = http_name_bytes(&managing->name);
    about->shows_backoff = about->shows_queue = !subscriptions_is_change(which);
    if (which == SUBSCRIPTIONS_CREATE || which == SUBSCRIPTIONS_RESET) {
        err = read_change(http, asked, about, &text);
    } else if (which == SUBSCRIPTIONS_TUNE) {
        err = read_tuning(http, asked, &about->tuning);
    }
    if (err == 0 && which >= SUBSCRIPTIONS_CREATE && which <= SUBSCRIPTIONS_DELETE) {
        bool is_dry_run = false;
        err = http_strict_flag_read(http, &asked->target, "dry-run", &is_dry_run);
        about->mode = is_dry_run ? CHANGE_DRY_RUN : CHANGE_COUNTED;
    }
    if (err == 0) {
        managing->is_dry_run = about->mode == CHANGE_DRY_RUN;
        err = http_after_read(http, &asked->target, &after, &about->after);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err == 0 && which == SUBSCRIPTIONS_RESET && !text.has_start) {
        err = http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                  "say where to start: from=beginning, from=end, an id, a cursor, "
                                  "since=TIME or from-number=N");
    }
    if (err == 0) {
        err = session_submit(http->session, &request, asked->now);
    }
    buffer_deinit(&text.cursor);
    buffer_deinit(&after);
    return err;
}

int http_subscriptions_list(struct http *http, struct http_request *request)
{
    return ask_about(http, request, SUBSCRIPTIONS_LIST);
}

int http_subscription_show(struct http *http, struct http_request *request)
{
    return ask_about(http, request, SUBSCRIPTIONS_SHOW);
}

int http_subscription_create(struct http *http, struct http_request *request)
{
    return ask_about(http, request, SUBSCRIPTIONS_CREATE);
}

int http_subscription_tune(struct http *http, struct http_request *request)
{
    return ask_about(http, request, SUBSCRIPTIONS_TUNE);
}

int http_subscription_reset(struct http *http, struct http_request *request)
{
    return ask_about(http, request, SUBSCRIPTIONS_RESET);
}

int http_subscription_delete(struct http *http, struct http_request *request)
{
    int err = http_body_refuse(http, request);
    return err != 0 ? err : ask_about(http, request, SUBSCRIPTIONS_DELETE);
}

// --- Answers -----------------------------------------------------------------------------------

static void open_row(const struct http *http, const struct subscription_row *row,
                     struct json_writer *to)
{
    const struct managing *managing = http->kept;
    struct buffer cursor = {0};
    struct buffer rule = {0};
    // Otherwise a subscription that starts at this cursor would count the skipped jobs as done.
    if (to->err == 0 && subscription_definition_skips_dots(&row->definition)) {
        to->err = accounted_set_dots(&rule, DOTS_SKIPPED);
    }
    if (to->err == 0) {
        to->err = http_cursor_append_accounted(http, row->cursor, buffer_bytes(&rule), &cursor);
    }
    buffer_deinit(&rule);
    subscription_json_open(to, row, buffer_bytes(&cursor), managing->asked != SUBSCRIPTIONS_LIST);
    buffer_deinit(&cursor);
}

static void take_page(struct http *http, const struct reply *reply)
{
    struct managing *managing = http->kept;
    bool is_document = managing->is_document;
    bool is_first = !http->has_begun;
    if (is_first &&
        !http_begin(http, 200, is_document ? "application/json" : "application/x-ndjson")) {
        return;
    }
    struct json_writer to = http_piece(http);
    json_write(&to, is_document && is_first ? "{\"subscriptions\":[" : "");
    for (struct bytes rows = reply->subscriptions.rows;
         to.err == 0 && rows.length > 0 && managing->left > 0; managing->left--) {
        struct subscription_row row;
        to.err = subscription_row_next(&rows, &row);
        if (to.err != 0 || row.name.length > sizeof managing->name.bytes) {
            to.err = ERR_INVALID;
            break;
        }
        json_write(&to, is_document && managing->name.length > 0 ? "," : "");
        open_row(http, &row, &to);
        json_write(&to, is_document ? "}" : "}\n");
        memcpy(managing->name.bytes, row.name.data, row.name.length);
        managing->name.length = row.name.length;
    }
    bool has_more = reply->subscriptions.more && managing->left > 0;
    json_write(&to, is_document && !has_more ? "]}\n" : "");
    http_piece_end(http, &to);
    const struct request next = {
        .kind = REQUEST_SUBSCRIPTIONS,
        .id = http->request_id,
        .subscriptions = {.which = SUBSCRIPTIONS_LIST,
                          .shows_backoff = true,
                          .shows_queue = true,
                          .after_name = http_name_bytes(&managing->name)},
    };
    if (to.err != 0) {
        http_cut(http);
    } else if (has_more) {
        (void)http_submit_next(http, &next);
    } else {
        http_end(http);
    }
}

static void write_skipped(const struct managing *managing, struct json_writer *to)
{
    skipped_json_write(to, &managing->skipped, bytes_of_text(managing->skipped_text.text));
}

static void answer_dry_run(struct http *http)
{
    if (!http_begin(http, 200, "application/json")) {
        return;
    }
    struct json_writer to = http_piece(http);
    write_skipped(http->kept, &to);
    json_write(&to, "\n");
    http_piece_end(http, &to);
    http_end(http);
}

// Returns the tuning that gives a subscription without a retry delay the wanted delays.
static struct tuning missing_delays(struct retry_backoff wanted, const struct subscription_row *row)
{
    const struct retry_backoff actual = row->definition.backoff;
    const struct tuning tuned = {.given = row->flags >> SUBSCRIPTION_ROW_TUNED_SHIFT};
    struct tuning tuning = {0};
    if (actual.delay_ms > 0 || tuning_has(&tuned, TUNING_RETRY_DELAY)) {
        return tuning;
    }
    if (wanted.delay_ms > 0 || (wanted.is_none && !actual.is_none)) {
        tuning_set(&tuning, TUNING_RETRY_DELAY, wanted.delay_ms);
    }
    // With a delay, the next PUT compares the maximum too.
    if ((wanted.delay_ms > 0 || actual.max_ms == 0) && wanted.max_ms != actual.max_ms &&
        !tuning_has(&tuned, TUNING_RETRY_DELAY_MAX)) {
        tuning_set(&tuning, TUNING_RETRY_DELAY_MAX, wanted.max_ms);
    }
    return tuning;
}

// A processor reads by the rule of the start in its PUT. A bookmark with a wider rule would let a
// policy remove events that the processor never got. After a conflict, the packages replace it.
static bool is_bookmark_of_other_rule(const struct subscription_row *row,
                                      const struct subscription_definition *wanted)
{
    return follower_kind_of(row->name, &row->definition) == FOLLOWER_PROCESSOR &&
           subscription_definition_skips_dots(&row->definition) !=
               subscription_definition_skips_dots(wanted);
}

// An application repeats its PUT at each start. That must still succeed after an operator has
// changed an option, and if only one of the two sides has a retry delay.
static bool has_definition(const struct managing *managing, const struct subscription_row *row,
                           struct tuning *missing_out)
{
    struct subscription_definition wanted;
    struct bytes encoded = buffer_bytes(&managing->definition);
    if (subscription_definition_decode(&encoded, &wanted) != 0 ||
        is_bookmark_of_other_rule(row, &wanted)) {
        return false;
    }
    *missing_out = missing_delays(wanted.backoff, row);
    bool compares_delays = wanted.backoff.delay_ms > 0 && row->definition.backoff.delay_ms > 0;
    const struct tuning tuned =
        tuning_of(&row->definition, row->flags >> SUBSCRIPTION_ROW_TUNED_SHIFT);
    tuning_apply(&tuned, &wanted);
    if (!compares_delays) {
        wanted.backoff = row->definition.backoff;
    }
    return subscription_definition_equal(&wanted, &row->definition);
}

// From here on, the PUT is answered as a PATCH would be.
static void continue_as_tuning(struct http *http, const struct tuning *tuning)
{
    struct managing *managing = http->kept;
    const struct request tune = {
        .kind = REQUEST_SUBSCRIPTIONS,
        .id = http->request_id,
        .subscriptions = {.which = SUBSCRIPTIONS_TUNE,
                          .name = http_name_bytes(&managing->name),
                          .tuning = *tuning},
    };
    managing->asked = managing->waiting = SUBSCRIPTIONS_TUNE;
    managing->has_existed = false;
    (void)http_submit_next(http, &tune);
}

static void take_shown(struct http *http, const struct reply *reply)
{
    static const struct http_problem OTHER_OPTIONS = {409, "exists"};
    const struct managing *managing = http->kept;
    struct bytes rows = reply->subscriptions.rows;
    struct subscription_row row;
    if (subscription_row_next(&rows, &row) != 0) {
        http_answer_error(http, WIRE_INTERNAL, bytes_of_text(TEXT_COORDINATOR_MALFORMED));
        return;
    }
    struct tuning missing = {0};
    if (managing->has_existed && !has_definition(managing, &row, &missing)) {
        http_answer_problem(http, &OTHER_OPTIONS,
                            "a subscription of that name exists with other options: GET shows "
                            "them. Use the same or another name. PATCH changes attempts, ack_wait, "
                            "concurrency and the retry delays");
        return;
    }
    if (missing.given != 0) {
        continue_as_tuning(http, &missing);
        return;
    }
    bool is_new = managing->asked == SUBSCRIPTIONS_CREATE && !managing->has_existed;
    if (!http_begin(http, is_new ? 201 : 200, "application/json")) {
        return;
    }
    struct json_writer to = http_piece(http);
    const char *comma = "";
    open_row(http, &row, &to);
    if (managing->skipped_text.text[0] != '\0') {
        json_write(&to, ",\"skipped\":");
        write_skipped(managing, &to);
    }
    json_write(&to, ",\"attached\":[");
    for (struct bytes rest = reply->subscriptions.consumers; to.err == 0 && rest.length > 0;) {
        struct subscription_consumer consumer;
        to.err = subscription_consumer_next(&rest, &consumer);
        if (to.err == 0) {
            json_write(&to, comma);
            subscription_json_write_consumer(&to, &consumer);
        }
        comma = ",";
    }
    if (reply->subscriptions.gone.names.length > 0) {
        json_write(&to, "],\"gone\":{");
        http_notice_write(http_cursor_mark(http), &reply->subscriptions.gone, &to);
        json_write(&to, "}}\n");
    } else {
        json_write(&to, "],\"gone\":null}\n");
    }
    http_piece_end(http, &to);
    http_end(http);
}

// The node's cursor makes the answer wait until the change is known.
static void show_change(struct http *http, const struct reply *reply)
{
    struct managing *managing = http->kept;
    const struct request show = {
        .kind = REQUEST_SUBSCRIPTIONS,
        .id = http->request_id,
        .subscriptions = {.after = {.cursor = reply->cursor, .timeout_ms = HTTP_OWN_CHANGE_WAIT_MS},
                          .which = SUBSCRIPTIONS_SHOW,
                          .shows_backoff = true,
                          .shows_queue = true,
                          .name = http_name_bytes(&managing->name)},
    };
    managing->has_existed = reply->kind == REPLY_ERROR;
    managing->waiting = SUBSCRIPTIONS_SHOW;
    (void)http_submit_next(http, &show);
}

static void take_change(struct http *http, const struct reply *reply)
{
    struct managing *managing = http->kept;
    if (reply->kind != REPLY_ERROR &&
        skipped_jobs_decode(reply->subscriptions.rows, &managing->skipped)) {
        const struct bytes text = reply->subscriptions.text;
        reason_set(&managing->skipped_text, 0, "%.*s", (int)text.length, (const char *)text.data);
    }
    if (managing->is_dry_run) {
        answer_dry_run(http);
    } else if (managing->waiting == SUBSCRIPTIONS_DELETE) {
        http_add_number_header(http, "Weir-Skipped", managing->skipped.events);
        if (managing->skipped.is_at_least) {
            http_add_header(http, "Weir-Skipped-At-Least", bytes_of_text("true"));
        }
        http_answer(http, 204, NULL, bytes_of(NULL, 0));
    } else {
        show_change(http, reply);
    }
}

static bool is_change_stored(const struct managing *managing)
{
    return managing->waiting != managing->asked && !managing->has_existed;
}

void http_subscriptions_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    const struct managing *managing = http->kept;
    bool has_failed =
        reply->kind == REPLY_ERROR && !(managing->waiting == SUBSCRIPTIONS_CREATE &&
                                        !managing->is_dry_run && reply->error.code == WIRE_EXISTS);
    if (has_failed && http->has_begun) {
        http_cut(http);
    } else if (has_failed && is_change_stored(managing) &&
               http_problem_of(reply->error.code).status == 503) {
        struct reason text;
        reason_set(&text, 0,
                   "the change is stored, but this node cannot show the subscription now: use GET "
                   "later (%s)",
                   wire_error_name(reply->error.code));
        http_answer_error(http, WIRE_UNKNOWN_OUTCOME, bytes_of_text(text.text));
    } else if (has_failed) {
        http_answer_error(http, reply->error.code, reply->error.text);
    } else if (managing->waiting == SUBSCRIPTIONS_LIST) {
        take_page(http, reply);
    } else if (managing->waiting == SUBSCRIPTIONS_SHOW) {
        take_shown(http, reply);
    } else {
        take_change(http, reply);
    }
}
