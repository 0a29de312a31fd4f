// Where a read begins to look at the hits of the index.
#pragma once

#include "storage/store_state.h"

// Returns a counter that is not above the first counter of any chunk with events above `lower` and
// inside `upper`, or UINT64_MAX if there are no such events. An error only lowers the result.
uint64_t first_hit_counter(struct store *store, struct disk_iterator *strands,
                           const struct version_vector *lower, const struct version_vector *upper);
