// The cluster's entry points for one link. forwards.c serves the consumers of this node, guests.c
// those of the other side.

#include "server/durable/peer_forwards.h"

#include <assert.h>

#include "server/durable/attachments_state.h"

void peer_forwards_init(struct peer_forwards *peer, struct attachments *attachments, link_id id,
                        struct list_node *ready_link)
{
    *peer = (struct peer_forwards){.attachments = attachments, .id = id, .ready_link = ready_link};
    list_init(&peer->link);
    list_init(&peer->ends);
    list_init(&peer->ready);
    list_init(&peer->calls_ready);
    list_init(&peer->outbox);
    list_append(&attachments->peers, &peer->link);
}

void peer_forwards_linked(struct peer_forwards *peer, uint16_t actor)
{
    assert(peer->state == FORWARDS_GREETING);
    peer->state = FORWARDS_LINKED;
    peer->actor = actor;
}

void peer_forwards_deinit(struct peer_forwards *peer)
{
    assert(peer->state == FORWARDS_ENDED);
    guests_close(peer);
    forwards_close(peer);
    lease_calls_close_link(peer);
    struct channel_end *end;
    while ((end = peer_forwards_steal_end(peer)) != NULL) {
        channel_end_free(end);
    }
    channel_table_deinit(&peer->own);
    channel_table_deinit(&peer->guests);
    channel_table_deinit(&peer->calls);
    channel_table_deinit(&peer->guest_calls);
    letter_free(peer->taken);
    peer->taken = NULL;
    list_remove(&peer->link);
}

bool peer_forwards_next(struct peer_forwards *peer, struct forward_gate gate,
                        struct forward_item *item_out)
{
    assert(list_is_empty(&peer->ends));
    return forwards_next(peer, item_out) || lease_calls_next(peer, item_out) ||
           guests_next(peer, gate, item_out);
}

void peer_forwards_take_end(struct peer_forwards *peer, const struct peer_forward_end *end)
{
    if (end->is_senders) {
        guests_take_end(peer, end);
    } else {
        forwards_take_end(peer, end->channel);
    }
}

void peer_forwards_ended(struct peer_forwards *peer, bool is_stop_planned)
{
    peer->is_stop_planned = is_stop_planned;
    peer->state = FORWARDS_ENDED;
    peer->close = (struct close_request){0};
}

void peer_forwards_disconnected(struct peer_forwards *peer)
{
    assert(peer->state == FORWARDS_ENDED);
    peer->ready_link = NULL;
}
