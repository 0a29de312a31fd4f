// The memory that the whole node spends on blocks made for single readers. A client that stops
// reading keeps its last block, so blocks become smaller as the budget fills up. Any thread.
#pragma once

#include "proto/base/limits.h"
#include "proto/model/events/block.h"

#define STEP_BYTES_MIN (8 * KIB)

struct step_budget {
    size_t bytes_max;
    atomic_size_t bytes; // of the blocks that exist
};

// Returns the size for the next block. It is a power of two, because the store's cache of streams
// has an entry for each size.
static inline size_t step_budget_bytes(const struct step_budget *budget)
{
    enum { STEPS_LEFT_MIN = 16 };
    size_t used = atomic_load_explicit(&budget->bytes, memory_order_relaxed);
    size_t left = used < budget->bytes_max ? budget->bytes_max - used : 0;
    size_t bytes = BLOCK_BYTES_MAX;
    while (bytes > STEP_BYTES_MIN && bytes * STEPS_LEFT_MIN > left) {
        bytes /= 2;
    }
    return bytes;
}

static inline void step_budget_charge(struct step_budget *budget, struct block *block)
{
    block_charge(block, &budget->bytes);
}
