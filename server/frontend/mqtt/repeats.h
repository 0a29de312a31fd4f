// A message of QoS 2 that matches an inherited receipt is nearly always a repeat. But the client
// may have completed that exchange beyond a cut, and reused the packet id for an equal message. A
// node cannot rule out a cut at that moment. So it keeps the message in a RECORD_REPEAT, and
// publishes or drops it when it has the records of all members.
#pragma once

#include "server/frontend/mqtt/device.h"

// Appends the record that keeps this event. ERR_MEMORY.
int repeats_append(const struct device *device, uint16_t packet_id, uint64_t hash,
                   struct bytes event, struct buffer *out) MUST_CHECK;

// Asks for a recovery when the repeats that are stored now can be decided.
void repeats_await(struct broker *broker);
void repeats_advance(struct broker *broker);

// Whether the repeat can be decided. Otherwise it asks for a later recovery.
bool repeats_is_due(struct broker *broker, const struct session_record *repeat);

// Makes a recovered device, which has not started, decide this repeat. ERR_MEMORY.
int repeats_take(struct device *device, const struct mqtt_event *read) MUST_CHECK;

// That device holds the session's records. It ends the repeat, and publishes a new message in the
// same produce.
void repeats_decide(struct device *device);
