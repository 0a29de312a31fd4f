// Transient events, such as MQTT's messages of QoS 0, expire unless a policy matches their name.
// Readers are not told that they have missed such an event.
#pragma once

#include "proto/model/events/event.h"

struct service;

// The attribute's value points into `room`.
struct transient_mark {
    struct attribute attribute;
    uint8_t room[16];
};

// Makes the attribute for a new event of this name. Returns false if a policy matches the name.
bool transient_mark_init(struct transient_mark *mark, struct service *service, struct bytes name);
