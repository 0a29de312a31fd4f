// Bounds the disk space that clients without any right to produce take with persistent sessions.
// Together they may add a part of the free space in the time for which a record lasts. Only growth
// counts, so a client that returns to its session, or makes it anew, needs no quota.
#pragma once

#include "server/frontend/mqtt/device.h"

#define TEXT_READER_QUOTA                                                                          \
    "tokens that only read have used this node's disk space for persistent sessions: use a "       \
    "session without an expiry, or ask an administrator for a right to produce"

// Notes the client's rights, and the session's size in the held records. Returns false if the
// session is new and must be refused.
bool reader_quota_admits(struct device *device);

// Whether the device's session may take more space.
bool reader_quota_allows_growth(struct device *device);

// Whether the session may have a further filter with a text of this length.
bool reader_quota_allows_filter(struct device *device, size_t length);

// A record of this length was submitted.
void reader_quota_charge(struct device *device, size_t length);
