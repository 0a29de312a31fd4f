// Tells whether MQTT's folders need any work, so that a node without MQTT pays nothing for them.
#pragma once

#include <stdbool.h>

struct store;

// Whether the log has ever held an event of these folders. Any thread.
bool store_has_mqtt(struct store *store);
