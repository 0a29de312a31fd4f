// Tells a local target why its link copies nothing, also while the source cannot be used.
#pragma once

#include "client-cli/follow/link_end.h"
#include "client-cli/link/copier.h"

struct link_excuse {
    struct instant failed_at; // of the copier's failure that was considered last
    uint64_t version; // of the last position that this process has written so, or copied from
};

// Call it between two attempts, when the end is closed. If a cluster's state forbids going on, or
// the link has been failing for a while, it stores the position once more, with the failure.
// Otherwise it lets the next attempt begin within that while. Its own failures are ignored.
void link_excuse_offer(struct link_excuse *excuse, struct copier *copier, struct link_end *target);
