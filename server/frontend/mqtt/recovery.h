// Finds the work that waits only in records: the connections that a crash or a retired node has
// left open, and the wills that are due. It makes a device for each, which ends the connection.
#pragma once

#include "server/frontend/mqtt/broker.h"

void recovery_take_item(struct broker *broker, struct session_item *item);

// Begins a search if one is due, and goes on with it.
void recovery_advance(struct broker *broker);
