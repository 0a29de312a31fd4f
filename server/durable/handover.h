// Hands a group over from one coordinator to the next (docs/internals/groups.md, "Hand-over"). All
// of it belongs to the first loop's thread.
#pragma once

#include "server/durable/groups_state.h"

// Decides whether the group may deliver. Call it before the group's turn. Returns false if the
// group is handed over, and closed now.
bool handover_begin_turn(struct hosting *hosting);

// Asks for the checkpoints that tell the other nodes whether the group is active here. Call it
// after the group's turn. Returns when the group needs its next turn.
struct instant handover_end_turn(struct hosting *hosting);

// Whether the group may still learn of events that its predecessor has reserved for consumers.
bool handover_is_under_way(const struct hosting *hosting);

// --- group_inherit.c ---------------------------------------------------------------------------

// Takes the tails of the subscription's checkpoints. After ERR_MEMORY, call it again.
int host_inherit(struct hosting *hosting) MUST_CHECK;
