// Members tell each other all their policies: on a new link, and after each change. So a member
// that cannot store the event of a change, or is far behind, still follows it. The receiver sends a
// receipt once the policies would survive its restart.

#include <stdlib.h>

#include "server/cluster/cluster_state.h"
#include "server/retention/retention.h"

void peer_tell_policies(struct peer *peer)
{
    const struct retention *retention = peer->cluster->retention;
    uint64_t serial = retention_policies_serial(retention);
    if (peer->state != PEER_LINKED) {
        return;
    }
    struct peer_message message = {.kind = PEER_POLICIES};
    struct buffer changes = {0};
    if (serial != peer->policies_told) {
        if (retention_append_policies(retention, &changes)) {
            buffer_deinit(&changes);
            peer_end(peer, 0, "out of memory");
            return;
        }
        message.policies.serial = peer->policies_told = serial;
        message.policies.changes = buffer_bytes(&changes);
    }
    if (retention_has_saved_policies(retention)) {
        message.policies.receipt = peer->policies_receipt;
        peer->policies_receipt = 0;
    }
    if (message.policies.serial != 0 || message.policies.receipt != 0) {
        peer_send(peer, &message);
    }
    buffer_deinit(&changes);
}

int peer_take_policies(struct peer *peer, const struct peer_message *message)
{
    if (message->policies.receipt != 0 && peer_is_member_link(peer)) {
        retention_take_receipt(peer->cluster->retention, peer->hello->message.hello.actor,
                               message->policies.receipt);
    }
    if (message->policies.serial == 0) {
        return 0;
    }
    free(peer->policies_heard);
    peer->policies_heard = peer_parcel_new(message);
    if (!peer->policies_heard) {
        peer_end(peer, 0, "out of memory");
        return ERR_MEMORY;
    }
    return 0;
}

// The log decides about the ids that it has passed. A change must also have an id that this node
// would take, and that its own next change can exceed.
static int learn_change(struct cluster *cluster, struct event_id id, const struct policy *policy)
{
    if (version_vector_covers(&cluster->scan.seen, id)) {
        return 0;
    }
    if (id.counter > replica_takes_up_to(cluster->replica, id.actor) ||
        id.counter > store_clock(cluster->node->store) + COUNTER_JUMP_MAX) {
        return ERR_LIMIT;
    }
    return cluster_fold_unlogged_policy(cluster, id, policy);
}

static void learn_from_peer(struct peer *peer)
{
    const struct peer_policies *heard = &peer->policies_heard->message.policies;
    bool has_all = true;
    for (struct bytes rest = heard->changes; rest.length > 0;) {
        struct event_id id;
        struct policy policy;
        if (policy_next_change(&rest, &id, &policy) != 0) {
            has_all = false;
            break;
        }
        has_all &= learn_change(peer->cluster, id, &policy) == 0;
    }
    if (has_all) {
        peer->policies_receipt = heard->serial;
    }
    free(peer->policies_heard);
    peer->policies_heard = NULL;
}

// The first note of a link shows the replica whether the member has forked.
void cluster_learn_policies(struct cluster *cluster)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    for (uint32_t i = 0; i < count; i++) {
        struct peer *peer = links[i].held ? cluster_peer(cluster, links[i].id) : NULL;
        if (peer && peer->policies_heard) {
            learn_from_peer(peer);
        }
    }
}

int cluster_take_saved_policies(struct cluster *cluster, struct bytes changes)
{
    struct event_id id;
    struct policy policy;
    int err = 0;
    while (err != ERR_MEMORY && (err = policy_next_change(&changes, &id, &policy)) == 0) {
        err = cluster_fold_unlogged_policy(cluster, id, &policy);
    }
    return err == ERR_MEMORY ? err : 0;
}
