// The invariants of subscriptions between turns.

#include <assert.h>

#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

static void check_one(const struct subscription *subscription)
{
    bool is_ready = !list_is_empty(&subscription->ready_link);
    bool is_over = subscription->state == SUBSCRIPTION_OVER;
    bool is_reading = subscription_is_reading(subscription);
    bool awaits_feed = feed_reader_is_waiting(&subscription->live.reader);
    bool waits = awaits_feed || !list_is_empty(&subscription->reading.share.link) ||
                 waiter_is_waiting(&subscription->holes.waiter);
    bool is_between_rounds = subscription->state == SUBSCRIPTION_BOUNDING ||
                             subscription->state == SUBSCRIPTION_AWAITING;
    enum ticket_state ticket = subscription->reading.ticket.state;
    assert(!awaits_feed || !is_reading);
    assert(!awaits_feed || is_between_rounds ||
           (subscription->state == SUBSCRIPTION_LIVE && subscription->live.state == LIVE_IDLE));
    assert(is_reading || ticket == TICKET_OUTSIDE || ticket == TICKET_IDLE);
    assert(!subscription->outcome.is_closed);
    // It holds at most one step of a read, and reads the next one once that is taken.
    assert(!subscription->step.block || !is_reading);
    // An ended subscription has released its resources, and its last message is ready.
    assert(!is_over || (is_ready && !waits && !subscription->step.block));
    assert(!is_over ||
           (!subscription->live.reader.queue && (is_reading || ticket == TICKET_OUTSIDE)));
    // A live subscription with credit is ready, is reading, or waits for a match or for its turn.
    assert(subscription->state != SUBSCRIPTION_LIVE || subscription->output.credit <= 0 ||
           is_ready || is_reading || waits);
    assert(!is_between_rounds || is_ready || awaits_feed);
    // A kept subscription only waits for a match, and not for ever.
    assert(!subscription->kept.is_kept || is_over ||
           (awaits_feed && !is_ready && timer_is_set(&subscription->kept.expiry)));
}

void subscriptions_check(const struct service *service)
{
    uint32_t following = 0;
    LIST_FOR_EACH(&service->sessions, link)
    {
        const struct session *session = container_of(link, struct session, link);
        uint32_t readers = 0;
        for (uint32_t i = 0; i < session->subscriptions_count; i++) {
            const struct subscription *subscription = session->subscriptions[i];
            check_one(subscription);
            following += subscription->live.reader.queue != NULL;
            readers += subscription->reading.share.is_held;
        }
        assert(readers <= session->readers_count && session->readers_count <= SESSION_READERS_MAX);
    }
    assert(following == service->feed.readers_count);
}
