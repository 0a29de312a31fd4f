// Tells the durable subscriptions which members can coordinate them. A stopping node keeps its
// links until the members have the last checkpoints of its groups.

#include "server/cluster/cluster_state.h"
#include "server/durable/attachments.h"
#include "server/durable/groups.h"

enum {
    SILENT_LINK_MS = 3000,      // until a link across a cut has ended
    UNDIALLED_MS = 3600 * 1000, // a large cluster finds an absent member only by chance
};

// A member that only others reach counts as absent, because it may coordinate for itself.
static void call_roll(struct cluster *cluster)
{
    uint32_t active_count = replica_active_count(cluster->replica);
    uint32_t absent_count = 0;
    bool is_mesh = active_count <= LINKS_FULL_MESH;
    struct duration unnoticed =
        is_mesh ? node_timeout(cluster->node, SILENT_LINK_MS) : duration_ms(UNDIALLED_MS);
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (!member.is_series && !member.is_self) {
            bool is_absent = member.state != MEMBER_GONE && !member.is_connected &&
                             (is_mesh || member.is_missing);
            groups_note_member(cluster->groups, member.actor, is_absent, unnoticed);
            absent_count += is_absent;
        }
    }
    groups_end_roll_call(cluster->groups, 2 * absent_count > active_count);
}

void cluster_move_consumers(struct cluster *cluster)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    enum fitness fitness[LINKS_MAX];
    for (uint32_t i = 0; i < count; i++) {
        fitness[i] = replica_fitness(cluster->replica, links[i].id);
    }
    attachments_turn(cluster->attachments, cluster->replica, links, fitness, count,
                     replica_fitness(cluster->replica, 0),
                     replica_indirect_members(cluster->replica));
    if (groups_begin_roll_call(cluster->groups)) {
        call_roll(cluster);
    }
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
