#include "server/frontend/frontend.h"

#include "server/session/access/access.h"
#include "server/turn.h"

int frontend_log_in(struct session *session, struct bytes token, struct bytes certificates)
{
    if (token.length == TOKEN_LENGTH || token.length + certificates.length == 0) {
        return session_set_token(session, token);
    }
    int err = session_set_login(session, token, certificates);
    return err ? err : session_check_expiry(session);
}

int frontend_open_session(const struct frontend_config *config, enum protocol protocol,
                          struct bytes token, struct session **session_out)
{
    struct session *session;
    service_adopt_access(config->service);
    int err = session_open(config->service, config->owner, &session);
    if (err) {
        return err;
    }
    session_set_protocol(session, protocol);
    if (config->is_local) {
        session_set_local(session);
    }
    if (config->is_administrator) {
        session_set_administrator(session);
    }
    session_set_client(session, config->peer_name ? config->peer_name : "");
    session_set_address(session, config->peer_name ? config->peer_name : "");
    err = frontend_log_in(session, token, config->certificates);
    if (err) {
        session_close(session);
        return err;
    }
    *session_out = session;
    return 0;
}
