// A plain produce, for the files that take it from its request to its answer.
#pragma once

#include "server/session/produce/produce_queue.h"
#include "server/session/timer.h"
#include "storage/store.h"

struct inquiry;

struct produce {
    struct queued_produce queued; // its link is in produces_held while it waits for other nodes
    struct append append;
    uint32_t replicas; // as the client has asked
    uint32_t replicas_timeout_ms;
    bool is_import_record; // the client has sent one event, and `append` also has its copies

    // replica_wait.c
    struct list_node replica_link; // of the service's that wait for other nodes
    struct timer replica_timer;
    uint32_t step_period;    // in which it waits for the default second copy
    struct inquiry *holders; // counts the copies of another node's events; NULL: none
};
static_assert(offsetof(struct produce, queued) == 0, "the queue frees a produce by this member");
