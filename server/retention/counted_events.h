// The events of one namespace that the count of `weir rm` has met, and those that were gone before.
// They bound the removal's position, and become its details.
#pragma once

#include "proto/model/removal/removal.h"
#include "proto/model/requests/reply.h"
#include "storage/store.h"

// Zero-initialised, it has met nothing.
struct counted_events {
    struct version_vector oldest; // of the counted events
    struct version_vector newest;
    struct version_vector gone;     // includes the events that may have been gone before
    struct version_vector repeated; // the newest of those that certainly existed
    struct version_vector sources;  // the removals that took them
    struct buffer details;
    bool has_doubts; // other nodes may still serve events that are holes here
};

void counted_events_deinit(struct counted_events *counted);

// Adds the events and the report of one step of the count. ERR_MEMORY.
int counted_events_add(struct counted_events *counted, const struct read *read,
                       struct removal_count *count) MUST_CHECK;

// Narrows the removal's position in each strand that was counted to its end, and sets its details,
// which point into `counted`. `passed` has the events that the count has got through. Each range of
// the position must end at an event. ERR_MEMORY.
int counted_events_describe(struct counted_events *counted, const struct version_vector *passed,
                            struct removal *removal) MUST_CHECK;

// Sets the position and the details of a removal that takes only this event. The details point into
// `counted`, which must have met nothing. ERR_MEMORY.
int counted_events_describe_one(struct counted_events *counted, struct event_id id,
                                struct removal *removal) MUST_CHECK;
