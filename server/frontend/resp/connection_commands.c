// Commands about the connection itself: its protocol version, token and name.

#include "proto/model/access/token.h"
#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/handlers.h"
#include "server/session/access/token_log.h"

enum { RESP_NAME_BYTES_MAX = 1024 };

// Returns RESP_WAITING if the connection now has the token. Otherwise it returns the outcome of the
// call, which has its error.
static int try_token(struct resp_call *call, struct bytes given)
{
    struct resp *resp = call->resp;
    uint8_t room[TOKEN_LENGTH];
    struct bytes token;
    struct reason reason;
    if (token_of_text(given, room, &token, &reason) != 0) {
        const char *client = resp->config.peer_name != NULL ? resp->config.peer_name : "";
        token_log_refusal(resp->config.service, client, "it does not have the form of a token");
        return resp_fail(call, "WRONGPASS the password must be a weir token or a JWT: %s",
                         reason.text);
    }
    int err = resp_use_token(resp, token, &reason);
    if (err == 0) {
        return RESP_WAITING;
    }
    int outcome = resp_fail(call, "%s", err == ERR_MEMORY ? "OOM " TEXT_NO_MEMORY : reason.text);
    // Each forged signature costs its sender a connection.
    return err == ERR_BUSY || token.length > TOKEN_LENGTH ? RESP_CLOSE : outcome;
}

// A token decides, so after a wrong one the connection must not go on with its certificate.
static int accept_token(struct resp_call *call, struct bytes given)
{
    int outcome = try_token(call, given);
    return outcome == RESP_DONE && call->resp->config.certificates.length > 0 ? RESP_CLOSE
                                                                              : outcome;
}

// Returns true if the name is valid. Otherwise the call has its error.
static bool check_name(struct resp_call *call, struct bytes name)
{
    if (name.length > RESP_NAME_BYTES_MAX) {
        resp_fail(call, "ERR a client name has at most %d bytes", RESP_NAME_BYTES_MAX);
        return false;
    }
    for (size_t i = 0; i < name.length; i++) {
        if (name.data[i] < '!' || name.data[i] > '~') {
            resp_fail(call,
                      "ERR Client names cannot contain spaces, newlines or special characters.");
            return false;
        }
    }
    return true;
}

static int set_name(struct resp *resp, struct bytes name)
{
    buffer_clear(&resp->name);
    return buffer_append(&resp->name, name);
}

// The user name is ignored: the token says who the client is.
static int run_auth(struct resp_call *call)
{
    if (call->args_count > 3) {
        return resp_fail_syntax(call);
    }
    int outcome = accept_token(call, call->args[call->args_count - 1]);
    if (outcome != RESP_WAITING) {
        return outcome;
    }
    resp_write_ok(&call->reply);
    return RESP_DONE;
}

const struct resp_handler RESP_AUTH = {.run = run_auth};

static void write_hello(struct resp_call *call)
{
    struct resp_reply *reply = &call->reply;
    resp_write_map(reply, 7);
    resp_write_text(reply, "server");
    resp_write_text(reply, "weir");
    resp_write_text(reply, "version");
    resp_write_text(reply, RESP_REDIS_VERSION);
    resp_write_text(reply, "proto");
    resp_write_integer(reply, call->resp->protocol);
    resp_write_text(reply, "id");
    resp_write_integer(reply, (int64_t)call->resp->client_id);
    resp_write_text(reply, "mode");
    resp_write_text(reply, "standalone");
    resp_write_text(reply, "role");
    resp_write_text(reply, "master");
    resp_write_text(reply, "modules");
    resp_write_array(reply, 0);
}

static int run_hello(struct resp_call *call)
{
    struct resp *resp = call->resp;
    const struct bytes *token = NULL;
    const struct bytes *name = NULL;
    int64_t protocol = resp->protocol;
    resp->is_redis_library = true;
    if (call->args_count > 1 && !resp_argument_integer(call->args[1], &protocol)) {
        return resp_fail(call, "ERR Protocol version is not an integer or out of range");
    }
    if (protocol != 2 && protocol != 3) {
        return resp_fail(call, "NOPROTO unsupported protocol version");
    }
    for (uint32_t i = 2; i < call->args_count; i++) {
        uint32_t following = call->args_count - i - 1;
        if (resp_argument_is(call->args[i], "auth") && following >= 2) {
            i += 2;
            token = &call->args[i];
        } else if (resp_argument_is(call->args[i], "setname") && following >= 1) {
            name = &call->args[++i];
        } else {
            return resp_fail(call, "ERR Syntax error in HELLO option '%.*s'",
                             RESP_SHOWN(call->args[i]));
        }
    }
    if (name != NULL && !check_name(call, *name)) {
        return RESP_DONE;
    }
    int outcome = token != NULL ? accept_token(call, *token) : RESP_WAITING;
    if (outcome != RESP_WAITING) {
        return outcome;
    }
    if (session_denial(resp->session) != NULL) {
        return resp_fail_denied(call);
    }
    int err = name != NULL ? set_name(resp, *name) : 0;
    if (err != 0) {
        return err;
    }
    resp->protocol = (unsigned)protocol;
    call->reply.protocol = resp->protocol;
    write_hello(call);
    return RESP_DONE;
}

