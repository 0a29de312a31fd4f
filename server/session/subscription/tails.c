// No client gets the events after a retired actor's seal (store_hide_tail). A replay ends at
// the seal, because its upper bound does. Live delivery follows the order of arrival and has no
// such bound. Instead, a subscription replays from its cursor whenever the hidden events change. It
// then goes live after the last hidden chunk, and never meets one. If a higher seal uncovers
// events, the same replay brings them.

#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

static void read_from_cursor(struct subscription *subscription)
{
    subscription->reading.state = READING_PAUSED;
    if (subscription_prepare_replay(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

void subscription_replay_again(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    subscription->state = SUBSCRIPTION_REPLAY;
    subscription->replay.must_repeat = false;
    feed_stop_waiting(&subscription->live.reader);
    feed_move(&subscription->live.reader, service->ordinal + 1);
    if (version_vector_copy(&subscription->upper, store_port_served(service->port))) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
        return;
    }
    read_from_cursor(subscription);
}

void subscription_adopt_tails(struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    bool is_running = subscription->state != SUBSCRIPTION_WAITING &&
                      subscription->state != SUBSCRIPTION_STARTING &&
                      subscription->state != SUBSCRIPTION_OVER;
    if (!is_running || subscription_is_reading(subscription) ||
        subscription_is_due(subscription, DUE_GONE)) {
        return; // it advances again when that is over
    }
    subscription->tails_version = service->tails_version;
    store_port_cut_tails(service->port, &subscription->end.cursor);
    store_port_cut_tails(service->port, &subscription->frontier.goal);
    waiter_stop(&subscription->holes.waiter);
    list_remove(&subscription->reading.share.link);
    subscription_drop_step(subscription);
    if (subscription->options.is_stable) {
        subscription_stop_reading(subscription);
        subscription_begin_rounds(subscription);
    } else if (subscription->state == SUBSCRIPTION_LIVE) {
        subscription_replay_again(subscription);
    } else {
        // Newer events would break the canonical order of this replay, so they get another one.
        subscription->replay.must_repeat = true;
        store_port_cut_tails(service->port, &subscription->upper);
        read_from_cursor(subscription);
    }
}
