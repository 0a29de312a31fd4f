// What is always true of the consumers that are attached to durable subscriptions, between turns.

#include <assert.h>

#include "server/durable/attachments_state.h"

static void check_place(const struct attachment *attachment)
{
    bool is_guest = !attachment->recipient.consumer;
    bool is_kept = !list_is_empty(&attachment->unsent) || !list_is_empty(&attachment->unanswered);
    assert((attachment->place == PLACE_HERE) == (attachment->recipient.hosting != NULL));
    assert(attachment->place != PLACE_FORWARDED || !is_guest);
    // The consumer's requests are kept for another node, or until a hand-over has ended.
    assert(!is_kept || attachment->place == PLACE_FORWARDED || attachment->place == PLACE_NOWHERE ||
           attachment->place == PLACE_CREATING ||
           (attachment->place == PLACE_HERE && !list_is_empty(&attachment->early_link)));
    assert(list_is_empty(&attachment->unanswered) || attachment->place == PLACE_FORWARDED);
    // One that is nowhere is about to be attached again, or ended: nobody forgets it.
    assert(attachment->place != PLACE_NOWHERE || !list_is_empty(&attachment->look_link) ||
           timer_is_set(&attachment->retry) || !list_is_empty(&attachment->ended_link));
}

// The other end of a link finds it by its channel.
static void check_channel(const struct attachment *attachment)
{
    const struct peer_forwards *peer = attachment->peer;
    if (!attachment->recipient.consumer) {
        assert(!peer || channel_find(&peer->guests, attachment->channel) == attachment);
    } else {
        assert((peer != NULL) == (attachment->place == PLACE_FORWARDED));
        assert(!peer || channel_find(&peer->own, attachment->channel) == attachment);
    }
}

void attachments_check(const struct attachments *attachments)
{
    LIST_FOR_EACH(&attachments->all, link)
    {
        const struct attachment *attachment = container_of(link, struct attachment, link);
        check_place(attachment);
        check_channel(attachment);
    }
    LIST_FOR_EACH(&attachments->peers, link)
    {
        assert(!peer_forwards_needs_flush(container_of(link, struct peer_forwards, link)));
    }
}
