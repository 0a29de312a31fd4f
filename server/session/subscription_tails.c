// No client gets the events after a retired actor's seal (store_hide_tail). A replay ends at
// the seal, because its upper bound does. Live delivery follows the order of arrival and has no
// such bound. Instead, a subscription replays from its cursor whenever the hidden events change. It
// then goes live after the last hidden chunk, and never meets one. If a higher seal uncovers
// events, the same replay brings them.

#include "server/session/session.h"
#include "server/session/subscription.h"

static void read_from_cursor(struct subscription *subscription)
{
    subscription->is_read_done = false;
    if (subscription_prepare_replay(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

void subscription_replay_again(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    service->live_count -= subscription->state == SUBSCRIPTION_LIVE;
    subscription->state = SUBSCRIPTION_REPLAY;
    subscription->must_replay_again = false;
    subscription->is_catching_up = false;
    subscription->is_live_due = false;
    subscription->is_recent_missing = false;
    subscription->ordinal_next = service->ordinal + 1;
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
    if (!is_running || subscription->is_reading || subscription->is_gone_due) {
        return; // it advances again when that is over
    }
    subscription->tails_version = service->tails_version;
    store_port_cut_tails(service->port, &subscription->end_cursor);
    store_port_cut_tails(service->port, &subscription->goal);
    waiter_stop(&subscription->holes_waiter);
    list_remove(&subscription->wait_link);
    subscription_drop_step(subscription);
    if (subscription->is_stable) {
        subscription->state = SUBSCRIPTION_AWAITING;
        subscription->has_round = false;
        subscription_return_place(subscription);
    } else if (subscription->state == SUBSCRIPTION_LIVE) {
        subscription_replay_again(subscription);
    } else {
        // Newer events would break the canonical order of this replay, so they get another one.
        subscription->must_replay_again = true;
        store_port_cut_tails(service->port, &subscription->upper);
        read_from_cursor(subscription);
    }
}
