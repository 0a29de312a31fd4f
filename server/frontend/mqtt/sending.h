// Sends one event to a client, for all of its filters that match.
#pragma once

#include "server/frontend/mqtt/device.h"
#include "server/frontend/mqtt/message.h"

// An event, and the filters that take it.
struct mqtt_sending {
    const struct mqtt_reader *reader;
    struct mqtt_event read;
    struct event_message message;
    bool has_filter;
    bool is_queued;    // it is of QoS 1, and one of those filters is or was
    uint8_t options;   // of any of those filters
    uint64_t since_ms; // of the oldest
    uint64_t since_counter;
};

// Returns false if the event is not a message.
bool sending_begin(struct mqtt_sending *sending, struct device *device,
                   const struct mqtt_reader *reader, const struct mqtt_event *read);

// Adds a filter that matches, unless it leaves out the client's own messages.
void sending_add_filter(struct mqtt_sending *sending, struct device *device,
                        const struct mqtt_filter *filter);

static inline bool sending_is_copy(const struct mqtt_sending *sending)
{
    return sending->message.is_retained && namespace_is_retained(sending->read.event.name);
}

static inline uint8_t sending_qos(const struct mqtt_sending *sending)
{
    return sending->message.qos > 0 && (sending->options & FILTER_QOS_1) ? 1 : 0;
}

enum sending_kind {
    SEND_LIVE,     // from the tail
    SEND_RETAINED, // for a new subscription
    SEND_CURRENT,  // a retained value, as if it had just been published
};

// Appends the PUBLISH to the broker's packets, unless it has expired or is too large. Returns false
// if it must wait for an acknowledgement.
bool sending_finish(struct mqtt_sending *sending, struct device *device, enum sending_kind kind,
                    uint64_t now_ms);

void sending_count_skipped(struct device *device);
