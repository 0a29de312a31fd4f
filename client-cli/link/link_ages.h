// Corrects the time to live of copies whose originals a slow clock has stamped (docs/retention.md).
#pragma once

#include "client-cli/follow/link_end.h"
#include "client-cli/link/link_batch.h"

// Zero-initialised is empty. It outlasts connections.
struct link_ages {
    char source[WEIR_UUID_TEXT_SIZE];
    struct buffer misdatings;      // struct misdating
    struct version_vector covered; // the events that the node had when they were read
    struct instant denied_until;   // the node is not asked before this time
};

void link_ages_deinit(struct link_ages *ages);

// Call it before new copies are chosen. It may ask the source, but takes no notice. The outcomes
// are those of the source's end, or ERR_MEMORY.
int link_ages_correct(struct link_ages *ages, struct link_end *source,
                      struct link_batch *batch) MUST_CHECK;
