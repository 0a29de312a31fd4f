// POST /subscriptions/NAME/retry and /discard: one PARKED request, for some or all parked events.

#include <inttypes.h>
#include <stdio.h>

#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/subscriptions.h"

static int read_ids(struct http *http, struct http_target *target, const char *name,
                    struct buffer *ids)
{
    const struct http_parameter *parameter = NULL;
    while ((parameter = http_parameter_next(target, name, parameter)) != NULL) {
        struct event_id id;
        struct reason reason;
        uint8_t key[EVENT_ID_KEY_LENGTH];
        if (event_id_parse(parameter->value, &id, &reason) != 0) {
            return http_answer_problem(http, &HTTP_BAD_PARAMETER, "%s: %s", name, reason.text);
        }
        event_id_encode_key(id, key);
        if (buffer_append(ids, bytes_of(key, sizeof key))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// An empty list is usually an empty selection, and must not mean all events.
static int read_selection(struct http *http, struct http_request *asked, struct buffer *ids)
{
    int err = http_strict_body_read(http, asked);
    if (err == 0) {
        err = read_ids(http, &asked->target, "ids", ids);
    }
    if (err == 0) {
        err = read_ids(http, &asked->target, "id", ids);
    }
    if (err == 0 && ids->length == 0 && asked->body.length > 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "nothing was changed: the body names no event. Send "
                                   "{\"ids\":[\"...\"]}, or no body for all parked events");
    }
    return err;
}

static int ask_about_parked(struct http *http, struct http_request *asked,
                            enum parked_request_kind which)
{
    struct request request = {
        .kind = REQUEST_PARKED, .id = http->request_id, .parked.which = which};
    struct http_subscription_name name = {0};
    struct buffer ids = {0};
    struct buffer cursor = {0};
    int err = http_subscription_name_read(http, asked, &name);
    if (err == 0) {
        err = read_selection(http, asked, &ids);
    }
    if (err == 0) {
        err = http_after_read(http, &asked->target, &cursor, &request.parked.after);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err == 0) {
        request.parked.name = http_name_bytes(&name);
        request.parked.ids = buffer_bytes(&ids);
        err = session_submit(http->session, &request, asked->now);
    }
    buffer_deinit(&cursor);
    buffer_deinit(&ids);
    return err;
}

static void answer_count(struct http *http, const struct reply *reply, const char *key)
{
    char text[64];
    if (reply->kind != REPLY_REMOVED) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    (void)snprintf(text, sizeof text, "{\"%s\":%" PRIu64 "}\n", key, reply->removed.count.events);
    http_answer(http, 200, "application/json", bytes_of_text(text));
}

int http_retry(struct http *http, struct http_request *request)
{
    return ask_about_parked(http, request, PARKED_RETRY);
}

void http_retry_take(struct http *http, struct session_item *item)
{
    answer_count(http, &item->head, "retried");
}

int http_discard(struct http *http, struct http_request *request)
{
    return ask_about_parked(http, request, PARKED_DISCARD);
}

void http_discard_take(struct http *http, struct session_item *item)
{
    answer_count(http, &item->head, "discarded");
}
