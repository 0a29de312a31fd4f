// Bounds the memory that a loop's devices hold outside the budgets of the network and the service.
// Each kind has a share of the loop. Small messages, wills and records pass even if it is used up.
#pragma once

#include "server/frontend/mqtt/device.h"

// Brings the device's part of the sums up to date. A device that is done has no part.
void budget_count(struct device *device);

// Whether the device may hold so many more bytes of that kind.
bool budget_allows(const struct device *device, enum budget_kind kind, size_t length);

// Whether the ended connections leave room for a new one.
bool budget_allows_connection(const struct broker *broker);
