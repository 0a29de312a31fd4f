// Judges a login by its name alone, for the sessions and wills of MQTT, which outlive a connection.
// The credential is gone by then, so its expiry and its claims play no part.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/cluster/uuid.h"

struct service;
struct session;

// Whether its source is trusted, has any rule, and has not blocked it. False for the name of a
// token.
bool absent_login_is_valid(const struct service *service, struct bytes login);

// Whether it is valid, and this rule lets it produce to the namespace.
bool absent_login_may_produce(const struct service *service, struct bytes login,
                              const struct uuid *rule, struct bytes name);

// Returns the first rule that lets the session's login produce to the namespace, or zeros.
struct uuid session_rule_to_produce(const struct session *session, struct bytes name);

// Whether the session's login is refused for another reason than its expiry.
bool session_has_revoked_login(const struct session *session);
