// The Redis protocol as a front end: turns received bytes into calls, offers their answers to the
// network, and keeps the connection's deadlines.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "server/frontend/resp/budget.h"
#include "server/frontend/resp/calls.h"
#include "server/frontend/resp/parser.h"
#include "server/session/access/token_limit.h"
#include "server/session/produce/refusals.h"
#include "server/session/readiness.h"
#include "server/turn.h"

enum {
    COMMAND_BYTES_MAX_BEFORE_AUTH = 16 * 1024,
    AUTH_DEADLINE_MS = 10000,
    COMMAND_DEADLINE_MS = 30000, // each COMMAND_BYTES_PER_SECOND that have come add a second
    COMMAND_BYTES_PER_SECOND = 64 * 1024,
    STALL_DEADLINE_MS = 30000,
    KEPT_BUFFER_BYTES = 4096, // an idle connection keeps no larger buffer
};

#define AT_ONCE ((struct instant){.ns = INT64_MIN})

struct resp_connection {
    struct resp resp;
    struct resp_parser parser;
    size_t half_length; // of a command that has begun to arrive
    struct instant half_since;
    struct instant denied_since; // INSTANT_NEVER while the client has access
    struct resp_reply out;       // the network may point into it
    size_t out_sent;
    struct instant read_at; // when the network last took bytes of `out`, or got a new `out`
    bool is_saturated;      // the last feed left a whole command with the network
    bool is_writing;        // it is counted among the requests under way
    char *last_error;       // ends the connection after the earlier answers; may be NULL
};

static struct resp_connection *connection_of(const struct frontend *frontend)
{
    assert(frontend->ops == &FRONTEND_RESP);
    return container_of(frontend, struct resp_connection, resp.frontend);
}

static int resp_open(const struct frontend_config *config, struct frontend **frontend_out)
{
    static const struct resp_settings defaults;
    struct resp_connection *connection = calloc(1, sizeof *connection);
    if (connection == NULL) {
        return ERR_MEMORY;
    }
    struct resp *resp = &connection->resp;
    resp->frontend.ops = &FRONTEND_RESP;
    resp->config = *config;
    resp->settings = config->settings != NULL ? config->settings : &defaults;
    resp->protocol = 2;
    list_init(&resp->calls);
    list_init(&resp->multi_calls);
    connection->denied_since = INSTANT_NEVER;
    int err = resp_use_token(resp, bytes_of(NULL, 0), NULL);
    if (err == ERR_BUSY) { // it may still send a token
        resp->config.certificates = (struct bytes){0};
        err = resp_use_token(resp, bytes_of(NULL, 0), NULL);
        resp->config.certificates = config->certificates;
        resp->is_beyond_rule_limit = true;
    }
    if (err != 0) {
        free(connection);
        return err;
    }
    if (resp->settings->shared != NULL) {
        resp->client_id = atomic_fetch_add(&resp->settings->shared->last_client_id, 1) + 1;
    }
    *frontend_out = &resp->frontend;
    return 0;
}

// A stopping node waits a moment for running writes, so that their clients learn the outcome.
static void count_writes(struct resp_connection *connection)
{
    const struct resp *resp = &connection->resp;
    bool is_writing = resp->running_count > 0 && resp->running_class == RESP_APPENDS;
    if (is_writing != connection->is_writing) {
        connection->is_writing = is_writing;
        readiness_count_request(resp->config.service, is_writing ? 1 : -1);
    }
}

static void resp_close(struct frontend *frontend)
{
    struct resp_connection *connection = connection_of(frontend);
    struct resp *resp = &connection->resp;
    calls_drop(resp);
    count_writes(connection);
    budget_charge(resp, 0);
    session_close(resp->session);
    token_place_leave(&frontend->place);
    buffer_deinit(&resp->name);
    resp_reply_deinit(&resp->answers);
    resp_reply_deinit(&connection->out);
    free(connection->last_error);
    free(connection);
}

// Ends the connection with an error, once the earlier calls are answered.
static void end_with(struct resp_connection *connection, const char *prefix, const char *text)
{
    connection->half_length = 0;
    if (connection->last_error == NULL &&
        asprintf(&connection->last_error, "-%s%s\r\n", prefix, text) < 0) {
        connection->last_error = NULL;
        connection->resp.is_over = true;
    }
}

static bool has_only_blocked_calls(const struct resp *resp)
{
    const struct resp_call *first = calls_running_first(resp);
    return list_is_empty(&resp->calls) || (first != NULL && first->is_blocked);
}

static void advance_connection(struct resp_connection *connection)
{
    struct resp *resp = &connection->resp;
    resp->now = service_now(resp->config.service);
    calls_advance(resp);
    if (connection->last_error != NULL && !resp->is_over && has_only_blocked_calls(resp)) {
        resp->is_over = true;
        if (buffer_append(&resp->answers.buffer, bytes_of_text(connection->last_error)) != 0) {
            resp->frontend.why = TEXT_NO_MEMORY;
        }
    }
    if (resp->is_over) {
        calls_drop(resp);
    }
    count_writes(connection);
    calls_charge(resp);
    if (session_denial(resp->session) == NULL) {
        connection->denied_since = INSTANT_NEVER;
    } else {
        connection->denied_since = instant_earlier(connection->denied_since, resp->now);
    }
}

