// Transient events, such as MQTT's messages of QoS 0, expire unless a policy matches their name.
// Readers are not told that they have missed such an event.
#pragma once

#include <stdatomic.h>

#include "proto/model/removal/ttl.h"

struct filter;
struct node;
struct service;

enum { TRANSIENT_SHORT_TTL_MS = 60000 }; // while a node is low on space

// What the first loop tells all loops. Zero-initialised, there is room and no policy.
struct transient_rules {
    atomic_bool is_space_low; // at this node, or at a linked member
    atomic_uint version;      // counts the changes of `kept`
    struct filter *kept;      // under why_lock: the patterns of the policies; NULL: there are none
};

// The time to live of a transient event, which also needs ATTRIBUTE_TRANSIENT. The attribute's
// value points into `room`.
struct transient_mark {
    struct attribute attribute;
    uint8_t room[TTL_LENGTH];
};

// Replaces the patterns of the policies, and takes the reference. `kept` may be NULL.
void transient_take_policies(struct node *node, struct filter *kept);

// Makes the attribute for a new event of this name. Returns false if a policy matches the name.
bool transient_mark_init(struct transient_mark *mark, struct service *service, struct bytes name);
