// Tells the loops which other nodes a request can count on: see cluster_view.h.

#include "replication/series_status.h"
#include "server/cluster/cluster_state.h"

// Links end for a moment when both sides have dialled, so a majority counts a little longer.
enum { MAJORITY_GRACE_MS = 500 };

bool cluster_publish_held_by(struct cluster *cluster, uint32_t members)
{
    struct cluster_view *view = &cluster->node->view;
    uint64_t counters[REPLICAS_MAX];
    unsigned actor = node_identity(cluster->node)->actor;
    bool has_changed = actor != atomic_load_explicit(&view->held_actor, memory_order_relaxed);
    atomic_store(&view->held_actor, actor);
    replica_held_by(cluster->replica, counters);
    for (uint32_t nodes = 1; nodes <= REPLICAS_MAX; nodes++) {
        uint64_t held = nodes <= members ? counters[nodes - 1] : 0;
        if (held != atomic_load_explicit(&view->held_by[nodes], memory_order_relaxed)) {
            atomic_store(&view->held_by[nodes], held);
            has_changed = true;
        }
    }
    return has_changed;
}

void cluster_publish_majority(struct cluster *cluster)
{
    struct instant now = cluster->service->now;
    atomic_bool *published = &cluster->node->view.has_majority;
    if (replica_series_has_majority(cluster->replica)) {
        cluster->majority_until = instant_add(now, node_timeout(cluster->node, MAJORITY_GRACE_MS));
        atomic_store(published, true);
    } else if (instant_reached(cluster->majority_until, now)) {
        atomic_store(published, false);
    }
}
