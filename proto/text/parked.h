// What the node adds to an event that it parks.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/subscriptions/subscription_event.h"

enum { PARKED_ATTRIBUTES = 4 }; // was, from, attempts and reason are before its own

// Whether the attribute says which event this one was before it was parked: the id as 10 bytes,
// which nobody can read. Only the node writes to namespaces of parked events.
static inline bool parked_was(struct bytes name, const struct attribute *attribute,
                              struct event_id *was_out)
{
    if (!namespace_is_parked(name) || attribute->value.length != EVENT_ID_KEY_LENGTH ||
        !bytes_equal(attribute->key, bytes_of_text(PARKED_WAS))) {
        return false;
    }
    *was_out = event_id_decode_key(attribute->value.data);
    return true;
}
