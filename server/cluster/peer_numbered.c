// NUMBERED and JUDGED on one link. They do not pass through the link's queue: the router keeps them
// until the network can send, so a slow link holds up requests and does not end.

#include "server/cluster/cluster_state.h"
#include "server/numbered/router.h"

// A link ends when its member is retired, so the answer "yes" is kept.
static bool is_member(struct peer *peer)
{
    peer->is_member = peer->is_member || peer_is_member_link(peer);
    return peer->is_member;
}

int peer_receive_numbered(struct peer *peer, const struct peer_message *message,
                          struct reason *reason)
{
    return router_link_receive(peer->routed, message, is_member(peer), reason);
}

bool peer_next_numbered(struct peer *peer, struct peer_item *item_out)
{
    struct peer_message message;
    peer->is_numbered_announced = false;
    if (!router_link_take_message(peer->routed, &message)) {
        return false;
    }
    *item_out = (struct peer_item){.head = message};
    peer->numbered_bytes += message.kind == PEER_NUMBERED ? message.numbered.events.length : 0;
    return true;
}
