// Members tell each other their alarms in heartbeats: once on a new link, and after each change.
// The alarms of a member are kept with its link, so they end with the link and never go stale.
// While a node needs producers to be slowed, it repeats that heartbeat with its pace. It also
// tells whether its sender is low on space.

#include "proto/model/cluster/cluster_row.h"
#include "server/cluster/cluster_state.h"
#include "server/retention/retention.h"
#include "server/session/alarms.h"

enum { CLOCK_SKEW_MS = 60000 }; // far more than a heartbeat can be delayed on a live link
enum { PACE_REPEAT_MS = 200 };

static void collect_alarms(struct cluster *cluster)
{
    if (alarms_list(cluster->service, &cluster->alarms) != 0) {
        return; // out of memory: the next look tries again
    }
    if (cluster->health.version > 0 &&
        bytes_equal(buffer_bytes(&cluster->alarms), buffer_bytes(&cluster->health.alarms))) {
        return;
    }
    struct buffer old = cluster->health.alarms;
    cluster->health.alarms = cluster->alarms;
    cluster->alarms = old;
    cluster->health.version++;
}

// Whether the link may lead to a node that runs from a copy of a member's data directory.
static bool may_be_copy(const struct peer *peer)
{
    return cluster_has_alarm(peer->cluster, ALARM_COPY, peer->hello->message.hello.actor);
}

void peer_tell_alarms(struct peer *peer)
{
    const struct cluster *cluster = peer->cluster;
    uint64_t pace = retention_own_pace(cluster->retention);
    bool is_pace_due = (pace != 0 || peer->pace_told != 0) &&
                       instant_reached(peer->pace_due, cluster->service->now);
    if (peer->state != PEER_LINKED ||
        (peer->alarms_version_told == cluster->health.version && !is_pace_due) ||
        !(peer_is_member_link(peer) || may_be_copy(peer))) {
        return;
    }
    const struct peer_message message = {
        .kind = PEER_HEARTBEAT,
        .heartbeat = {.has_alarms = true,
                      .alarms = buffer_bytes(&cluster->health.alarms),
                      .pace = pace,
                      .is_low_on_space = cluster->health.is_low_on_space},
    };
    peer->pace_told = pace;
    peer->pace_due = instant_add(cluster->service->now, duration_ms(PACE_REPEAT_MS));
    peer->alarms_version_told = cluster->health.version;
    peer_send(peer, &message);
}

void cluster_share_alarms(struct cluster *cluster)
{
    bool is_low = retention_is_low_on_space(cluster->retention);
    collect_alarms(cluster);
    cluster->health.version += is_low != cluster->health.is_low_on_space;
    cluster->health.is_low_on_space = is_low;
    LIST_FOR_EACH(&cluster->peers, link)
    {
        struct peer *peer = container_of(link, struct peer, link);
        peer_tell_alarms(peer);
        is_low |= peer->state == PEER_LINKED && peer->is_low_on_space && peer_is_member_link(peer);
    }
    atomic_store(&cluster->node->transient.is_space_low, is_low);
}

int peer_take_health(struct peer *peer, const struct peer_heartbeat *heartbeat)
{
    if (heartbeat->wall_ms != 0) {
        peer->wall_ms = heartbeat->wall_ms;
        peer->wall_at = peer->cluster->service->now;
    }
    if (!heartbeat->has_alarms) {
        return 0;
    }
    if (peer_is_member_link(peer)) {
        retention_take_pace(peer->cluster->retention, peer->hello->message.hello.actor,
                            heartbeat->pace);
    }
    peer->is_low_on_space = heartbeat->is_low_on_space;
    buffer_clear(&peer->alarms);
    if (buffer_append(&peer->alarms, heartbeat->alarms) != 0) {
        peer_end(peer, 0, "out of memory");
        return ERR_MEMORY;
    }
    peer->has_told_alarms = true;
    return 0;
}

int cluster_list_member_alarms(const struct cluster *cluster, struct bytes own, struct buffer *out)
{
    if (cluster_alarms_append(out, node_actor(cluster->node), own) != 0) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        const struct peer *peer = member.is_connected ? cluster_peer(cluster, member.link) : NULL;
        if (peer && peer->state == PEER_LINKED && peer->has_told_alarms &&
            cluster_alarms_append(out, member.actor, buffer_bytes(&peer->alarms)) != 0) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// Of three nodes, only the one with the wrong clock disagrees with most others. Of two, both do.
void cluster_check_clock(const struct cluster *cluster, struct alarm_set *set)
{
    const struct service *service = cluster->service;
    uint64_t now_ms = service->env.wall_ms(service->env.context);
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    uint32_t told_count = 0;
    uint32_t earlier_count = 0;
    uint32_t later_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct peer *peer = cluster_peer(cluster, links[i].id);
        if (!peer || peer->wall_ms == 0) {
            continue;
        }
        uint64_t elapsed_ms = (uint64_t)(service->now.ns - peer->wall_at.ns) / 1000000;
        uint64_t own_ms = now_ms > elapsed_ms ? now_ms - elapsed_ms : 0;
        told_count++;
        earlier_count += own_ms > peer->wall_ms && own_ms - peer->wall_ms > CLOCK_SKEW_MS;
        later_count += own_ms < peer->wall_ms && peer->wall_ms - own_ms > CLOCK_SKEW_MS;
    }
    bool is_ahead = 2 * earlier_count > told_count;
    if (is_ahead || 2 * later_count > told_count) {
        alarm_raise(set, ALARM_CLOCK_SKEW, 0,
                    "the clock is more than a minute %s %s: timestamps are wrong, and timers and "
                    "expiry may be late. Compare the machines' clocks, and correct the wrong one",
                    is_ahead ? "ahead of" : "behind",
                    told_count == 1 ? "that of the only linked member"
                                    : "those of most linked members");
    }
}
