#include "server/frontend/mqtt/login.h"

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
        login_out->name = token->name;
        memcpy(login_out->token_hash, token->hash, HMAC_LENGTH);
    }
    if (rights && (rights_encode(rights, &encoded) ||
                   sha256(buffer_bytes(&encoded), login_out->rights_hash))) {
        return ERR_MEMORY;
    }
    return 0;
}

void login_mark_administrator(struct session_login *login)
{
    if (login->name.length == 0) {
        login->token_hash[0] = ADMINISTRATOR_MARK;
    }
}

bool login_may_take_over(const struct session_login *successor, const struct session_login *holder)
{
    static const uint8_t EVERYTHING[HMAC_LENGTH];
    return holder->name.length == 0 || bytes_equal(successor->name, holder->name) ||
           memcmp(successor->rights_hash, EVERYTHING, HMAC_LENGTH) == 0 ||
           memcmp(successor->rights_hash, holder->rights_hash, HMAC_LENGTH) == 0;
}

static const struct access_token *find_token(const struct service *service,
                                             const struct session_login *login)
{
    return service_find_token(service, login->token_hash);
}

bool login_is_valid(const struct service *service, const struct session_login *login)
{
    return login->name.length > 0 ? find_token(service, login) != NULL : service_is_open(service);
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
    return token &&
           (token->rights.is_admin || rights_cover_name(&token->rights.produce, event.name));
}
