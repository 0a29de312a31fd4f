// SUBSCRIBE and UNSUBSCRIBE, and the rights of a session's filters.
#pragma once

#include "server/frontend/mqtt/device.h"

// Takes either packet. Returns 0 or DEVICE_BUSY.
int subscribing_take(struct device *device, const struct packet *packet) MUST_CHECK;

// Removes the stored filters that exceed the client's rights.
void subscribing_check_rights(struct device *device);

// Whether the filters of this device and of the others in its loop take too much memory.
bool subscribing_exceeds_budget(const struct device *device);
