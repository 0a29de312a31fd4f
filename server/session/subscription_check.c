// What is always true of subscriptions, between turns.

#include <assert.h>

#include "server/session/session.h"
#include "server/session/subscription.h"

static void check_one(const struct subscription *subscription)
{
    bool is_ready = !list_is_empty(&subscription->ready_link);
    bool is_over = subscription->state == SUBSCRIPTION_OVER;
    bool is_asleep = subscription->sleeper.is_asleep;
    bool waits = !list_is_empty(&subscription->wait_link) || is_asleep ||
                 !list_is_empty(&subscription->sleeper.behind_link) ||
                 waiter_is_waiting(&subscription->holes_waiter);
    assert(!is_asleep || (subscription->state == SUBSCRIPTION_LIVE && !subscription->is_reading &&
                          list_is_empty(&subscription->wait_link)));
    assert(!subscription->is_closed);
    // It holds at most one step of a read, and reads the next one once that is taken.
    assert(!subscription->step.block || !subscription->is_reading);
    // One that is over has let go of everything, and has its last message to say.
    assert(!is_over || (is_ready && !waits && !subscription->step.block));
    // One that is live, and may be sent something, has something to say, reads, or waits for the
    // next chunk or for its turn to read: nobody forgets it.
    assert(subscription->state != SUBSCRIPTION_LIVE || subscription->credit <= 0 || is_ready ||
           subscription->is_reading || waits);
}

void subscriptions_check(const struct service *service)
{
    uint32_t live = 0;
    LIST_FOR_EACH(&service->sessions, link)
    {
        const struct session *session = container_of(link, struct session, link);
        uint32_t readers = 0;
        for (uint32_t i = 0; i < session->subscriptions_count; i++) {
            const struct subscription *subscription = session->subscriptions[i];
            check_one(subscription);
            live += subscription->state == SUBSCRIPTION_LIVE;
            readers += subscription->holds_place;
        }
        assert(readers <= session->readers_count && session->readers_count <= SESSION_READERS_MAX);
    }
    assert(live == service->live_count);
}
