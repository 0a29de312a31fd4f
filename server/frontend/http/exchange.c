// The state that a connection holds for a request: the session of its token, and its route. Answers
// release it here, so they need not call back into http.c.

#include "proto/base/hash.h"
#include "server/frontend/http/http.h"
#include "server/turn.h"

enum {
    RETRY_MS_MIN = 1000,
    RETRY_MS_MORE = 4000,
};

void http_close_session(struct http *http)
{
    if (http->session != NULL) {
        session_close(http->session);
        http->session = NULL;
    }
}

static int use_credential(struct http *http, struct bytes token, struct bytes certificates)
{
    const bool has_credential = token.length > 0 || certificates.length > 0;
    if (http->session != NULL && session_derived_token(http->session).length == 0 &&
        http->has_credential == has_credential && bytes_equal(token, buffer_bytes(&http->token))) {
        return session_check_expiry(http->session);
    }
    http_close_session(http);
    http->has_token = token.length > 0;
    http->has_credential = has_credential;
    buffer_clear(&http->token);
    struct frontend_config config = http->config;
    config.certificates = certificates;
    int err = buffer_append(&http->token, token);
    if (err == 0) {
        err = frontend_open_session(&config, PROTOCOL_HTTP, token, &http->session);
    }
    if (err != 0) {
        return err;
    }
    session_set_late_text(http->session, "timed out: nothing was stored or read, because this node "
                                         "has not yet caught up with the cursor in wait-for");
    session_set_unpipelined(http->session);
    session_set_features(http->session, FEATURE_NUMBERS);
    return 0;
}

int http_use_token(struct http *http, struct bytes token)
{
    return use_credential(http, token, http->config.certificates);
}

int http_use_nothing(struct http *http)
{
    return use_credential(http, (struct bytes){0}, (struct bytes){0});
}

int http_use_derived_token(struct http *http, struct bytes token)
{
    int err = 0;
    if (http->session == NULL || token.length == 0 ||
        !bytes_equal(token, session_derived_token(http->session))) {
        http_close_session(http); // one that has served without a token is not used again
        err = http_use_nothing(http);
        if (err == 0) {
            err = session_set_derived_token(http->session, token);
        }
    }
    if (err == 0) {
        err = session_check_expiry(http->session);
    }
    if (err != 0) {
        http_close_session(http);
    }
    http->has_token = http->has_credential = err == 0;
    return err;
}

void http_end_route(struct http *http)
{
    const struct http_route *route = http->route;
    http->route = NULL;
    buffer_deinit(&http->deferred_head);
    buffer_deinit(&http->postponed);
    if (route != NULL && route->end != NULL) {
        route->end(http);
    }
}

unsigned http_retry_ms(const struct http *http)
{
    const char *name = http->config.peer_name ? http->config.peer_name : "";
    uint64_t seed = (uint64_t)service_now(http->config.service).ns;
    return RETRY_MS_MIN + (unsigned)(hash64_keyed(bytes_of_text(name), seed) % RETRY_MS_MORE);
}

// Replaces the session by a new one with the same token, so that changes of that token still reach
// the idle connection. Returns false if that has failed.
static bool renew_session(struct http *http)
{
    struct bytes derived = session_derived_token(http->session);
    bool is_derived = derived.length > 0;
    struct buffer token = {0};
    struct reason why;
    int err = buffer_append(&token, is_derived ? derived : buffer_bytes(&http->token));
    http_close_session(http);
    if (err == 0) {
        err = is_derived ? http_use_derived_token(http, buffer_bytes(&token))
                         : http_use_token(http, buffer_bytes(&token));
    }
    buffer_deinit(&token);
    return err == 0 && session_take_place(http->session, &http->frontend.place, &why);
}

void http_finish(struct http *http)
{
    http->since = service_now(http->config.service);
    http->is_receiving = false;
    http->is_unsubmitted_produce = false;
    http->waiting_events_length = 0;
    http_end_route(http);
    if (http->session != NULL && !session_is_idle(http->session)) {
        // Its remaining replies have no receiver.
        if (http->has_credential && http->keeps_alive) {
            http->keeps_alive = renew_session(http);
        } else {
            http_close_session(http);
        }
    }
    http->is_over = !http->keeps_alive || http->failure != 0;
    token_place_set_idle(&http->frontend.place, true);
}
