// Tells the loops whether this node may produce, and which other nodes a request can count on: see
// cluster_view.h.

#include "replication/series_status.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/leader.h"
#include "server/numbered/router.h"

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

void cluster_publish_leading(struct cluster *cluster)
{
    struct series_driver *series = &cluster->series;
    atomic_bool *is_leader = &cluster->node->view.is_leader;
    if (cluster->is_over) {
        return;
    }
    if (series->is_finishing && !leader_has_judged(cluster->leader)) {
        service_wake(cluster->service);
    }
    struct series_status status;
    replica_series(cluster->replica, &status);
    bool leads = status.phase == SERIES_OPENING || status.phase == SERIES_LEADING;
    if (leads == atomic_load_explicit(is_leader, memory_order_relaxed)) {
        return;
    }
    bool lacks_successor =
        series->awaits_successor && status.phase == SERIES_LEADERLESS && cluster->peers_count > 0;
    bool is_handing_over =
        !leads && series->log.is_stopping &&
        (router_has_open_requests(cluster->router) ||
         !instant_reached(series->linger_until, cluster->service->now) || lacks_successor);
    atomic_store(is_leader, leads || is_handing_over);
}

// A new event would have to wait behind them, so its client could not read it.
static bool holds_own_events_back(const struct cluster *cluster)
{
    const struct store_port *port = cluster->service->port;
    uint16_t actor = node_actor(cluster->node);
    return version_vector_get(store_port_shown(port), actor) <
           version_vector_get(store_port_vector(port), actor);
}

void cluster_publish_why_not(struct cluster *cluster)
{
    struct reason why = {0};
    struct reason known;
    bool may_begin = true;
    if (cluster->failure.text[0] != '\0') {
        why = cluster->failure;
    } else if (!replica_may_begin(cluster->replica, &why)) {
        may_begin = false;
    } else if (replica_may_produce(cluster->replica, &why)) {
        reason_clear(&why);
        if (holds_own_events_back(cluster)) {
            reason_set(&why, 0,
                       "this node has fetched its own events from a peer, and waits for their "
                       "causes: try again, or use another node");
        }
    } else if (why.text[0] == '\0') {
        reason_set(&why, 0, "this node does not accept new events now");
    }
    cluster_why_not(cluster->node, &known);
    // Until a new incarnation is durable, only the foreign stamp tells the next start to draw it.
    if (why.text[0] == '\0' && !cluster->has_own_directory &&
        !replica_is_drawing_incarnation(cluster->replica)) {
        cluster->has_own_directory = true;
        if (cluster->config.own_directory) {
            cluster->config.own_directory(cluster->config.save_context);
        }
    }
    if (why.text[0] == '\0' && !cluster->has_accepted_events) {
        cluster_await_relayed(cluster);
        cluster->has_accepted_events = true;
    }
    bool may_produce = atomic_load(&cluster->node->view.may_produce);
    if (strcmp(known.text, why.text) != 0 || may_produce != (why.text[0] == '\0')) {
        atomic_store(&cluster->node->view.refusal_summary,
                     replica_refusal_summary(cluster->replica));
        cluster_set_why_not(cluster->node, why.text);
        atomic_store(&cluster->node->view.must_not_start, !may_begin);
    }
}

bool cluster_holds_history_back(struct cluster *cluster)
{
    const struct store_port *port = cluster->service->port;
    uint64_t held_first = store_port_causal(port)->held_first;
    if (cluster->caught_up_counter == 0) {
        cluster->caught_up_counter = version_vector_highest(store_port_vector(port));
    }
    if (held_first > 0 && held_first <= cluster->caught_up_counter) {
        return true;
    }
    cluster->caught_up_counter = 0;
    return false;
}

void cluster_nudge(struct node *node)
{
    bool is_wanted = atomic_load_explicit(&node->view.stable_readers, memory_order_relaxed) > 0;
    if (node->mailbox && is_wanted != atomic_load(&node->is_stable_told)) {
        mailbox_wake(node);
    }
}

// Without memory, the next look tries again.
void cluster_publish_seals(struct cluster *cluster)
{
    cluster_publish_seal_spread(cluster);
    struct replica_member member;
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        replica_member_at(cluster->replica, i, &member);
        if (member.state == MEMBER_GONE) {
            (void)!store_note_seal(cluster->node->store, member.actor, member.seal);
            cluster_refold_note_seal(cluster, member.actor, member.seal);
            (void)!store_hide_tail(cluster->node->store, member.actor,
                                   member.is_tail_hidden ? member.seal : COUNTER_MAX);
        }
    }
    cluster_publish_known_seals(cluster);
}
