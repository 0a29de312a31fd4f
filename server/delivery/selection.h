// A selection: which events of a block go to a subscription, when not all of them do.
#pragma once

#include "proto/model/events/block.h"
#include "proto/model/events/version_vector.h"

struct latest;

// Neighbouring chunks or slices of a block.
struct block_part {
    struct block *block;
    size_t offset;
    size_t length;
    uint32_t events;
};

static inline struct block_part block_part_whole(struct block *block)
{
    return (struct block_part){.block = block, .length = block->length, .events = block->events};
}

// Whole chunks of the system's events are never selected.
struct selection {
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

// Returns a block of slices with the selected events of the part, or NULL if none is selected. That
// is a new reference to the part's block if it already fits. ERR_MEMORY, ERR_CORRUPT; ERR_BUSY as
// latest_raise.
int selection_apply(const struct selection *selection, const struct block_part *part,
                    struct selection_scratch *scratch, struct block **block_out) MUST_CHECK;

// Whether the block has a whole chunk of the system's events.
bool block_has_system(const struct block *block);
