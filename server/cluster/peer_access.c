// A hello says which events of access a node holds. Heartbeats repeat that after each change, so
// that a member that cannot store them learns that its tokens are out of date.

#include <stdlib.h>

#include "replication/fitness.h"
#include "server/cluster/cluster_state.h"
#include "server/retention/retention.h"
#include "server/session/service.h"

// A node that hears of changes of access before it has them turns its clients away. So a member
// that can store gets this long to receive them first.
enum { ACCESS_GRACE_MS = 2000 };

static void prepare_access(struct peer *peer)
{
    const struct cluster_access *access = &peer->cluster->access;
    struct buffer held = {0};
    if (cluster_access_append_held(access, &held) == 0) {
        peer->access_to_tell = peer_parcel_new(&(struct peer_message){
            .kind = PEER_HEARTBEAT,
            .heartbeat = {.access_on = access->heard, .access_held = buffer_bytes(&held)},
        });
    }
    buffer_deinit(&held);
    if (peer->access_to_tell) { // without memory, the next turn tries again
        peer->access_events_told = access->events_taken;
        peer->access_due = instant_add(peer->cluster->service->now, duration_ms(ACCESS_GRACE_MS));
    }
}

void peer_tell_access(struct peer *peer)
{
    const struct cluster *cluster = peer->cluster;
    const struct cluster_access *access = &cluster->access;
    if (peer->state != PEER_LINKED) {
        return;
    }
    if (!peer->access_to_tell && access->events_taken != peer->access_events_told &&
        access->is_on && access_fold_knows(&access->fold, &access->heard)) {
        prepare_access(peer);
    }
    if (peer->access_to_tell &&
        (instant_reached(peer->access_due, cluster->service->now) ||
         replica_fitness(cluster->replica, peer->id) == FITNESS_CANNOT_STORE)) {
        peer_send(peer, &peer->access_to_tell->message);
        free(peer->access_to_tell);
        peer->access_to_tell = NULL;
    }
}

int peer_take_heartbeat(struct peer *peer, const struct peer_message *message)
{
    uint16_t actor = peer_is_member_link(peer) ? peer->hello->message.hello.actor : 0;
    retention_take_clock(peer->cluster->retention, peer->id, actor, message->heartbeat.wall_ms);
    if (peer_take_health(peer, &message->heartbeat) != 0) {
        return ERR_MEMORY;
    }
    if (uuid_is_zero(&message->heartbeat.access_on)) {
        return 0;
    }
    struct peer_parcel *heard = peer_parcel_new(message);
    if (!heard) {
        peer_end(peer, 0, "out of memory");
        return ERR_MEMORY;
    }
    free(peer->access_heard);
    peer->access_heard = heard;
    peer->cluster->access.is_stale = true; // the next turn looks whether this node lacks some
    return 0;
}
