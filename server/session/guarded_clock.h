// The keeper's time and its corrections of slow clocks, as every loop may read them.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/instant.h"
#include "proto/model/removal/misdating.h"

struct node;
struct service;

// Zero-initialised, it knows no time. It is under the node's why_lock.
struct guarded_clock {
    uint64_t wall_ms; // the keeper's last time
    struct instant at;
    struct buffer misdatings;
};

// Whether it has exactly these misdatings. The first loop's thread.
bool guarded_clock_has(const struct node *node, struct misdatings misdatings);

// Publishes the keeper's present time, or 0 if it has doubts. The first loop's thread.
void guarded_clock_set(const struct service *service, uint64_t wall_ms,
                       struct misdatings misdatings);

// `written_ms` is a reading of the clock of this event's writer, from about the time of the event.
// Returns how much time has surely passed since then, which is 0 if the node cannot tell.
uint64_t guarded_clock_age_ms(const struct service *service, struct event_id id,
                              uint64_t written_ms);

// Returns the time from which the event's age counts. For a held event, that is the present.
uint64_t guarded_clock_stored_ms(const struct service *service, struct event_id id,
                                 uint64_t timestamp_ms);