const struct resp_handler RESP_HELLO = {.run = run_hello};

static int run_client(struct resp_call *call)
{
    struct resp *resp = call->resp;
    struct bytes action = call->args[1];
    resp->is_redis_library = true;
    if (resp_argument_is(action, "id")) {
        if (call->args_count != 2) {
            return resp_fail_arity(call, "client|id");
        }
        resp_write_integer(&call->reply, (int64_t)resp->client_id);
        return RESP_DONE;
    }
    if (resp_argument_is(action, "getname")) {
        if (call->args_count != 2) {
            return resp_fail_arity(call, "client|getname");
        }
        if (resp->name.length == 0) {
            resp_write_null(&call->reply);
        } else {
            resp_write_bulk(&call->reply, buffer_bytes(&resp->name));
        }
        return RESP_DONE;
    }
    if (resp_argument_is(action, "setname")) {
        if (call->args_count != 3) {
            return resp_fail_arity(call, "client|setname");
        }
        if (!check_name(call, call->args[2])) {
            return RESP_DONE;
        }
        resp_write_ok(&call->reply);
        return set_name(resp, call->args[2]);
    }
    if (resp_argument_is(action, "setinfo")) { // only CLIENT LIST and CLIENT INFO would show it
        if (call->args_count != 4) {
            return resp_fail_arity(call, "client|setinfo");
        }
        resp_write_ok(&call->reply);
        return RESP_DONE;
    }
    return resp_fail(call,
                     "ERR unknown subcommand '%.*s'. weir serves only CLIENT ID, GETNAME, SETNAME "
                     "and SETINFO",
                     RESP_SHOWN(action));
}

const struct resp_handler RESP_CLIENT = {.run = run_client};

static int run_reset(struct resp_call *call)
{
    struct resp *resp = call->resp;
    int err = resp_use_token(resp, bytes_of(NULL, 0), NULL);
    if (err != 0) {
        return err;
    }
    resp_drop_multi_calls(resp);
    resp->is_in_multi = false;
    resp->has_multi_failed = false;
    resp->has_other_database = false;
    resp->protocol = 2;
    buffer_deinit(&resp->name);
    resp_write_simple(&call->reply, bytes_of_text("RESET"));
    // Each check of a wrong certificate costs its sender a connection.
    return resp->has_token && session_denial(resp->session) ? RESP_CLOSE : RESP_DONE;
}

const struct resp_handler RESP_RESET = {.run = run_reset};

static int run_quit(struct resp_call *call)
{
    resp_write_ok(&call->reply);
    return RESP_CLOSE;
}

const struct resp_handler RESP_QUIT = {.run = run_quit};

static int run_select(struct resp_call *call)
{
    int64_t database;
    if (!resp_argument_integer(call->args[1], &database)) {
        return resp_fail_integer(call);
    }
    call->resp->has_other_database = database != 0;
    if (database != 0) {
        return resp_fail(call, "ERR DB index is out of range: weir has only database 0, so "
                               "separate your keys by a prefix");
    }
    resp_write_ok(&call->reply);
    return RESP_DONE;
}

const struct resp_handler RESP_SELECT = {.run = run_select};

// READONLY and READWRITE. Every node serves reads and writes, so neither changes anything.
static int run_readonly(struct resp_call *call)
{
    resp_write_ok(&call->reply);
    return RESP_DONE;
}

const struct resp_handler RESP_READONLY = {.run = run_readonly};

static int run_echo(struct resp_call *call)
{
    resp_write_bulk(&call->reply, call->args[1]);
    return RESP_DONE;
}

const struct resp_handler RESP_ECHO = {.run = run_echo};

static int run_ping(struct resp_call *call)
{
    if (call->args_count > 2) {
        return resp_fail_arity(call, "ping");
    }
    if (call->args_count == 2) {
        resp_write_bulk(&call->reply, call->args[1]);
    } else {
        resp_write_simple(&call->reply, bytes_of_text("PONG"));
    }
    return RESP_DONE;
}

const struct resp_handler RESP_PING = {.run = run_ping};
