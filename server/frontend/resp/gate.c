// Decides whether a client may send commands at all. The session checks the rights to each key.

#include "server/frontend/resp/resp.h"
#include "server/session/readiness.h"

#define TEXT_NO_PLACE "ERR max number of clients reached: "

// Returns why the node's configuration keeps the client out, or NULL.
static const char *denial_of(const struct resp *resp)
{
    const struct frontend_config *config = &resp->config;
    if (resp->settings->openness == RESP_OFF) {
        return "the Redis protocol is turned off on this node: its configuration says redis: off";
    }
    if (config->refusal != NULL) {
        return config->refusal;
    }
    if (!config->is_local && resp->settings->openness != RESP_OPEN &&
        service_is_open(config->service)) {
        return "Redis clients on other machines are refused as long as clients need no token: give "
               "yours tokens (weir access add) and run weir access on, or write redis: open into "
               "this node's configuration";
    }
    return NULL;
}

bool resp_gate_refuses(const struct resp *resp, struct reason *error_out)
{
    const char *denial = denial_of(resp);
    if (denial != NULL) {
        reason_set(error_out, ERR_DENIED, "DENIED %s", denial);
        return true;
    }
    if (resp->config.no_place != NULL) {
        reason_set(error_out, ERR_BUSY, TEXT_NO_PLACE "%s", resp->config.no_place);
        return true;
    }
    return false;
}

int resp_gate(struct resp_call *call)
{
    struct resp *resp = call->resp;
    struct reason error;
    if (resp_gate_refuses(resp, &error)) { // access was turned off while the call waited
        resp_fail(call, "%s", error.text);
        return RESP_CLOSE;
    }
    bool needs_token = call->command == NULL || call->command->right != RESP_RIGHT_NONE;
    if (needs_token && resp->is_beyond_rule_limit) {
        resp_fail(
            call, TEXT_NO_PLACE
            "the rule for this certificate has its maximum of connections at this node: close "
            "some, or ask an administrator to raise it (weir access change --connections)");
        return RESP_CLOSE;
    }
    if (needs_token && session_denial(resp->session) != NULL) {
        return resp_fail_denied(call);
    }
    // Some libraries ignore a refused SELECT, and would use the keys of another application. They
    // can still finish connecting, so that the program gets this error from its first command.
    if (resp->has_other_database && needs_token && call->command != NULL &&
        call->command->right != RESP_RIGHT_TOKEN) {
        return resp_fail(call, "ERR this connection's SELECT was refused, because weir has only "
                               "database 0: configure database 0, or send SELECT 0");
    }
    // A write that is under way when the node shuts down has an unknown outcome.
    bool is_write = call->command != NULL && call->command->pipeline == RESP_APPENDS;
    if (is_write && !resp->settings->has_stop_delay &&
        readiness_is_stopping(resp->config.service)) {
        resp_fail(call, "TRYAGAIN nothing was stored: " TEXT_NODE_STOPPING);
        return RESP_CLOSE;
    }
    return RESP_WAITING;
}

void resp_drop_listener(struct resp *resp)
{
    if (resp->listener != NULL) {
        resp->listener->free(resp->listener);
        resp->listener = NULL;
    }
}

int resp_use_token(struct resp *resp, struct bytes token, struct reason *error_out)
{
    struct session *session;
    int err = frontend_open_session(&resp->config, PROTOCOL_RESP, token, &session);
    if (err != 0) {
        return err;
    }
    const struct denial *denial = token.length > 0 ? session_denial(session) : NULL;
    struct reason why;
    if (denial != NULL) {
        err = reason_set(error_out, ERR_DENIED, "%s %s",
                         denial->code == WIRE_DENIED ? "WRONGPASS" : "LOADING", denial->text);
    } else if (!session_take_place(session, &resp->frontend.place, &why)) {
        err = reason_set(error_out, ERR_BUSY, TEXT_NO_PLACE "%s", why.text);
    }
    if (err != 0) {
        session_close(session);
        return err;
    }
    session_set_features(session, FEATURE_NUMBERS | FEATURE_GONE);
    session_ignore_gaps(session);
    if (resp->session != NULL) {
        session_inherit_writes(session, resp->session);
    }
    resp_drop_listener(resp);
    session_close(resp->session);
    resp->session = session;
    resp->is_beyond_rule_limit = false;
    resp->has_token = token.length > 0 || resp->config.certificates.length > 0;
    return 0;
}
