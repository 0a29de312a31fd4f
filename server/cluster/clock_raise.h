// Raises the store's clock for the replica: at once if the store allows it, otherwise by a jump.
#pragma once

#include "server/cluster/cluster_state.h"

// Whether the action raises the clock. If it cannot be done at once, it is written as a jump.
static inline bool clock_raise_is_asked(const struct replica_action *action)
{
    return action->kind == REPLICA_JUMP || action->kind == REPLICA_RAISE_CLOCK;
}

// Returns false if the store would ignore the counter, which then needs a jump. The replica cannot
// tell: it measures from the last raise, and the store from its last commit.
static inline bool clock_raise_try(struct cluster *cluster, uint64_t counter)
{
    uint64_t clock = store_clock(cluster->node->store);
    if (counter > clock && counter - clock > COUNTER_JUMP_MAX) {
        return false;
    }
    store_clock_raise(cluster->node->store, counter);
    cluster->raised = counter > cluster->raised ? counter : cluster->raised;
    return true;
}
