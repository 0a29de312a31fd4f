// The sweep's thread of a simulated machine, and the observer's notes about that machine's clock.
// Only runs that forget have this thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/model/cluster/uuid.h"
#include "tests/simulation/harness/schedule.h"

struct machine;

struct sweeping {
    struct happening step;
    struct instant rests_until; // the thread gets no processor before
    struct instant census_due;
    uint64_t skipped_ms;      // is added to the sweep's monotonic clock
    bool is_rebuilding;       // the index, at the last look
    int64_t queued_ns;        // since when appends have been waiting for the commit, or 0
    int64_t ahead_ms;         // the most that the wall clock has ever been ahead
    int64_t behind_ms;        // and behind
    int64_t set_ns;           // when it was last set
    int64_t unlinked_ns;      // when the machine last lacked a link to another one
    uint32_t ahead_life;      // of the machine, when its clock first went ahead
    bool has_met_right_clock; // since its start: a linked member whose clock was never ahead
    int64_t unconfirmed_ns;   // when it last had no way to know that its clock is ahead
    struct uuid node;         // of the last start
    struct uuid former_node;  // the one before, if the clock had been ahead by then
};

// Starts the thread with the machine's process.
void sweeping_start(struct machine *machine);

// Call after each step of the process. Wakes the thread if it has work.
void sweeping_look(struct machine *machine);

// Sets the difference between the machine's wall clock and the true time.
void machine_set_clock(struct machine *machine, int64_t offset_ms);
