// Serves what has no connection: the watcher of records, the wait for the members, the devices that
// end, and those that an earlier run of the node or a retired node has left open.
#pragma once

#include "server/frontend/mqtt/broker.h"

// Returns the loop's broker, which it makes when first asked. Returns NULL without memory.
struct broker *broker_of(struct service *service, const struct mqtt_settings *settings);

// Ends the sessions that were connected when the node stopped, and publishes their wills.
// ERR_MEMORY.
int broker_recover(struct service *service, const struct mqtt_settings *settings) MUST_CHECK;
