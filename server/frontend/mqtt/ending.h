// What follows a connection: the session's last record, and the will.
#pragma once

#include "server/frontend/mqtt/device.h"

// The connection has ended, and its produces are answered.
void ending_begin(struct device *device);

// The records of a recovered device are held. It continues with this node's, unless a later
// connection has the session.
void ending_recover(struct device *device);

// For DEVICE_ENDING and DEVICE_DELAYING.
void ending_advance(struct device *device);
