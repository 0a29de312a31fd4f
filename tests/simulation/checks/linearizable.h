// Decides whether the answers that the numbered clients got are linearizable across all namespaces.
// For transactions that is strict serializability.
#pragma once

#include "tests/simulation/harness/world.h"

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

// The operations that a log contains.
struct found_log {
    struct finding *findings; // by operation
    uint32_t *order;          // the operations that were found, by id
    uint32_t order_count;
};

// For each loss of the series book, `lost` has the log as it was before that loss.
void check_linearizable(struct world *world, const struct found_log *final,
                        const struct found_log *lost);
