// A consumer group is the durable subscription GROUP@KEY. Both halves are percent-encoded where a
// subscription's name could not hold their bytes.
#pragma once

#include "proto/model/subscriptions/subscription_event.h"

struct group_name {
    uint8_t text[SUBSCRIPTION_NAME_BYTES_MAX];
    size_t length;
};

static inline struct bytes group_name_bytes(const struct group_name *name)
{
    return bytes_of(name->text, name->length);
}

// Writes the name of the subscription. Returns false if it would be too long.
bool group_name_encode(struct bytes key, struct bytes group, struct group_name *name_out);

// Writes the name of the group. Returns false unless group_name_encode gives `subscription` for
// this key and some group.
bool group_name_decode(struct bytes key, struct bytes subscription, struct group_name *group_out);
