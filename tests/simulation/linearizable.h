// Decides whether the answers that the numbered clients got are linearizable.
#pragma once

#include "tests/simulation/world.h"

// The events of an operation, as the final read found them.
struct finding {
    struct event_id first; // none: it found none
    uint32_t count;
    uint64_t number; // of the first event; 0: they have none
    uint64_t time_ms;
};

// `findings` has an item for each operation. `order` lists the operations that were found, by id.
void check_linearizable(struct world *world, const struct finding *findings, const uint32_t *order,
                        uint32_t order_count);
