// Who may continue an MQTT session, and whose will may still be published.
#pragma once

#include "proto/model/mqtt/session_record.h"

struct service;
struct session;

// Describes the session's client, which must not be denied. The name is valid until the service
// adopts another access. ERR_MEMORY.
int login_of_session(const struct session *session, struct session_login *login_out) MUST_CHECK;

// Notes the rule that allows this will, if the session's client has a JWT or a certificate.
void login_note_will(struct session_login *login, const struct session *session,
                     struct bytes events);

// Marks a login without a token as that of the node's own socket, whose will needs no token.
void login_mark_administrator(struct session_login *login);

// Whether `successor` is the same login as `holder` or may do everything, or both are tokens with
// equal rights. A session that was made without a token belongs to nobody.
bool login_may_take_over(const struct session_login *successor, const struct session_login *holder);

// Whether the login's token is still valid, or its source still admits it.
bool login_is_valid(const struct service *service, const struct session_login *login);

// Whether the login may produce the first of these events now, and at this node.
bool login_may_publish(const struct service *service, const struct session_login *login,
                       struct bytes events);

// Whether the session's client may produce the first of these events.
bool session_may_publish(const struct session *session, struct bytes events);