// --- Out ---------------------------------------------------------------------------------------

static bool is_out_sent(const struct resp_connection *connection)
{
    return connection->out_sent == resp_reply_length(&connection->out);
}

static size_t resp_peek(struct frontend *frontend, struct iovec *out, size_t max)
{
    struct resp_connection *connection = connection_of(frontend);
    struct resp *resp = &connection->resp;
    if (is_out_sent(connection)) {
        resp_reply_clear(&connection->out);
        if (connection->out.buffer.capacity > KEPT_BUFFER_BYTES) {
            resp_reply_deinit(&connection->out);
        }
        connection->out_sent = 0;
        resp->sending_bytes = 0;
        advance_connection(connection);
        resp_reply_swap(&connection->out, &resp->answers);
        connection->read_at = resp->now;
        resp->sending_bytes = resp_reply_length(&connection->out);
    }
    return resp_reply_peek(&connection->out, connection->out_sent, out, max);
}

static void resp_sent(struct frontend *frontend, size_t length)
{
    struct resp_connection *connection = connection_of(frontend);
    connection->out_sent += length;
    assert(connection->out_sent <= resp_reply_length(&connection->out));
    if (!is_out_sent(connection)) {
        connection->read_at = service_now(connection->resp.config.service);
    }
}

static bool is_all_sent(const struct resp_connection *connection)
{
    return is_out_sent(connection) && resp_reply_length(&connection->resp.answers) == 0;
}

static bool resp_is_idle(const struct frontend *frontend)
{
    const struct resp_connection *connection = connection_of(frontend);
    return is_all_sent(connection) && has_only_blocked_calls(&connection->resp);
}

// --- In ----------------------------------------------------------------------------------------

// Returns RESP_DONE if the command is taken, RESP_WAITING for more bytes, RESP_AGAIN or RESP_CLOSE.
static int take_command(struct resp_connection *connection, struct bytes bytes, size_t *wanted_out)
{
    struct resp *resp = &connection->resp;
    struct resp_parser *parser = &connection->parser;
    struct reason reason;
    bool has_access = session_denial(resp->session) == NULL;
    int outcome =
        resp_parse(parser, bytes, has_access ? FRAME_BYTES_MAX : COMMAND_BYTES_MAX_BEFORE_AUTH,
                   wanted_out, &reason);
    if (outcome == RESP_INCOMPLETE) {
        return RESP_WAITING;
    }
    if (outcome == ERR_LIMIT && !has_access) {
        end_with(connection, "NOAUTH Authentication required before a long command: ", reason.text);
        return RESP_CLOSE;
    }
    if (outcome == ERR_LIMIT) { // the command is not known yet, but only writes are so large
        session_record_refusal(resp->session, WIRE_TOO_LARGE, reason.text);
    }
    if (outcome < 0) {
        end_with(connection, "ERR Protocol error: ", reason.text);
        return RESP_CLOSE;
    }
    if (parser->words_count == 0) {
        return RESP_DONE;
    }
    struct bytes command = bytes_of(bytes.data, parser->scanned);
    const struct resp_command *row = resp_command_find(resp_first_word(command));
    outcome = calls_add(resp, command, parser->words_count, row);
    if (outcome == RESP_AGAIN) {
        advance_connection(connection);
        outcome = resp->is_over ? RESP_CLOSE : calls_add(resp, command, parser->words_count, row);
    }
    if (outcome < 0) {
        end_with(connection, "OOM ", TEXT_NO_MEMORY);
        return RESP_CLOSE;
    }
    return outcome;
}

static int resp_feed(struct frontend *frontend, struct bytes bytes, struct instant now,
                     size_t *taken_out, size_t *wanted_out)
{
    struct resp_connection *connection = connection_of(frontend);
    struct resp *resp = &connection->resp;
    struct bytes rest = bytes;
    struct reason refusal;
    if (resp_gate_refuses(resp, &refusal)) {
        end_with(connection, "", refusal.text);
    }
    int outcome = resp->is_over || connection->last_error != NULL ? RESP_CLOSE : RESP_DONE;
    resp->now = now;
    while (outcome == RESP_DONE && rest.length > 0) {
        outcome = resp->is_closing ? RESP_CLOSE : take_command(connection, rest, wanted_out);
        if (outcome == RESP_DONE) {
            size_t length = connection->parser.scanned;
            rest = bytes_of(rest.data + length, rest.length - length);
            connection->parser = (struct resp_parser){0};
            connection->half_length = 0;
        }
    }
    calls_start(resp);
    if (outcome == RESP_WAITING) {
        connection->half_since = connection->half_length > 0 ? connection->half_since : now;
        connection->half_length = rest.length;
    } else {
        connection->half_length = 0;
        *wanted_out = 0;
    }
    connection->is_saturated = outcome == RESP_AGAIN;
    count_writes(connection);
    calls_charge(resp);
    *taken_out = outcome == RESP_CLOSE ? bytes.length : bytes.length - rest.length;
    return 0;
}

