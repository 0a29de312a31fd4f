// What a client knows while it looks for a better node. client/blocking/watch.c does the work.
#pragma once

#include "client/roster.h"
#include "proto/base/instant.h"
#include "proto/model/events/version_vector.h"

struct weir;

struct scout {
    struct weir *weir;
    uint32_t address; // its index in the client's roster
    bool has_asked;
};

struct better_node {
    uint32_t address;
    uint32_t rank; // 0: none was found
    struct version_vector held;
};

// weir_free frees it, with its scouts.
struct watch {
    int (*turn)(struct weir *weir);
    // The program waits for the best node, so the watch also works for a client that does not
    // follow. It clears this flag when the client is connected to that node.
    bool is_awaited;
    bool is_asking;
    uint64_t answers_count; // of the client's node, that were acted on
    struct instant ask_at;  // INSTANT_NEVER: the client has no subscription
    struct scout scouts[ROSTER_ADDRESSES_MAX];
    uint32_t scouts_count;
    struct instant scouts_until;
    struct better_node better;
};
