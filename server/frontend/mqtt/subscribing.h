// SUBSCRIBE and UNSUBSCRIBE, and the rights of a session's filters.
#pragma once

#include "server/frontend/mqtt/device.h"

// Takes either packet. Returns 0 or DEVICE_BUSY.
int subscribing_take(struct device *device, const struct packet *packet) MUST_CHECK;

// Suspends the stored filters that exceed the client's rights, and resumes the others, which can
// take the cursor back. ERR_MEMORY.
int subscribing_check_rights(struct device *device) MUST_CHECK;

// Ends the connection if a filter has lost or regained its right.
void subscribing_watch_rights(struct device *device);

// Whether the filters of this device and of the others in its loop take too much memory.
bool subscribing_exceeds_budget(const struct device *device);
