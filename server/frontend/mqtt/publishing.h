// The way from the client to the log. The messages that have arrived together become one produce,
// with the session's record if that is due. Their answers are sent when it is stored.
#pragma once

#include "server/frontend/mqtt/device.h"

enum { RECEIVE_MAX = 1024 }; // announced to clients

// A packet was not taken. Offer it again when the device has had another turn.
enum { DEVICE_BUSY = 1 };

void publishing_init(struct publishing *publishing);
void publishing_deinit(struct publishing *publishing);

// Whether no further packet may add to the next produce.
bool publishing_is_full(const struct publishing *publishing);

// Whether messages of the client are not stored yet.
bool publishing_has_messages(const struct publishing *publishing);

// Whether everything is stored and answered.
bool publishing_is_idle(const struct publishing *publishing);

// Checks a message of the client, and appends its events. Returns their number, which is 0 for a
// topic that begins with '$'. ERR_MEMORY, or ERR_INVALID with a refusal.
int publishing_translate(const struct device *device, const struct mqtt_message *message,
                         struct buffer *out, struct mqtt_refusal *refusal) MUST_CHECK;

// These return 0 or DEVICE_BUSY.
int publishing_take_publish(struct device *device, const struct packet *packet) MUST_CHECK;
int publishing_take_pubrel(struct device *device, const struct packet *packet) MUST_CHECK;

// Adds a will's events to the next produce. ERR_MEMORY.
int publishing_add_will(struct device *device, struct bytes events, uint32_t count) MUST_CHECK;

// Submits the next produce, if it has anything and the session takes it.
void publishing_submit(struct device *device);

// Takes a reply, unless it is for another request.
void publishing_take_reply(struct device *device, const struct reply *reply);
