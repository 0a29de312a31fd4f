// The part of `weir rm` that erases retained copies. Like that of timers, it is a further removal
// in the same append. A copy is stored with its original, so no copy can appear after the removal.
#pragma once

#include "server/retention/event_writer.h"

struct event;
struct read;
struct retention;

// Zero-initialised, it takes nothing.
struct retained_removal {
    struct position copies;
    struct event_id value; // older values that no member has told of go too; usually none
};

// Sets `copies` to the position of the copies of the events in `originals`. That position must not
// be narrowed yet, because a copy outlives its original. ERR_MEMORY.
int retained_removal_of_position(struct retained_removal *retained,
                                 const struct retention *retention,
                                 const struct position *originals) MUST_CHECK;

// Returns whether the event that the READ_EVENT has found may have a copy, and aims the read at it.
bool retained_removal_seeks_copy(const struct event *event, struct read *read);

// Takes the result of that read. If the event has a copy, older values go too. ERR_MEMORY.
int retained_removal_of_event(struct retained_removal *retained, const struct retention *retention,
                              const struct removal *original, const struct read *read) MUST_CHECK;

// Adds the removals to the writer, unless there can be no copies. `behind_seals` is that of the
// originals, and has their name. ERR_MEMORY.
int retained_removal_write(const struct retained_removal *retained,
                           const struct retention *retention, const struct removal *behind_seals,
                           struct event_writer *writer) MUST_CHECK;
