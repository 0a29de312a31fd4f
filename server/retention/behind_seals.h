// A retired member may return with events that lie behind its seal, and would store them again. So
// `weir rm` names them in a removal of their own.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/removal/removal.h"

struct retention;

// Adds those from `first` to `last`, of one actor, or of all if `actor` is 0. ERR_MEMORY.
int behind_seals_add(struct removal *removal, const struct retention *retention, uint16_t actor,
                     uint64_t first, uint64_t last) MUST_CHECK;

// Adds the earlier ids that an event names in its attributes if it was stored again. ERR_MEMORY.
int behind_seals_add_earlier_ids(struct removal *removal, const struct retention *retention,
                                 const struct event *event) MUST_CHECK;
