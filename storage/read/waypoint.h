// What a filtered read keeps while it is parked, so that its next step does not repeat earlier
// work. It has a few hundred bytes, and four for each name that the index answers for.
#pragma once

#include "storage/store_state.h"

struct waypoint {
    struct filter *filter; // a reference; all the rest holds only for this filter and `upper`
    struct version_vector upper;
    struct index_selection selection;
    struct version_vector lower;
    uint64_t reached; // no chunk with a matching event above `lower` begins below this counter
};

// Gives the read a waypoint that fits its filter and upper bound. No source may be using the old
// one. ERR_MEMORY.
int waypoint_prepare(struct read *read) MUST_CHECK;
void waypoint_free(struct waypoint *waypoint);

// Notes that the read has finished with all chunks that begin below `reached`. ERR_MEMORY.
int waypoint_move(struct waypoint *waypoint, const struct version_vector *lower,
                  uint64_t reached) MUST_CHECK;

// Returns that counter, or 0 if the read's owner has set its lower bound back since.
uint64_t waypoint_reached(const struct waypoint *waypoint, const struct version_vector *lower);
