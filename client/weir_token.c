// Tokens that are replaced while a client runs. A token is only sent in hello, so a new one needs a
// new connection. If a node refuses a request and the program has a newer token than the
// connection, the refusal is handled like that of a node that shuts down: the request was not
// carried out, and is sent again once the other requests are answered and the client has
// reconnected. Without a newer token the refusal is final, unless the token is so new that the
// node may still lack it. The client then tries the next address.
//
// A renewed certificate counts as a new token. A program may get another JWT each time it is asked,
// so a JWT that has just replaced a refused one is not replaced again, unless it has worked.

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "client/weir_state.h"

#include "proto/model/requests/request_type.h"

static_assert(WEIR_TOKEN_TEXT_SIZE > JWT_TEXT_LENGTH_MAX + 1, "a longer text must not look valid");

enum { TOKEN_SPREAD_MS = 5000, JWT_FRESH_MS = 5000 };

void weir_set_token_source(struct weir *weir, weir_token_source *source, void *context)
{
    weir->token_source = source;
    weir->token_context = context;
}

int weir_take_token(struct weir *weir, const char *text, struct reason *reason)
{
    uint8_t room[TOKEN_LENGTH];
    struct bytes token;
    int err = token_of_text(bytes_of_text(text), room, &token, reason);
    if (err != 0 || bytes_equal(token, buffer_bytes(&weir->token))) {
        return err;
    }
    struct buffer copy = {0};
    if (buffer_append(&copy, token) != 0) {
        return ERR_MEMORY;
    }
    buffer_deinit(&weir->token);
    weir->token = copy;
    weir->credential++;
    return 0;
}

static void refresh_token(struct weir *weir)
{
    // Without a first token, nobody has checked that the connection is private enough for one.
    if (!weir->token_source || weir->token.length == 0) {
        return;
    }
    const uint64_t before = weir->credential;
    char *text = calloc(1, WEIR_TOKEN_TEXT_SIZE); // the program's stack may be small
    if (text && weir->token_source(weir->token_context, text)) {
        text[WEIR_TOKEN_TEXT_SIZE - 1] = '\0';
        // A node that lacks the key of a JWT says that it is busy, so only tokens need time.
        if (weir_take_token(weir, text, NULL) == 0 && weir->credential != before &&
            !weir_has_jwt(weir)) {
            weir->token_spread_at = instant_add(weir->now, duration_ms(TOKEN_SPREAD_MS));
        }
    }
    free(text);
}

void weir_choose_token(struct weir *weir, struct connection *connection)
{
    refresh_token(weir);
    bool is_fresh = weir->is_renewing && weir_has_jwt(weir);
    connection->credential = weir->credential;
    connection->renewable_at = instant_add(weir->now, duration_ms(is_fresh ? JWT_FRESH_MS : 0));
    weir->is_renewing = false;
}

void weir_refresh_certificate(struct weir *weir)
{
    bool is_new = weir->refresh_certificate && weir->refresh_certificate(weir->driver);
    weir->credential += is_new && weir->token.length == 0; // otherwise the token decides
}

static bool has_current_token(const struct weir *weir, const struct connection *connection)
{
    return connection->credential == weir->credential;
}

static bool has_newer_token(struct weir *weir, const struct connection *connection,
                            enum error_detail detail)
{
    bool has_expired = detail == DETAIL_UNKNOWN_TOKEN && connection->has_worked;
    if (has_current_token(weir, connection) &&
        (has_expired || instant_reached(connection->renewable_at, weir->now))) {
        refresh_token(weir);
        weir_refresh_certificate(weir);
    }
    return !has_current_token(weir, connection);
}

static bool may_lack_token(const struct weir *weir, const struct reply *denial)
{
    return denial->error.detail == DETAIL_UNKNOWN_TOKEN &&
           !instant_reached(weir->token_spread_at, weir->now);
}

// A change of the cluster may have been under way when its token became invalid.
static bool is_sent_only_once(const struct notice *notice)
{
    bool is_change = request_type_of(notice->request)->handler == HANDLER_FIRST_LOOP;
    return is_change && ((const struct asked *)(uintptr_t)notice->tag)->is_once;
}

void weir_check_denial(struct weir *weir, struct connection *connection, struct notice *notice)
{
    struct reply *reply = &notice->reply;
    if (notice->kind != NOTICE_REFUSED) {
        connection->has_worked |= notice->kind != NOTICE_READY;
        return;
    }
    weir->last_detail = (enum weir_detail)reply->error.detail;
    if (reply->error.code != WIRE_DENIED ||
        (!has_newer_token(weir, connection, reply->error.detail) && !may_lack_token(weir, reply))) {
        return;
    }
    if (connection == weir->connection) {
        if (is_sent_only_once(notice)) {
            return;
        }
        if (notice_is_of_produce(notice)) {
            produces_note_denied(&weir->produces, (struct outgoing *)(uintptr_t)notice->tag,
                                 reply->error.text);
        }
        connection->is_token_replaced = true;
    }
    reply->error.code = WIRE_SHUTTING_DOWN;
}

enum token_ending weir_ends_for_token(struct weir *weir)
{
    struct connection *connection = weir->connection;
    if (!connection || !weir->is_ready) {
        return TOKEN_UNINVOLVED;
    }
    if (!connection->is_token_replaced &&
        !(weir->lost_err == ERR_DENIED &&
          has_newer_token(weir, connection, core_detail(connection->core)))) {
        return TOKEN_UNINVOLVED;
    }
    weir->lost_detail = WEIR_DETAIL_UNKNOWN_TOKEN;
    if (has_current_token(weir, connection)) {
        weir->lost_err =
            reason_set(&weir->lost_reason, ERR_CLOSED, "the node does not know the new token");
        return TOKEN_UNKNOWN;
    }
    weir->lost_err = reason_set(&weir->lost_reason, ERR_CLOSED, "the %s was replaced",
                                weir->token.length > 0 ? "token" : "certificate");
    weir->is_renewing = true;
    return TOKEN_REPLACED;
}
