// Who may do what: tokens, logins, their rights, and whether clients need any (docs/access.md).
#pragma once

#include "client.h"
#include "outcomes.h"
#include "request.h"
#include "values.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum weir_access_kind {
    WEIR_ACCESS_LIST = 0,   // all tokens: weir_result_token
    WEIR_ACCESS_ADD = 1,    // make a token; with `source`, a rule for logins
    WEIR_ACCESS_CHANGE = 2, // replace those rights or terms that are given, and the expiry
    WEIR_ACCESS_REMOVE = 3, // a token, a rule, or a source with its rules; for good
    WEIR_ACCESS_ON = 4,     // from now on, all clients of the cluster need a token
    WEIR_ACCESS_OFF = 5,
    WEIR_ACCESS_SOCKET = 6,   // where the Unix socket of the connected node is
    WEIR_ACCESS_CLIENTS = 7,  // that node's connections and bytes by token: weir_result_client
    WEIR_ACCESS_SESSIONS = 8, // a page of the MQTT sessions: weir_result_mqtt_session
    WEIR_ACCESS_DELETE_SESSION = 9, // see weir_result_unreached; WEIR_ERR_NOT_FOUND
    // Logins need cluster format 5. Otherwise the result is WEIR_ERR_UNSUPPORTED.
    WEIR_ACCESS_TRUST = 10, // add a source of logins: an issuer of JWTs, or an authority
    WEIR_ACCESS_BLOCK = 11, // refuse the `login` of the source `name`, until `expires_ms`
    WEIR_ACCESS_UNBLOCK = 12,
    WEIR_ACCESS_LOGINS = 13, // all sources, rules and blocks: weir_result_login
};

#define WEIR_SAME_EXPIRY UINT64_MAX
#define WEIR_UNLIMITED UINT64_MAX

struct weir_access_action {
    size_t size;
    enum weir_access_kind kind;
    const char *name; // of the token, rule or source: 1 to 64 letters, digits, '.', '_'
                      // and '-'. DELETE_SESSION: the client id. SESSIONS: NULL for the first page,
                      // or the `text` of the last answer
    // For ADD and CHANGE. Rights are names ("/orders/7") and whole subtrees ("/orders/**", "**"),
    // at most 32 each. In a name, a backslash precedes each of * ? [ and itself.
    const char *const *produce; // where it may produce to
    size_t produce_count;
    const char *const *consume; // what it may read, also through durable subscriptions
    size_t consume_count;
    bool is_admin;           // it may do everything
    uint64_t expires_ms;     // UTC; 0: never; CHANGE: WEIR_SAME_EXPIRY: as before
    bool is_for_url;         // it may be sent in a URL: it either consumes or produces, and expires
    const char *const *trim; // where the events that it produces may have a time to live
    size_t trim_count;
    bool may_monitor; // it may read metrics and status, also of the cluster
    // 1: it may sign derived tokens. CHANGE can only give this to a token that was added with it.
    uint64_t may_delegate; // this wide, so that it lies past the earlier padding
    // It may read these, but not use durable subscriptions. At most 32 together with `consume`.
    const char *const *read;
    size_t read_count;
    bool is_literal; // each right is one name as it stands, even "/users/**": for ids from outside
    // Connections at each node, at most UINT32_MAX, or WEIR_UNLIMITED; 0: as before. A limit needs
    // format 4, and is refused for an administrator.
    uint64_t connections_max;

    // The terms of a source, for TRUST and CHANGE: an issuer and an audience, or an authority.
    const char *issuer;    // its https URL, exactly as the JWTs have it
    const char *audience;  // which the JWTs must name
    const char *issuer_ca; // PEM text: the nodes trust only these when they fetch the issuer's keys
    const char *keys;      // a JSON set of public keys, if the nodes are not to fetch them
    const char *authority; // PEM text: the certificates that sign those of the clients
    // The terms of a rule, for ADD and CHANGE. "{name}" in its rights stands for the login's name.
    const char *source;        // only for ADD
    const char *const *claims; // at most 8, each "NAME=VALUE"; a JWT must have all of them
    size_t claims_count;
    uint64_t is_for_anyone; // 1: every JWT of the source matches
    const char *login;      // for BLOCK and UNBLOCK: a JWT's `sub`, or a certificate's common name
};

