// A selection: which events of a block go to a subscription, when not all of them do.
#pragma once

#include "proto/model/block.h"
#include "proto/model/version_vector.h"

struct latest;
struct shared_filter;

struct selection {
    struct shared_filter *filter;        // NULL: everything, the system's too
    const struct version_vector *above;  // only events that it does not cover; NULL: no bound
    const struct version_vector *inside; // only events that it covers; NULL: no bound
    struct latest *latest;               // only events that raise this table; may be NULL
    uint64_t events_max;                 // 0: no limit
};

struct selection_scratch {
    struct buffer body;
    struct buffer slices;
};
void selection_scratch_deinit(struct selection_scratch *scratch);

// A block with a copy of scratch->slices, which hold `events` events. NULL: no memory.
struct block *selection_scratch_block(const struct selection_scratch *scratch, uint32_t events);

// Builds a block of slices of the selected events of `block` (chunks or slices), from byte `offset`
// on, which is where a chunk begins; NULL when none is selected. ERR_MEMORY, ERR_CORRUPT; ERR_LIMIT
// as latest_raise.
int selection_apply(const struct selection *selection, const struct block *block, size_t offset,
                    struct selection_scratch *scratch, struct block **block_out) MUST_CHECK;
