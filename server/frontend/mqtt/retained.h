// Sends retained values: all of them to a new subscription, and the current value of a topic whose
// messages have come late or out of order.
#pragma once

#include "server/frontend/mqtt/sending.h"

void retained_deinit(struct device *device);

// Whether the tail must wait, so that no value is sent after a newer message.
bool retained_holds_tail(const struct device *device);

// Begins the next read, if one is due.
void retained_open(struct device *device);

// Whether the message of this retained copy was noted, so that the copy tells nothing new.
bool retained_has_original(const struct device *device, struct event_id copy);

// Notes a message with the retain flag from the tail, which was sent or was skipped for its age. A
// copy without its original is noted as skipped.
void retained_note_message(struct device *device, const struct mqtt_sending *sending, bool is_sent);

// Takes an event of the read. Returns false if it must wait.
bool retained_send(struct device *device, const struct mqtt_event *read, uint64_t now_ms);

// Ends a read that is done, and notes when the client has all values.
void retained_settle(struct device *device);

// Takes an item of the read.
void retained_take_item(struct device *device, struct session_item *item);

// Stops the read if the client has not taken its block by the deadline, which may be INSTANT_NEVER.
// retained_open continues the read after that block.
struct instant retained_deadline(const struct device *device);
void retained_pause_if_slow(struct device *device);
