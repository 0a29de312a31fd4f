// A misdating is an event of `/$weir/clocks`. It says that a slow clock may have stamped a part of
// a strand, and from which time the age of those events counts instead (docs/protocol.md).
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

#define CLOCKS_NAMESPACE "/$weir/clocks"

enum { MISDATING_LENGTH = 61 };

// The first three fields are its key, with `began_ms` for a step. Times are in ms since 1970.
struct misdating {
    uint16_t owner; // the actor whose clock it was
    uint16_t actor; // of the strand: the owner's, or a series that it has led
    uint64_t after; // the events up to this counter are older than the wrong clock

    uint64_t behind_ms; // the clock must still step forward by this much; 0: it is closed
    uint64_t began_ms;  // by the wrong clock
    uint64_t newest_ms; // the timestamp that the clock was behind
    uint64_t until_ms;  // the events with timestamps up to this one
    uint64_t shift_ms;  // were stored at most this much later,
    uint64_t cap_ms;    // and not after this time

    bool is_held; // not stored: this node cannot tell the age of the events
};

void misdating_encode(const struct misdating *misdating, uint8_t out[MISDATING_LENGTH]);

// Returns false if the data is malformed or of another version. Further bytes are ignored.
bool misdating_decode(struct bytes data, struct misdating *misdating_out);

// A view.
struct misdatings {
    const struct misdating *items;
    uint32_t count;
};

// Returns the time from which the event's age counts: its timestamp or a later time, or UINT64_MAX
// while it is held.
uint64_t misdatings_correct(struct misdatings misdatings, struct event_id id,
                            uint64_t timestamp_ms);
