// Gives the feed its share of each turn, and advances the subscriptions that it wakes. Reminders
// have a budget of their own, so that neither kind of work can starve the other.

#include "proto/base/planted.h"
#include "server/session/node.h"
#include "server/session/subscription/subscription.h"

enum {
    // A few milliseconds. The simulator has little, so that its feeds fall behind.
    TURN_WORK = IS_CHECKED ? 128 : 65536,
    ADVANCE_WORK = 16,
};

// Whether the loop will go on taking matches without any help from its clients.
static bool has_unsent(const struct service *service)
{
    return service->has_unsent || !list_is_empty(&service->ready) ||
           !list_is_empty(&service->ready_inside) || !list_is_empty(&service->feed.reminded);
}

// After the sweep, the feed cannot tell whom a removed event concerns, and all readers would have
// to read by themselves. So the sweep waits while the feed is behind, or a crowd takes its matches.
static void hold_sweep(struct service *service, bool has_moved)
{
    const struct feed *feed = &service->feed;
    bool is_behind = feed->head.ordinal <= service->ordinal;
    bool is_sending = service->has_unsent || (service->holds_sweep && has_moved);
    bool must_hold = !filter_table_is_empty(&feed->table) &&
                     (is_behind || (is_sending && feed->chunks.bytes > 0));
    if (must_hold != service->holds_sweep) {
        (must_hold ? store_hold_sweep : store_release_sweep)(service->node->store);
        service->holds_sweep = must_hold;
    }
    if (must_hold && !is_behind) {
        service_wake(service); // sending causes no turn that would end the hold
    }
}

void subscriptions_feed(struct service *service)
{
    const uint64_t ordinal = service->feed.head.ordinal;
    int64_t work = TURN_WORK;
    struct feed_reader *reader;
    feed_make_room(&service->feed, has_unsent(service) || stable_bound_is_coming(&service->bound));
    while ((reader = feed_advance(&service->feed, &work)) != NULL) {
        subscription_advance(container_of(reader, struct subscription, live.reader));
        work -= ADVANCE_WORK;
    }
    int64_t reminders_work = TURN_WORK;
    while (reminders_work > 0 && (reader = feed_take_reminded(&service->feed)) != NULL) {
        subscription_advance(container_of(reader, struct subscription, live.reader));
        reminders_work -= ADVANCE_WORK;
    }
    struct read *load = feed_begin_load(&service->feed);
    if (load) {
        service_read(service, load, READ_OF_FEED);
    }
    stable_bound_follow_feed(service);
    hold_sweep(service, service->feed.head.ordinal != ordinal);
    service->has_unsent = false;
    bool must_return = service->feed.is_full && !stable_bound_is_coming(&service->bound);
    if (work <= 0 || reminders_work <= 0 || must_return) {
        service_wake(service);
    }
}
