// Ids follow time, also across a partition (docs/internals/replication.md, "Ticks").
#pragma once

#include "proto/model/events/event_id.h"

#include <stdbool.h>

struct history_produce;
struct machine;
struct world;

enum { TICKS_SAMPLE_MS = 50, TICKS_SAMPLES = 128 };

struct ticks_sample {
    int64_t at_ns;
    struct event_id highest; // of all events that had been acknowledged by then
};

// Zero-initialised, it judges nothing until the members agree on the tick.
struct ticks_book {
    bool is_judged;
    int64_t judged_since_ns;
    struct event_id highest;
    struct ticks_sample samples[TICKS_SAMPLES]; // a ring
    uint64_t samples_count;
};

// What the last turn of a machine has shown.
struct ticks_view {
    uint32_t started_life; // the last life whose start has ended
    uint32_t members_count;
    uint16_t actor;
};

void ticks_observe_turn(struct machine *machine);
void ticks_note_acknowledged(struct world *world, const struct history_produce *produce);
