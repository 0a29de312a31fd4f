// Tells the durable subscriptions which members can coordinate them. A stopping node keeps its
// links until the members have the last checkpoints of its groups.

#include "server/cluster/cluster_state.h"
#include "server/durable/attachments.h"
#include "server/durable/groups.h"

void cluster_move_consumers(struct cluster *cluster)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    enum fitness fitness[LINKS_MAX];
    for (uint32_t i = 0; i < count; i++) {
        fitness[i] = replica_fitness(cluster->replica, links[i].id);
    }
    attachments_turn(cluster->attachments, links, fitness, count,
                     replica_fitness(cluster->replica, 0),
                     replica_indirect_members(cluster->replica));
}

// Whether all linked members hold this node's events up to the last checkpoints of its groups.
static bool is_handover_held(struct cluster *cluster)
{
    struct event_id *head = &cluster->handover_head;
    if (head->actor == 0) {
        head->actor = node_actor(cluster->node);
        head->counter = version_vector_get(store_port_vector(cluster->service->port), head->actor);
    }
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    for (uint32_t i = 0; i < count; i++) {
        if (links[i].held && version_vector_get(links[i].held, head->actor) < head->counter) {
            return false;
        }
    }
    return true;
}

// Without links nobody can take over, and the last checkpoints are written at the very end.
void cluster_resign_groups(struct cluster *cluster)
{
    struct cluster_view *view = &cluster->node->view;
    bool has_links = cluster->peers_count > 0 && !cluster->is_over;
    bool is_stopping = has_links && atomic_load(&view->must_resign);
    bool was_coordinator = atomic_load_explicit(&view->is_coordinator, memory_order_relaxed);
    if (is_stopping) {
        groups_resign(cluster->groups);
    }
    bool is_coordinator = has_links && !groups_are_handed_over(cluster->groups);
    if (is_coordinator) {
        cluster->handover_head.actor = 0;
    } else if (is_stopping && was_coordinator) {
        is_coordinator = !is_handover_held(cluster);
    }
    if (is_coordinator != was_coordinator) {
        atomic_store(&view->is_coordinator, is_coordinator);
    }
}
