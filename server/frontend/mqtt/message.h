// Translates between MQTT's messages and events. The topic `a/b` is the namespace `/a/b`, and the
// QoS, the retain flag and the properties are attributes (docs/mqtt.md).
#pragma once

#include "proto/model/events/event.h"
#include "server/frontend/mqtt/packet.h"

enum {
    TOPIC_BYTES_MAX = 1008, // so that the name of its retained copy is a valid namespace
};

// The attributes that the node adds to a message.
struct message_marks {
    struct bytes client_id;            // as `mqtt-client`; empty: none
    const struct attribute *transient; // for the message itself, not for its copy; may be NULL
};

// Appends the message as an event. A retained one is followed by its copy below RETAINED_PREFIX,
// which expires after 30 days if it is empty. Returns the number of events, which event_validate
// accepts but for their system names. The topic must not begin with '$'. ERR_MEMORY, or ERR_INVALID
// with a refusal that PUBACK may carry: the topic, the payload or the properties exceed the limits
// of an event. After an error, `out` is as it was.
int message_append_events(struct buffer *out, const struct mqtt_message *message,
                          const struct message_marks *marks, uint64_t data_bytes_max,
                          struct mqtt_refusal *refusal) MUST_CHECK;

// An event or a retained copy, seen as a message. The views point into the event.
struct event_message {
    struct bytes topic;
    struct bytes client_id; // empty: unknown
    uint8_t qos;            // 1 unless the event names 0 or 2
    bool is_retained;
    bool has_expiry;
    uint32_t expiry_s;
    bool is_plain; // no other attribute is a property, so message_append_head need not look
};

// Returns false if the namespace is not a valid topic, begins with "/$" but is not a retained copy,
// or is the position of a link.
bool message_of_event(const struct event *event, struct event_message *message_out);

// How one client gets a message.
struct message_delivery {
    uint8_t qos;
    uint16_t packet_id; // with QoS 1
    bool is_retained;
    bool is_repeat;
    uint32_t expiry_s; // the remaining time, if the message has an expiry
    const uint32_t *subscription_ids;
    uint32_t subscription_ids_count;
};

// Appends a PUBLISH without its payload, which is the event's data. Attributes that MQTT cannot
// carry are left out, and so are the system's. Returns MESSAGE_TOO_LARGE if the whole packet
// exceeds the receiver's maximum, or ERR_MEMORY; `out` is then as it was.
enum { MESSAGE_TOO_LARGE = 1 };
int message_append_head(struct buffer *out, const struct packet_receiver *receiver,
                        const struct event *event, const struct event_message *message,
                        const struct message_delivery *delivery) MUST_CHECK;
