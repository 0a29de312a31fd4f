// The life of a device: its turns take it from state to state.
#pragma once

#include "server/frontend/mqtt/device.h"

// Makes a device without a session and without a connection. Returns NULL without memory.
struct device *device_new(struct broker *broker);
void device_free(struct device *device); // with its session

// Begins to look for the session, once the device has its identity.
void device_start(struct device *device);

// Takes the session's items, and does what is due.
void device_turn(struct device *device);

// Whether the connection has said its last word, and should release the device.
bool device_has_closed(const struct device *device);

// The connection ends, or there never was one. The broker serves the device from now on.
void device_release(struct device *device);
