// Adapts a link to its line: the size of a transaction, the time for its answer, and the pause
// after a failure.
#pragma once

#include "proto/base/instant.h"
#include "proto/base/random.h"

struct link_pace {
    size_t bytes_max;  // of the copies in a transaction, except for its last copy
    uint32_t timeouts; // in a row
    uint32_t failures; // in a row
    struct random random;
};

void link_pace_init(struct link_pace *pace, uint64_t seed);

// How long to wait for the answer to a transaction of this size.
uint32_t link_pace_timeout_ms(const struct link_pace *pace, size_t bytes);

// A transaction of this size was stored, and its answer took this long.
void link_pace_note_stored(struct link_pace *pace, size_t bytes, struct duration took);

// A transaction of this size has failed after this time, perhaps because of its size.
void link_pace_note_failed(struct link_pace *pace, size_t bytes, struct duration took);

// Counts a failure, and returns a random pause that grows with their number. The first is zero.
struct duration link_pace_next_pause(struct link_pace *pace, struct duration max);
