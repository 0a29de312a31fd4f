// A leader that stops, leaves or can no longer store finishes its slots before its term ends, so
// that no outcome is unknown. It judges no further request, and tells the replica the reason only
// when the judged ones are answered. The others then fail as "not stored", and their nodes send
// them to the next leader. A stopping node keeps its links until that leader is known: a request
// that is on its way when a link ends has an unknown outcome.

#include "server/cluster/cluster_series.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/leader.h"
#include "server/numbered/router.h"

enum {
    FINISH_MS_MAX = 1000,
    LINGER_MS = 20, // less than any election takes, so a leader without a majority never begins
};

static bool is_stop_due(const struct cluster *cluster)
{
    return atomic_load(&cluster->node->view.must_resign) && !cluster->series.log.is_stopping;
}

static void end_term(struct cluster *cluster, bool is_stopping)
{
    struct series_driver *series = &cluster->series;
    struct series_status status;
    cluster_series(cluster, &status);
    if (is_stopping) {
        series->log.is_stopping = true;
        series->awaits_successor = status.can_be_replaced;
        series->linger_until = instant_add(cluster->service->now,
                                           duration_ms(cluster->peers_count > 0 ? LINGER_MS : 0));
    }
    if (status.actor != 0) {
        cluster_tell_log_state(cluster, cluster_log_state(cluster, status.actor));
    }
    series->is_log_worse = false;
    if (replica_awaits_handover(cluster->replica)) {
        struct replica_event event = {.kind = REPLICA_COMMAND,
                                      .command = {.kind = COMMAND_HANDED_OVER}};
        (void)!cluster_tell(cluster, &event); // without memory, the next turn tries again
    }
}

void cluster_resign_if_due(struct cluster *cluster)
{
    struct series_driver *series = &cluster->series;
    struct instant now = cluster->service->now;
    bool is_stopping = is_stop_due(cluster);
    bool is_due = !cluster->is_over && (is_stopping || replica_awaits_handover(cluster->replica) ||
                                        series->is_log_worse);
    if (is_stopping) {
        router_pause(cluster->router);
    }
    if (is_due && !series->is_finishing) {
        series->finish_by = instant_add(now, duration_ms(FINISH_MS_MAX));
    }
    series->is_finishing =
        is_due && leader_has_judged(cluster->leader) && !instant_reached(series->finish_by, now);
    leader_hold(cluster->leader, series->is_finishing);
    if (is_due && !series->is_finishing) {
        end_term(cluster, is_stopping);
    }
}

void cluster_publish_leading(struct cluster *cluster)
{
    struct series_driver *series = &cluster->series;
    atomic_bool *is_leader = &cluster->node->view.is_leader;
    if (series->is_finishing && !leader_has_judged(cluster->leader)) {
        service_wake(cluster->service);
    }
    struct series_status status;
    cluster_series(cluster, &status);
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
