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

static const char *find_refusal(struct peer *peer, const struct peer_message *message)
{
    if (!is_member(peer)) {
        return "the leader does not know this node as a member yet; try again, or use another node";
    }
    if (peer->in.unheld_causes.count > 0 &&
        !(message->kind == PEER_NUMBERED && (message->numbered.flags & NUMBERED_BARRIER))) {
        return "most members still lack events that this node has; use another node, or wait";
    }
    return NULL;
}

int peer_receive_numbered(struct peer *peer, const struct peer_message *message,
                          struct reason *reason)
{
    return router_link_receive(peer->routed, message, find_refusal(peer, message), reason);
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
