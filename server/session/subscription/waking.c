// Gives the feed its share of each turn, and advances the subscriptions that it wakes. Reminders
// have a budget of their own, so that neither kind of work can starve the other.

#include "proto/base/planted.h"
#include "server/session/subscription/subscription.h"

enum {
    // A few milliseconds. The simulator has little, so that its feeds fall behind.
    TURN_WORK = IS_CHECKED ? 128 : 65536,
    ADVANCE_WORK = 16,
};

void subscriptions_feed(struct service *service)
{
    int64_t work = TURN_WORK;
    struct feed_reader *reader;
    while ((reader = feed_advance(&service->feed, &work)) != NULL) {
        subscription_advance(container_of(reader, struct subscription, live.reader));
        work -= ADVANCE_WORK;
    }
    int64_t reminders_work = TURN_WORK;
    while (reminders_work > 0 && (reader = feed_take_reminded(&service->feed)) != NULL) {
        subscription_advance(container_of(reader, struct subscription, live.reader));
        reminders_work -= ADVANCE_WORK;
    }
    if (work <= 0 || reminders_work <= 0) {
        service_wake(service);
    }
}
