// What every loop may read of the cluster at any time, without locks. The driver (cluster.c) writes
// all of it but the readers' own counters, and then wakes those loops in which somebody waits.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include "proto/base/err.h"
#include "proto/base/limits.h"

struct node;

// The default second copy of a produce (server/cluster/step_watch.h). The loops write the last
// four.
struct second_copies {
    atomic_uint step_period; // counts the changes between "in step" and "out of step"
    atomic_uint_fast64_t window_bytes;
    atomic_uint_fast64_t waiting_bytes; // of the launched produces that want a second copy
    atomic_uint_fast64_t confirmed_bytes;
    atomic_uint_fast64_t unpaced_bytes;
    atomic_uint_fast64_t largest_bytes;
};

// Whether a nearby member keeps up in this period.
static inline bool step_period_is_good(uint32_t period)
{
    return period % 2 == 1;
}

struct cluster_view {
    atomic_bool has_cluster; // false: a node without a driver, as in tests: what it holds is stable
    atomic_bool may_produce;
    atomic_bool must_not_start; // it has found a wrong setting, which cluster_why_not names
    _Atomic(const char *) refusal_summary; // see replica_refusal_summary
    atomic_bool is_catching_up;            // a new node that lacks events from before it joined
    atomic_bool may_lack_tokens; // it is catching up, or has just started and heard from nobody
    atomic_bool is_comparing;    // see replica_is_comparing
    atomic_bool may_lack_events; // it is unfit or cut off, so a lag of 0 means nothing
    atomic_bool steps_back;      // it has a backlog to fetch, and a majority is ready without it
    atomic_bool is_stuck;        // its disk is full, and it has lacked events of others for a while
    atomic_bool is_retired;      // this node knows that it is retired, so it gets no new events
    atomic_uint minority;        // the members that it reaches, unless they are a majority; or 0
    atomic_bool has_majority;    // see replica_series_has_majority
    // As in struct known_seals. The driver writes these four in this order, after the store has
    // got the seals. So a loop that reads them backwards has all seals that its frontier passes.
    atomic_uint_fast64_t seals_newest;
    atomic_uint seals_digest;
    atomic_bool is_in_touch; // the node has all its links, and lacks nothing that they announce
    atomic_uint_fast64_t frontier;
    atomic_uint waits_for;                          // actor, 0: none
    atomic_uint_fast64_t held_by[REPLICAS_MAX + 1]; // [n]: own counter that n nodes hold, from 1 on
    atomic_uint held_actor;                         // whose counters those are; set before them
    atomic_uint members;                            // not retired, this one included
    struct second_copies copies;

    // A stopping node sets `must_resign`, wakes the first loop, and waits until `is_leader` and
    // `is_coordinator` are false.
    atomic_bool must_resign;
    atomic_bool is_leader; // stays true until the next leader has the requests of the other nodes
    atomic_bool is_coordinator; // stays true until the linked members have the last checkpoints

    atomic_uint_fast64_t timers_overdue_ms; // how long the next timer has been due; 0: it is not
    atomic_uint_fast64_t timers_set;        // these three: see struct timer_counts
    atomic_uint_fast64_t timers_cancelled;
    atomic_uint_fast64_t timers_fired;

    // Before it ends its links, a stopping node sets `refuses_produces`, and waits until
    // `replica_produces` is 0. That counts the unanswered produces that need other nodes.
    atomic_bool refuses_produces;
    atomic_uint replica_produces;

    // what loops want to be woken for
    atomic_uint stable_readers;  // subscriptions in stable order, or with marks of the frontier
    atomic_uint replica_waiters; // produces that wait for other nodes
};

// Why produce is refused now, as the driver last said. Any thread.
void cluster_why_not(struct node *node, struct reason *why_out);
// The driver: sets the reason, and whether produce is allowed (an empty reason).
void cluster_set_why_not(struct node *node, const char *why);
