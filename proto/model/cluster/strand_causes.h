// For each strand, a vector that includes the causes of its events.
#pragma once

#include "proto/model/events/version_vector.h"

// A zero-initialised struct is empty.
struct strand_causes {
    struct buffer entries; // sorted by actor
};

void strand_causes_deinit(struct strand_causes *table);

// Returns an empty vector for an unknown strand. It is valid until the table changes.
const struct version_vector *strand_causes_of(const struct strand_causes *table, uint16_t actor);

// Adds causes to a strand, but not those in that strand itself. The actor may be 0. ERR_MEMORY, or
// ERR_LIMIT if the table or the vector would have over PEER_ENTRIES_MAX entries.
int strand_causes_raise(struct strand_causes *table, uint16_t actor,
                        const struct version_vector *causes) MUST_CHECK;
