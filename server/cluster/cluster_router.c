// Connects the router (server/numbered/router.h) to the series and to the links.

#include "server/cluster/cluster_series.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/router.h"

// A view, with the values that it points to.
struct series_view {
    struct router_view view;
    struct series_status series;
    struct reason why_not;
};

static void look_at_series(struct cluster *cluster, struct series_view *out)
{
    out->view = (struct router_view){.series = &out->series, .why_not = &out->why_not};
    cluster_series(cluster, &out->series);
    switch (out->series.phase) {
    case SERIES_ABSENT:
    case SERIES_LEADERLESS:
        cluster_series_why_not(cluster, &out->why_not);
        return;
    case SERIES_OPENING:
        if (out->series.lacks_space) {
            cluster_series_why_not(cluster, &out->why_not);
            return;
        }
        reason_set(&out->why_not, 0, "this node was elected, but does not lead yet; try again");
        return;
    case SERIES_FOLLOWING: {
        const struct peer *peer = cluster_peer(cluster, out->series.link);
        out->view.link = peer ? peer->routed : NULL;
        if (!out->view.link) {
            reason_set(&out->why_not, 0, "this node has no link to the leader; use another node");
        }
        return;
    }
    case SERIES_LEADING:
        return;
    }
}

void cluster_router_hand_over(struct cluster *cluster)
{
    if (cluster->is_over || !router_collect(cluster->router)) {
        return;
    }
    struct series_view current;
    look_at_series(cluster, &current);
    // Slow disks delay all members alike, and requests get more time for them.
    current.view.backlog = current.series.has_slow_voters ? (struct router_backlog){0}
                                                          : cluster_backlog_for_router(cluster);
    if (current.series.phase == SERIES_LEADERLESS) {
        cluster_want_series(cluster); // even an unused series now needs the alarm no_leader
    }
    if (current.series.phase != SERIES_ABSENT) {
        router_hand_over(cluster->router, &current.view);
    } else if (router_wants_series(cluster->router, &current.view.backlog)) {
        cluster_want_series(cluster);
    }
}

void cluster_router_finish(struct cluster *cluster)
{
    if (!router_is_idle(cluster->router)) {
        struct series_view current;
        look_at_series(cluster, &current);
        router_finish(cluster->router, &current.view);
    }
    LIST_FOR_EACH(&cluster->peers, link)
    {
        struct peer *peer = container_of(link, struct peer, link);
        if (peer->routed && !peer->is_numbered_announced && router_link_has_message(peer->routed)) {
            peer->is_numbered_announced = true;
            peer_mark_ready(peer);
        }
    }
}
