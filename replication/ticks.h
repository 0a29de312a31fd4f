// The state of ticks.c, and what the driver may ask about it.
#pragma once

#include "proto/base/instant.h"

#include <stdbool.h>
#include <stdint.h>

struct replica;

struct ticks_state {
    bool is_running;
    bool is_apart;     // a member has no link, or has been silent for a period
    uint64_t tick;     // the clock has reached it
    struct instant at; // that tick, or the last contact with all members

    // The start.
    bool has_witness;        // a member has answered that was not starting itself
    struct instant heard_at; // such a member, for the last time
    uint64_t heard_tick;     // the highest that was known then
    uint64_t missed_ticks;   // since then

    // The record.
    uint64_t saved_tick;
    uint64_t saved_wall_ms; // 0: there is none
    struct instant save_at;
    bool is_stop_saved;
};

// Returns the counter that a clock would have which rose steadily from tick to tick, or 0 while
// this node is in contact with all members.
uint64_t replica_ticking_counter(const struct replica *replica, struct instant now);
