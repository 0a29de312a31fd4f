#include "server/frontend/mqtt/login.h"

#include "server/session/access/absent_login.h"
#include "server/session/access/access.h"
#include "server/session/access/token_table.h"
#include "server/session/node_facts.h"
#include "server/session/service.h"

enum { ADMINISTRATOR_MARK = 1 }; // in the hash, which is otherwise zeros without a token

int login_of_session(const struct session *session, struct session_login *login_out)
{
    const struct access_token *token = session_valid_token(session);
    const struct rights *rights = session_rights(session);
    __attribute__((cleanup(buffer_deinit))) struct buffer encoded = {0};
    *login_out = (struct session_login){0};
    if (token) {
        login_out->name = session_token_name(session);
        memcpy(login_out->token_hash, token->hash, HMAC_LENGTH);
    }
    if (rights && (rights_encode(rights, &encoded) ||
                   sha256(buffer_bytes(&encoded), login_out->rights_hash))) {
        return ERR_MEMORY;
    }
    return 0;
}

void login_note_will(struct session_login *login, const struct session *session,
                     struct bytes events)
{
    struct event event;
    event_next_trusted(&events, &event);
    const struct uuid rule = session_rule_to_produce(session, event.name);
    if (!uuid_is_zero(&rule)) {
        memcpy(login->token_hash, rule.bytes, sizeof rule.bytes);
    }
}

void login_mark_administrator(struct session_login *login)
{
    if (login->name.length == 0) {
        login->token_hash[0] = ADMINISTRATOR_MARK;
    }
}

static bool is_of_token(const struct session_login *login)
{
    return login->name.length > 0 && !memchr(login->name.data, ':', login->name.length);
}

bool login_may_take_over(const struct session_login *successor, const struct session_login *holder)
{
    static const uint8_t EVERYTHING[HMAC_LENGTH];
    if (holder->name.length == 0 || bytes_equal(successor->name, holder->name) ||
        memcmp(successor->rights_hash, EVERYTHING, HMAC_LENGTH) == 0) {
        return true;
    }
    // A token is replaced by one with equal rights, but a rule gives equal rights to strangers.
    return is_of_token(holder) && is_of_token(successor) &&
           memcmp(successor->rights_hash, holder->rights_hash, HMAC_LENGTH) == 0;
}

static const struct access_token *find_token(const struct service *service,
                                             const struct session_login *login)
{
    return service_find_token(service, login->token_hash);
}

bool login_is_valid(const struct service *service, const struct session_login *login)
{
    if (login->name.length == 0) {
        return service_is_open(service);
    }
    return find_token(service, login) != NULL || absent_login_is_valid(service, login->name);
}

bool login_may_publish(const struct service *service, const struct session_login *login,
                       struct bytes events)
{
    struct event event;
    if (event_next(&events, &event) || event.data.length > service_data_bytes_max(service)) {
        return false;
    }
    if (login->name.length == 0) {
        return login->token_hash[0] == ADMINISTRATOR_MARK || service_is_open(service);
    }
    const struct access_token *token = find_token(service, login);
    if (token) {
        return token->rights.is_admin || rights_cover_name(&token->rights.produce, event.name);
    }
    struct uuid rule;
    memcpy(rule.bytes, login->token_hash, sizeof rule.bytes);
    return absent_login_may_produce(service, login->name, &rule, event.name);
}

bool session_may_publish(const struct session *session, struct bytes events)
{
    const struct rights *rights = session_rights(session);
    struct event event;
    return event_next(&events, &event) == 0 &&
           (!rights || rights_cover_name(&rights->produce, event.name));
}
