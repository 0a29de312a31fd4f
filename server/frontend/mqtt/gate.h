// Decides whether a client may connect at all. Its rights to each topic are checked later.
#pragma once

#include "server/frontend/frontend.h"
#include "server/frontend/mqtt/packet.h"

// Returns why the node's configuration keeps the client out, or NULL.
const char *mqtt_gate_denial(const struct frontend_config *config);

// Opens the session for a CONNECT, and counts the connection in `place`. ERR_INVALID with a
// refusal.
int mqtt_gate_open(const struct frontend_config *config, const struct packet_connect *connect,
                   struct token_place *place, struct session **session_out,
                   struct mqtt_refusal *refusal) MUST_CHECK;
