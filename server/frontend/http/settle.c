// POST /subscriptions/NAME/ack, /nack, /park, /extend and /return. Each lease succeeds or fails by
// itself, and the answer is 409 if any has failed.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/parameter.h"
#include "server/frontend/http/routes.h"
#include "server/frontend/http/subscriptions.h"

// http->kept is a buffer with the encoded leases.
void http_settle_end(struct http *http)
{
    if (http->kept != NULL) {
        buffer_deinit(http->kept);
        free(http->kept);
        http->kept = NULL;
    }
}

static int add_lease(void *context, struct bytes name, struct bytes text)
{
    struct http *http = context;
    struct buffer *leases = http->kept;
    struct lease lease;
    uint8_t encoded[LEASE_LENGTH];
    if (lease_parse(text, &lease) != 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "nothing was changed: number %zu of the leases is not the "
                                   "`lease` of an event, as next has returned it",
                                   leases->length / LEASE_LENGTH + 1);
    }
    lease_encode(&lease, encoded);
    return buffer_append(leases, bytes_of(encoded, sizeof encoded));
}

static int read_leases(struct http *http, struct http_request *asked)
{
    const struct buffer *leases = http->kept;
    const struct http_parameter *lease = NULL;
    int err = http_body_parameters_read(http, asked, add_lease, http);
    while (err == 0 && (lease = http_parameter_next(&asked->target, "lease", lease)) != NULL) {
        err = add_lease(http, lease->name, lease->value);
    }
    if (err == 0 && leases->length == 0) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "no lease is named: send {\"leases\":[\"...\"]} as the body");
    }
    return err;
}

static int read_refusal(struct http *http, struct http_target *target,
                        struct request_settle *settle)
{
    const struct http_parameter *reason = http_parameter_find(target, "reason");
    uint64_t delay_ms = UINT64_MAX;
    int err = settle->which == SETTLE_NACK
                  ? http_duration_read(http, target, "delay", 0, UINT32_MAX, &delay_ms)
                  : 0;
    settle->reason = reason != NULL ? reason->value : bytes_of(NULL, 0);
    if (delay_ms != UINT64_MAX) {
        settle->delay_ms = delay_ms > 0 ? (uint32_t)delay_ms : NACK_AT_ONCE_MS;
    }
    return err;
}

static int ask_to_settle(struct http *http, struct http_request *asked, enum settle_kind which)
{
    struct request request = {
        .kind = REQUEST_SETTLE, .id = http->request_id, .settle.which = which};
    struct http_subscription_name name = {0};
    struct buffer *leases = http->kept = calloc(1, sizeof *leases);
    int err = leases == NULL ? ERR_MEMORY : http_subscription_name_read(http, asked, &name);
    if (err == 0) {
        err = read_leases(http, asked);
    }
    if (err == 0 && (which == SETTLE_NACK || which == SETTLE_PARK)) {
        err = read_refusal(http, &asked->target, &request.settle);
    }
    if (err == 0) {
        err = http_parameters_end(http, &asked->target);
    }
    if (err != 0) {
        return err;
    }
    if (which == SETTLE_NACK && IS_PLANTED(PLANTED_NACK_ACKNOWLEDGES)) {
        request.settle.which = SETTLE_ACK;
    }
    if (which == SETTLE_RETURN) { // the reason limits it to these leases
        request.settle.reason = bytes_of_text("returned by the worker");
    }
    request.settle.name = http_name_bytes(&name);
    request.settle.leases = buffer_bytes(leases);
    return session_submit(http->session, &request, asked->now);
}

int http_ack(struct http *http, struct http_request *request)
{
    return ask_to_settle(http, request, SETTLE_ACK);
}

int http_nack(struct http *http, struct http_request *request)
{
    return ask_to_settle(http, request, SETTLE_NACK);
}

int http_park(struct http *http, struct http_request *request)
{
    return ask_to_settle(http, request, SETTLE_PARK);
}

int http_extend(struct http *http, struct http_request *request)
{
    return ask_to_settle(http, request, SETTLE_EXTEND);
}

int http_return(struct http *http, struct http_request *request)
{
    return ask_to_settle(http, request, SETTLE_RETURN);
}

// Writes the elements of `failed`, and returns their number.
static size_t write_failures(const struct buffer *leases, struct bytes outcomes,
                             struct json_writer *to)
{
    size_t count = 0;
    for (size_t i = 0; i < outcomes.length; i++) {
        char text[LEASE_TEXT_LENGTH + 1];
        if (outcomes.data[i] == LEASE_SETTLED) {
            continue;
        }
        const struct lease lease = lease_decode(leases->data + i * LEASE_LENGTH);
        lease_format(&lease, text);
        json_write_field(to, count++ > 0 ? ",{\"lease\":" : "{\"lease\":", bytes_of_text(text));
        json_write_field(to, ",\"type\":", bytes_of_text(lease_outcome_name(outcomes.data[i])));
        json_write_field(to, ",\"detail\":", bytes_of_text(lease_outcome_text(outcomes.data[i])));
        json_write(to, "}");
    }
    return count;
}

void http_settle_take(struct http *http, struct session_item *item)
{
    const struct reply *reply = &item->head;
    const struct buffer *leases = http->kept;
    size_t count = leases->length / LEASE_LENGTH;
    if (reply->kind == REPLY_ERROR) {
        http_answer_error(http, reply->error.code, reply->error.text);
        return;
    }
    if (reply->settled.outcomes.length != count) {
        http_answer_error(http, WIRE_INTERNAL, bytes_of_text(TEXT_COORDINATOR_MALFORMED));
        return;
    }
    struct buffer text = {0};
    struct json_writer to = {.out = &text};
    json_write(&to, ",\"failed\":[");
    size_t failed = write_failures(leases, reply->settled.outcomes, &to);
    json_write_format(&to, "],\"settled\":%zu", count - failed);
    json_write(&to, failed == 0 ? "}\n" : "");
    if (to.err != 0 || buffer_append(&text, bytes_of("", 1)) != 0) {
        http_answer_error(http, WIRE_BUSY, bytes_of_text(TEXT_NO_MEMORY));
    } else if (failed == 0) {
        text.data[0] = '{';
        http_answer(http, 200, "application/json", bytes_of(text.data, text.length - 1));
    } else {
        const struct http_problem lost = {409, "lease_lost", (const char *)text.data};
        http_answer_problem(http, &lost,
                            "%zu of %zu leases are no longer valid, and `failed` says why: stop "
                            "working on these events",
                            failed, count);
    }
    buffer_deinit(&text);
}
