// Reads the JSON object that is the argument of an EventflowDB command. As there, the case of keys
// does not matter, unknown keys are ignored, and a missing or null value counts as zero.
#pragma once

#include "server/frontend/resp/eventflow_event.h"

enum { EVENTFLOW_VALUES_MAX = 65536 }; // of one argument; enough for 10,000 events

// The keys that a command reads; bits.
enum eventflow_key {
    EVENTFLOW_STREAM = 1 << 0, // with "version"
    EVENTFLOW_EVENTS = 1 << 1, // needs EVENTFLOW_STREAM
    EVENTFLOW_OFFSET = 1 << 2,
    EVENTFLOW_LIMIT = 1 << 3, // with "skip"
};

struct eventflow_argument {
    struct uuid stream;
    uint64_t version;
    uint64_t skip;
    uint64_t limit;
    struct ulid offset;
    bool is_offset_included;
    struct buffer events; // encoded for a produce
    uint32_t events_count;
};

// Fills a zeroed argument, which needs eventflow_argument_deinit after a failure too. Returns 0,
// ERR_MEMORY, or ERR_INVALID with the text of the client's error as the reason.
int eventflow_argument_read(struct eventflow_argument *argument, struct bytes text, unsigned keys,
                            struct reason *reason) MUST_CHECK;

void eventflow_argument_deinit(struct eventflow_argument *argument);
