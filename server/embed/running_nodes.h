// The nodes that run in this process. Those that are left at exit() are stopped then.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/base/err.h"
#include "proto/base/list.h"

struct running_node {
    struct list_node link;
    uint64_t stop_delay_ms;
    void (*stop)(struct running_node *node); // begins the stop at exit, and must not wait
};

// Call this before the node uses RocksDB. ERR_CLOSED: the process is exiting. ERR_UNSUPPORTED: see
// running_nodes_are_inherited. ERR_DENIED, ERR_MEMORY: the exit could not be prepared.
int running_nodes_add(struct running_node *node, struct reason *reason) MUST_CHECK;

// The node has ended. Its `stop` is not called after this.
void running_nodes_remove(struct running_node *node);

// Whether this process was forked from one that had started a node. It then has copies of the nodes
// and of RocksDB's thread pools, but none of their threads.
bool running_nodes_are_inherited(void);