// Asks about tokens, or changes them, on all nodes of the cluster. The client must be an
// administrator: by its token, or on the node's Unix socket as the node's user or root. Only SOCKET
// needs no rights, but the same machine, and CLIENTS and SESSIONS need the right to monitor. These,
// LIST and LOGINS only read. The others are never repeated: their result is WEIR_ERR_CLOSED if the
// connection was lost before they were sent, and WEIR_ERR_UNKNOWN if it was lost before the answer.
// WEIR_ERR_DENIED: the client may not do this, or it cannot be done; the text says why.
WEIR_API int weir_access(struct weir *weir, const struct weir_access_action *action,
                         const struct weir_request_options *options,
                         uint64_t *ticket_out) WEIR_MUST_CHECK;

struct weir_access_answer {
    bool is_on;             // clients need a token
    const char *token;      // ADD of a token: its text, which no later answer has; otherwise NULL
    struct weir_bytes text; // for people: what was done, and which nodes know it. SOCKET: the path;
                            // empty: there is no socket, or the client is on another machine.
                            // SESSIONS: names the next page; empty after the last
    uint64_t clients_omitted; // CLIENTS: tokens beyond the 1,000 busiest
};

// The rights are written as weir_access takes them without `is_literal`.
struct weir_token {
    struct weir_bytes name;
    const struct weir_bytes *produce;
    size_t produce_count;
    const struct weir_bytes *consume;
    size_t consume_count;
    bool is_admin;
    bool is_for_url;
    uint64_t expires_ms; // UTC; 0: never
    const struct weir_bytes *trim;
    size_t trim_count;
    bool may_monitor;
    bool may_delegate;
    const struct weir_bytes *read;
    size_t read_count;
    uint64_t connections_max; // at each node; 0: no limit
};

// ACCESS, from LIST: takes the next token, like weir_result_event.
WEIR_API int weir_result_token(const struct weir_result *result,
                               const struct weir_token **token_out) WEIR_MUST_CHECK;

enum weir_login_kind { WEIR_LOGIN_SOURCE = 0, WEIR_LOGIN_RULE = 1, WEIR_LOGIN_BLOCK = 2 };

// A source, a rule or a block, with the terms of weir_access_action. Those of other kinds are
// empty.
struct weir_login_row {
    enum weir_login_kind kind;
    struct weir_bytes name; // a block has the name of its source
    uint64_t expires_ms;    // UTC; 0: never
    struct weir_bytes issuer;
    struct weir_bytes audience;
    struct weir_bytes issuer_ca;
    struct weir_bytes keys; // the fixed keys, or those that the nodes have fetched
    bool has_fixed_keys;
    struct weir_bytes authority;
    struct weir_bytes source;
    const struct weir_bytes *claims;
    size_t claims_count;
    bool is_for_anyone;
    const struct weir_token *rights; // of a rule; otherwise NULL
    struct weir_bytes login;
    struct weir_bytes encoded; // the whole row, as docs/protocol.md describes it
};

// ACCESS, from LOGINS: takes the next source, rule or block, like weir_result_event.
WEIR_API int weir_result_login(const struct weir_result *result,
                               const struct weir_login_row **row_out) WEIR_MUST_CHECK;

// The use that a token has made of a node since its start, including its derived tokens.
struct weir_client_usage {
    struct weir_bytes token; // its name; "(none)" for the clients without a valid token
    uint64_t connections;
    uint64_t connections_max; // 0: no limit
    uint64_t received_bytes;  // by the node
    uint64_t sent_bytes;
    uint64_t refused; // connections beyond the limit
    uint64_t devices; // the connections of MQTT, among `connections`
};

// ACCESS, from CLIENTS: takes the next token, like weir_result_event. The busiest comes first.
WEIR_API int weir_result_client(const struct weir_result *result,
                                const struct weir_client_usage **usage_out) WEIR_MUST_CHECK;

// An MQTT session that is connected, or that its client can resume. Times are UTC.
struct weir_mqtt_session {
    struct weir_bytes client_id;
    struct weir_bytes token;   // its name; empty: none
    struct weir_bytes address; // of the client
    bool is_connected;
    uint16_t actor;      // of the node that has or had the connection
    uint64_t since_ms;   // when that connection began, or ended
    uint64_t expires_ms; // 0 while it is connected
    uint32_t filters_count;
};

// ACCESS, from SESSIONS: takes the next session, like weir_result_event. The order has no meaning,
// and a page may be empty although another follows.
WEIR_API int weir_result_mqtt_session(const struct weir_result *result,
                                      const struct weir_mqtt_session **session_out) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
