// The configuration of the Redis protocol; see docs/configuration.md. It outlives the connections.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/frontend/resp/large_entries.h"
#include "server/frontend/resp/scan_cursors.h"

enum resp_openness {
    RESP_LOCAL, // other machines only when clients need a token
    RESP_OPEN,
    RESP_OFF,
};

// The state that the connections of all loops share.
struct resp_shared {
    size_t budget_bytes; // see budget.h
    atomic_size_t used_bytes;
    atomic_uint_fast64_t last_client_id;
    struct scan_cursors cursors;
    struct large_entries large_entries;
};

// Zero-initialised: the defaults.
struct resp_settings {
    enum resp_openness openness;
    bool has_linearizable_reads;
    bool has_stop_delay;        // the node takes new writes after SIGTERM
    struct resp_shared *shared; // NULL: there is no budget, all client ids are 0, SCAN has one step
};
