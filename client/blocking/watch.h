// Moves a client of weir_open from a node that is cut off to one that reaches more members.
#pragma once

#include "client/watch_state.h"

// `turn` lets a client connect, send and receive without waiting. Returns NULL without memory.
struct watch *watch_new(int (*turn)(struct weir *weir));

// Forgets what the client's watch has found out, if it has one. Call it when the connection ends.
void watch_reset(struct weir *weir);

// Call it after each tick of a client that has a watch. It sets weir->watch_at. Returns whether it
// has cleared `is_awaited`, or has begun to leave the node: then send the output first.
bool watch_turn(struct weir *weir);
