// Starts a network of members, and waits until all accept events and hold the same.
#pragma once

#include "tests/unit/check_main.h"
#include "tests/unit/replication/replica_network.h"

static inline struct network *network_of(int count)
{
    struct network *network = network_new(count, test_seed(), true);
    network_start_all(network);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert(network_run_until(network, network_is_level, 20000));
    return network;
}
