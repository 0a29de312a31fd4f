// Decides whether the answers that the numbered clients got are linearizable across all namespaces.
// For transactions that is strict serializability.
#pragma once

#include "tests/simulation/world.h"

// An event of an operation, as the final read found it.
struct found_event {
    struct event_id id;
    struct history_event known;
};

// The events of one operation, which have consecutive ids.
struct finding {
    const struct found_event *events; // NULL: it found none
    uint32_t count;
};

// `findings` has an item for each operation. `order` lists the operations that were found, by id.
void check_linearizable(struct world *world, const struct finding *findings, const uint32_t *order,
                        uint32_t order_count);
