// Gathers the blocks of a read, and keeps the newest slices that fit into a byte limit.
#pragma once

#include "proto/model/events/block.h"

// Zero-initialised is empty.
struct newest_slices {
    struct buffer buffer;
    size_t start; // the bytes before it are dropped
};

void newest_slices_deinit(struct newest_slices *slices);

// Takes over a block of slices, or NULL. The newest slice stays, however large it is. ERR_MEMORY.
int newest_slices_take(struct newest_slices *slices, struct block *block,
                       size_t bytes_max) MUST_CHECK;

// Counts the events that are kept.
uint64_t newest_slices_count(const struct newest_slices *slices);

// Copies the slices into a new block. Sets *block_out to NULL if the list is empty. ERR_MEMORY.
int newest_slices_copy(const struct newest_slices *slices, struct block **block_out) MUST_CHECK;
