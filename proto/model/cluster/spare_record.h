// The record by which a member asks its own log to spare the end of its strand from the removals of
// other actors, which may mean other events with the same ids. Deleting the record applies them.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

// The value is the key of an id (event_id_encode_key). The events of that actor above that counter,
// which may be 0, are spared.
#define SPARE_RECORD_KEY "spare"

// Returns an id without an actor if the value is empty or malformed.
static inline struct event_id spare_record_decode(struct bytes value)
{
    return value.length == EVENT_ID_KEY_LENGTH ? event_id_decode_key(value.data)
                                               : (struct event_id){0};
}
