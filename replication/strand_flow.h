// How many bytes of another node's strand this node holds that a majority lacks.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/instant.h"

#include <stdbool.h>

enum {
    FLOW_SLACK_BYTES_MIN = 64 * 1024,
    FLOW_WINDOW_MS = 250,
};

// The bytes that this node had received since its start when the strand reached the counter.
struct flow_mark {
    uint64_t counter;
    uint64_t bytes;
};

struct strand_flow {
    uint16_t actor;
    uint64_t confirmed;        // a majority holds the strand up to here
    struct instant moved_at;   // when that last changed, or included all that this node holds
    struct instant changed_at; // when `confirmed` last changed
    bool is_stuck;             // it has not moved for so long that nothing waits for it any more

    struct flow_mark oldest; // nothing is known of the bytes before it
    struct buffer marks;     // those between the two, ascending
    struct flow_mark newest;

    struct instant window_at; // the start of the current window
    uint64_t window_bytes;    // the confirmed bytes at that time
    uint64_t gains[2];        // in the last two windows
};

// `head` is the last counter that this node holds.
void strand_flow_init(struct strand_flow *flow, uint16_t actor, uint64_t head, struct instant now);
void strand_flow_deinit(struct strand_flow *flow);

// Chunks up to `last` were stored. Without memory, the flow only counts more coarsely.
void strand_flow_add(struct strand_flow *flow, uint64_t last, size_t bytes);

// A majority holds the strand up to this counter, which may be lower than before.
void strand_flow_confirm(struct strand_flow *flow, uint64_t confirmed, uint64_t head,
                         struct instant now);

// Whether a majority holds the strand up to the counter, except for a rest that it is likely to
// get within FLOW_WINDOW_MS, or that has at most FLOW_SLACK_BYTES_MIN.
bool strand_flow_is_nearly_confirmed(const struct strand_flow *flow, uint64_t counter,
                                     struct instant now);
