// The limits of enum connection_place, and moves between places. Internal to server/net.
#pragma once

#include "server/frontend/frontend.h"
#include "server/net/connection.h"

uint64_t places_max(const struct net *net, enum connection_place place);

// The take_reserved_place of frontend_config. `owner` is the connection.
bool places_take_reserved(void *owner, enum reserved_for client);
