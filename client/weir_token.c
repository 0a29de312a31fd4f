// Tokens that are replaced while a client runs. A token is only sent in hello, so a new one needs a
// new connection. If a node refuses a request and the program has a newer token than the
// connection, the refusal is handled like that of a node that shuts down: the request was not
// carried out, and is sent again once the other requests are answered and the client has
// reconnected. Without a newer token the refusal is final, unless the token is so new that the
// node may still lack it. The client then tries the next address.

#include <assert.h>
#include <string.h>

#include "client/weir_state.h"

#include "proto/model/requests/request_type.h"

static_assert(WEIR_TOKEN_TEXT_SIZE > TOKEN_TEXT_LENGTH + 1, "a longer text must not look valid");

enum { TOKEN_SPREAD_MS = 5000 };

void weir_set_token_source(struct weir *weir, weir_token_source *source, void *context)
{
    weir->token_source = source;
    weir->token_context = context;
}

void weir_refresh_token(struct weir *weir)
{
    char text[WEIR_TOKEN_TEXT_SIZE] = "";
    struct reason ignored;
    // Without a first token, nobody has checked that the connection is private enough for one.
    if (!weir->token_source || !weir->has_token || !weir->token_source(weir->token_context, text)) {
        return;
    }
    text[sizeof text - 1] = '\0';
    uint8_t token[TOKEN_LENGTH];
    if (token_parse(text, token, &ignored) == 0 && memcmp(token, weir->token, sizeof token) != 0) {
        memcpy(weir->token, token, sizeof token);
        weir->token_spread_at = instant_add(weir->now, duration_ms(TOKEN_SPREAD_MS));
    }
}

static bool has_current_token(const struct weir *weir, const struct connection *connection)
{
    return memcmp(connection->token, weir->token, TOKEN_LENGTH) == 0;
}

static bool has_newer_token(struct weir *weir, const struct connection *connection)
{
    if (has_current_token(weir, connection)) {
        weir_refresh_token(weir);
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
        return;
    }
    weir->last_detail = (enum weir_detail)reply->error.detail;
    if (reply->error.code != WIRE_DENIED ||
        (!has_newer_token(weir, connection) && !may_lack_token(weir, reply))) {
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
        !(weir->lost_err == ERR_DENIED && has_newer_token(weir, connection))) {
        return TOKEN_UNINVOLVED;
    }
    if (has_current_token(weir, connection)) {
        weir->lost_err =
            reason_set(&weir->lost_reason, ERR_CLOSED, "the node does not know the new token");
        return TOKEN_UNKNOWN;
    }
    weir->lost_err = reason_set(&weir->lost_reason, ERR_CLOSED, "the token was replaced");
    return TOKEN_REPLACED;
}
