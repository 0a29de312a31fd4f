// How many parked events of a durable subscription wait for a replay.
#pragma once

#include "client-cli/common/command.h"

enum replay_count_kind {
    REPLAY_COUNT_UNKNOWN, // the node does not tell
    REPLAY_COUNT_NONE,    // nothing is parked
    REPLAY_COUNT_EXACT,
    REPLAY_COUNT_AT_MOST,  // removed or replayed events may be among them
    REPLAY_COUNT_AT_LEAST, // they were too many to read
};

struct replay_count {
    enum replay_count_kind kind;
    uint64_t events;
};

// Asks the node, and waits for its answers. Prints nothing.
struct replay_count replay_count_find(struct weir *weir, const char *name);