static bool resp_waits_for_cluster(const struct frontend *frontend)
{
    return session_waits_for_cluster(connection_of(frontend)->resp.session);
}

static int resp_refuse(struct frontend *frontend, struct bytes begun, const char *why,
                       struct instant now)
{
    struct resp_connection *connection = connection_of(frontend);
    session_record_refusal(connection->resp.session, WIRE_BUSY, why); // a large command is a write
    end_with(connection, "TRYAGAIN ", why);
    return 0;
}

// --- Time --------------------------------------------------------------------------------------

static struct instant half_deadline(const struct resp_connection *connection)
{
    if (connection->half_length == 0) {
        return INSTANT_NEVER;
    }
    int64_t extra_ms = (int64_t)(connection->half_length / COMMAND_BYTES_PER_SECOND) * 1000;
    return instant_add(connection->half_since, duration_ms(COMMAND_DEADLINE_MS + extra_ms));
}

static struct instant auth_deadline(const struct resp_connection *connection)
{
    if (connection->denied_since.ns == INSTANT_NEVER.ns) {
        return INSTANT_NEVER;
    }
    return instant_add(connection->denied_since, duration_ms(AUTH_DEADLINE_MS));
}

// Returns when to look whether a client that does not read must go.
static struct instant stall_deadline(const struct resp_connection *connection)
{
    bool is_costly = connection->is_saturated || connection->resp.budget_bytes > 0;
    if (!is_costly || is_out_sent(connection)) {
        return INSTANT_NEVER;
    }
    return instant_add(connection->read_at, duration_ms(STALL_DEADLINE_MS));
}

static bool must_leave_token(const struct resp_connection *connection)
{
    const struct resp *resp = &connection->resp;
    return connection->half_length == 0 && !resp->is_in_multi && has_only_blocked_calls(resp) &&
           token_limit_wants_place(resp->session);
}

static struct instant resp_deadline(const struct frontend *frontend)
{
    const struct resp_connection *connection = connection_of(frontend);
    if (connection->resp.is_over || must_leave_token(connection)) {
        return AT_ONCE;
    }
    const struct resp_call *first = calls_running_first(&connection->resp);
    struct instant own = instant_earlier(half_deadline(connection), auth_deadline(connection));
    own = instant_earlier(own, stall_deadline(connection));
    return first != NULL ? instant_earlier(own, first->deadline) : own;
}

static int resp_tick(struct frontend *frontend, struct instant now)
{
    struct resp_connection *connection = connection_of(frontend);
    struct resp *resp = &connection->resp;
    resp->now = now;
    if (instant_reached(stall_deadline(connection), now)) {
        // A saturated client that does not read waits for its own write, and would do so for ever.
        if (connection->is_saturated || budget_is_burdened_by(resp)) {
            resp->is_over = true;
            calls_drop(resp);
            return ERR_TIMEOUT;
        }
        connection->read_at = now;
    }
    const struct resp_call *first = calls_running_first(resp);
    if (first != NULL && instant_reached(first->deadline, now)) {
        calls_expire_first(resp);
    }
    if (instant_reached(half_deadline(connection), now)) {
        end_with(connection, "ERR Protocol error: ", "the rest of a command did not come in time");
    }
    if (must_leave_token(connection) && session_yield_place(resp->session)) {
        end_with(connection, "ERR max number of clients reached: ", TOKEN_LIMIT_EXCEEDED.text);
    }
    const struct denial *denial = session_denial(resp->session);
    bool is_late = denial != NULL && instant_reached(auth_deadline(connection), now);
    if (is_late && denial->code != WIRE_DENIED) {
        end_with(connection, "LOADING ", denial->text);
    } else if (is_late) {
        end_with(connection, "NOAUTH ", "Authentication required within 10 seconds.");
    }
    advance_connection(connection);
    if (is_late) {
        return ERR_DENIED;
    }
    return resp->is_over ? ERR_CLOSED : 0;
}

const struct frontend_ops FRONTEND_RESP = {
    .name = "redis",
    .protocol = PROTOCOL_RESP,
    .open = resp_open,
    .feed = resp_feed,
    .sees_progress = true, // a large command has more time, the more of it has come
    .refuse = resp_refuse,
    .waits_for_cluster = resp_waits_for_cluster,
    .peek = resp_peek,
    .sent = resp_sent,
    .is_idle = resp_is_idle,
    .deadline = resp_deadline,
    .tick = resp_tick,
    .close = resp_close,
};
