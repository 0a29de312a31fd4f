#include "server/session/access/absent_login.h"

#include "server/session/access/access.h"
#include "server/session/access/client_login.h"
#include "server/session/access/login_rights.h"
#include "server/session/access/token_table.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

// Returns false if the login is not valid.
static bool find_subject(const struct service *service, struct bytes login,
                         struct bytes *subject_out)
{
    struct bytes source;
    return service->access && login_name_split(login, &source, subject_out) &&
           trust_table_has_rules(access_trust(service->access), source) &&
           !trust_table_blocks(access_trust(service->access), source, *subject_out);
}

bool absent_login_is_valid(const struct service *service, struct bytes login)
{
    struct bytes subject;
    return find_subject(service, login, &subject);
}

bool absent_login_may_produce(const struct service *service, struct bytes login,
                              const struct uuid *rule, struct bytes name)
{
    struct bytes subject;
    if (!find_subject(service, login, &subject)) {
        return false;
    }
    const struct access_token *token = token_table_find_id(access_tokens(service->access), rule);
    struct rights *rights = NULL;
    const bool may_produce = token && token->is_rule &&
                             login_rights_add(&rights, &token->rights, subject) == 0 &&
                             (rights->is_admin || rights_cover_name(&rights->produce, name));
    login_rights_free(rights);
    return may_produce;
}

struct uuid session_rule_to_produce(const struct session *session, struct bytes name)
{
    const struct client_login *login = session->login;
    const struct uuid *rule;
    for (size_t i = 0; login && (rule = client_login_rule(login, i)) != NULL; i++) {
        if (absent_login_may_produce(session->service, bytes_of_text(login->name), rule, name)) {
            return *rule;
        }
    }
    return (struct uuid){0};
}

bool session_has_revoked_login(const struct session *session)
{
    return session->login && session->denied == &session->login->denial &&
           session->denied->code == WIRE_DENIED && !session->login->has_expired;
}
