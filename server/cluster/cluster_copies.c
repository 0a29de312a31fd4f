// Tells the loops whether produces wait for the default second copy. Members far away do not count,
// because each produce would wait for their line. Echoes measure the distance of a link.

#include <sys/param.h>

#include "server/cluster/cluster_state.h"

enum {
    NEAR_MS_MAX = 20,
    ECHOES_MIN = 4,         // until then, a member counts as near
    ECHO_PAUSE_MS = 250,    // a busy line may have seemed far, so it is measured again
    ECHO_DOUBLINGS_MAX = 6, // of that pause
};

#define TOKEN_OF_ECHO UINT64_MAX

static bool is_far(const struct peer_distance *distance)
{
    return distance->echoes >= ECHOES_MIN && distance->quickest.ns > duration_ms(NEAR_MS_MAX).ns;
}

void peer_send_echo(struct peer *peer)
{
    struct peer_distance *distance = &peer->distance;
    const struct instant now = peer->cluster->service->now;
    if (peer->state == PEER_LINKED && instant_reached(distance->due, now) &&
        peer_knows_tags(peer)) {
        distance->sent_at = now;
        distance->due = INSTANT_NEVER;
        peer_send(peer, &(struct peer_message){.kind = PEER_ASK,
                                               .ask = {.token = TOKEN_OF_ECHO, .kind = ASK_ECHO}});
    }
}

void peer_take_echo(struct peer *peer, const struct peer_answer *answer)
{
    struct peer_distance *distance = &peer->distance;
    const struct instant now = peer->cluster->service->now;
    if (answer->token != TOKEN_OF_ECHO) {
        return;
    }
    int64_t ns = now.ns - distance->sent_at.ns;
    distance->quickest.ns = distance->echoes++ == 0 ? ns : MIN(ns, distance->quickest.ns);
    if (is_far(distance)) {
        uint32_t doublings = MIN(distance->echoes - ECHOES_MIN, ECHO_DOUBLINGS_MAX);
        distance->due = instant_add(now, duration_ms(ECHO_PAUSE_MS << doublings));
    } else if (distance->quickest.ns > duration_ms(NEAR_MS_MAX).ns) {
        distance->due = now;
    }
}

static bool has_near_member(const struct cluster *cluster)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = cluster->is_over ? 0 : replica_links(cluster->replica, links);
    for (uint32_t i = 0; i < count; i++) {
        const struct peer *peer = cluster_peer(cluster, links[i].id);
        if (peer && peer->state == PEER_LINKED && peer_knows_tags(peer) && !links[i].lags &&
            !is_far(&peer->distance)) {
            return true;
        }
    }
    return false;
}

bool cluster_publish_copies(struct cluster *cluster, uint32_t members)
{
    bool has_new_copies = cluster_publish_held_by(cluster, members);
    return cluster_publish_step(cluster) || has_new_copies;
}

bool cluster_publish_step(struct cluster *cluster)
{
    struct cluster_view *view = &cluster->node->view;
    struct second_copies *copies = &view->copies;
    struct step_look look = {
        .now = cluster->service->now,
        .has_near_member = has_near_member(cluster),
        .head = atomic_load(&view->held_by[1]),
        .held = atomic_load(&view->held_by[2]),
        .largest_bytes = atomic_exchange(&copies->largest_bytes, 0),
        .confirmed_bytes = atomic_load(&copies->confirmed_bytes),
        .unpaced_bytes = atomic_load(&copies->unpaced_bytes),
        .has_waiters = atomic_load(&copies->waiting_bytes) > 0,
    };
    look.clock = store_clock(cluster->node->store);
    step_watch_look(&cluster->step_watch, &look);
    atomic_store(&copies->window_bytes, cluster->step_watch.window_bytes);
    if (cluster->step_watch.is_in_step == step_period_is_good(atomic_load(&copies->step_period))) {
        return false;
    }
    atomic_fetch_add(&copies->step_period, 1);
    return true;
}
