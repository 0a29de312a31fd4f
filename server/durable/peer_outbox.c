// The outbox of a link: forwards.c and guests.c queue channel-end messages here, and may ask for
// the link to be closed. The cluster collects both in the same turn, so the outbox holds at most
// one message for each channel, and the cluster's own limit on queued messages bounds the rest.

#include <assert.h>
#include <stdlib.h>

#include "server/durable/attachments_state.h"

void peer_forwards_request_close(struct peer_forwards *peer, uint32_t refusal, const char *text)
{
    assert(text);
    if (peer->state == FORWARDS_ENDED) {
        return;
    }
    peer->state = FORWARDS_ENDED;
    peer->close = (struct close_request){.text = text, .refusal = refusal};
}

void peer_forwards_queue_end(struct peer_forwards *peer, const struct peer_forward_end *message,
                             struct buffer untaken)
{
    assert(peer->state == FORWARDS_LINKED);
    struct channel_end *end = malloc(sizeof *end);
    if (!end) {
        buffer_deinit(&untaken);
        peer_forwards_request_close(peer, 0, "out of memory");
        return;
    }
    *end = (struct channel_end){.message = *message, .untaken = untaken};
    end->message.untaken = buffer_bytes(&end->untaken);
    list_init(&end->link);
    list_append(&peer->ends, &end->link);
    peer_forwards_mark_ready(peer);
}

struct channel_end *peer_forwards_steal_end(struct peer_forwards *peer)
{
    struct list_node *link = list_first(&peer->ends);
    if (!link) {
        return NULL;
    }
    list_remove(link);
    return container_of(link, struct channel_end, link);
}

void channel_end_free(struct channel_end *end)
{
    if (end) {
        buffer_deinit(&end->untaken);
        free(end);
    }
}
