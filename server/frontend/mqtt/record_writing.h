// Writes the record of a device's session, and decides how often.
#pragma once

#include "server/frontend/mqtt/device.h"

// The session has made progress, which a later record should keep.
void record_note_progress(struct device *device);

// The record could not be stored. The connection goes on, and tries again in a while.
void record_postpone(struct device *device);

// Whether the next produce must have a record. Otherwise it asks for a turn when one is due.
bool record_is_due(struct device *device, struct instant now);

// Appends the device's current state as an event. ERR_MEMORY.
int record_append(struct device *device, struct buffer *out) MUST_CHECK;

// That record was submitted.
void record_note_written(struct device *device, size_t length, struct instant now);
