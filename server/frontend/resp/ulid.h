// The ids of EventflowDB: 128 bits, written as 26 digits of Crockford's base 32. The first 48 bits
// are a time. weir puts the event's id into the other 80.
#pragma once

#include "proto/model/events/event_id.h"

enum { ULID_TEXT_LENGTH = 26 };

struct ulid {
    uint64_t time_ms;
    struct event_id id; // any bits, if another system made the ULID
};

static inline bool ulid_is_zero(struct ulid ulid)
{
    return ulid.time_ms == 0 && event_id_is_none(ulid.id);
}

// Writes upper case, and a NUL.
void ulid_format(struct ulid ulid, char out[ULID_TEXT_LENGTH + 1]);

// Accepts either case. Returns false if the text is not a ULID.
bool ulid_parse(struct bytes text, struct ulid *ulid_out);
