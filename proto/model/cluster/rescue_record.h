// The record of a node that gives up its actor. Replication continues the rescue from it, and the
// log learns from it which of its events are a branch that will be cut off.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

#define RESCUE_RECORD_KEY "rescue"

enum { RESCUE_RECORD_VERSION = 1, RESCUE_RECORD_BYTES = 12 };

struct rescue_record {
    struct event_id common; // the former actor's last shared id; COUNTER_MAX if it has no branch
    bool is_reissued;       // the events of the branch are stored again
};

static inline void rescue_record_encode(struct rescue_record record,
                                        uint8_t value[RESCUE_RECORD_BYTES])
{
    value[0] = RESCUE_RECORD_VERSION;
    value[1] = record.is_reissued;
    store_be16(value + 2, record.common.actor);
    store_be64(value + 4, record.common.counter);
}

// Returns a record without an actor if the value is empty or malformed.
static inline struct rescue_record rescue_record_decode(struct bytes value)
{
    if (value.length != RESCUE_RECORD_BYTES || value.data[0] != RESCUE_RECORD_VERSION) {
        return (struct rescue_record){0};
    }
    return (struct rescue_record){
        .common = {.counter = load_be64(value.data + 4), .actor = load_be16(value.data + 2)},
        .is_reissued = value.data[1] == 1,
    };
}
