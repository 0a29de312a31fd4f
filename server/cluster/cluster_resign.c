// A leader that stops, leaves, has a backlog or can no longer store finishes its slots before its
// term ends, so that no outcome is unknown. It judges no further request, and tells the replica the
// reason only when the judged ones are answered. The others then fail as "not stored", and their
// nodes send them to the next leader. A stopping node keeps its links until that leader is known: a
// request that is on its way when a link ends has an unknown outcome.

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
    if (status.actor != 0 || is_stopping) {
        cluster_tell_log_state(cluster, cluster_log_state(cluster, status.actor));
    }
    series->is_log_worse = false;
    if (status.should_make_way) {
        cluster_tell_surely(cluster, &(struct replica_event){.kind = REPLICA_MAKE_WAY});
    }
    if (replica_awaits_handover(cluster->replica)) {
        struct replica_event event = {.kind = REPLICA_COMMAND,
                                      .command = {.kind = COMMAND_HANDED_OVER}};
        (void)!cluster_tell(cluster, &event); // without memory, the next turn tries again
    }
}

static bool should_make_way(const struct cluster *cluster)
{
    struct series_status status;
    if (!log_has_backlog(&cluster->series.log)) {
        return false;
    }
    cluster_series(cluster, &status);
    return status.should_make_way;
}

// The rounds of a leader with a backlog are slow, but they end. So it finishes its slots for as
// long as their clients wait.
static struct duration time_to_finish(const struct cluster *cluster, bool is_urgent)
{
    int64_t transfer_ms =
        (int64_t)(leader_request_bytes(cluster->leader) * ROUTER_MS_PER_MIB / MIB);
    return duration_ms(is_urgent ? FINISH_MS_MAX
                                 : node_timeout_ms(cluster->node, ROUTER_TIMEOUT_MS) + transfer_ms);
}

void cluster_resign_if_due(struct cluster *cluster)
{
    struct series_driver *series = &cluster->series;
    struct instant now = cluster->service->now;
    bool is_stopping = is_stop_due(cluster);
    bool is_urgent =
        is_stopping || replica_awaits_handover(cluster->replica) || series->is_log_worse;
    bool is_due = !cluster->is_over && (is_urgent || should_make_way(cluster));
    if (is_stopping) {
        router_pause(cluster->router);
    }
    if (is_due) {
        struct instant end = instant_add(now, time_to_finish(cluster, is_urgent));
        series->finish_by = series->is_finishing ? instant_earlier(series->finish_by, end) : end;
    }
    series->is_finishing =
        is_due && leader_has_judged(cluster->leader) && !instant_reached(series->finish_by, now);
    leader_hold(cluster->leader, series->is_finishing);
    if (is_due && !series->is_finishing) {
        end_term(cluster, is_stopping);
    }
}
