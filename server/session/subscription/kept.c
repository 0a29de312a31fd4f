// A kept subscription stays in the feed and waits for a match. Whatever would advance it ends it
// instead (subscription_advance), so it never holds events or reads the store. A subscription that
// is still kept has therefore missed nothing.

#include "server/session/subscription/kept.h"

#include <assert.h>

#include "server/session/node.h"
#include "server/session/readiness.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"
#include "server/session/subscription_limit.h"

static bool is_quiet(struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    subscription_skip(subscription);
    return subscription->state == SUBSCRIPTION_LIVE && subscription->live.state == LIVE_IDLE &&
           subscription->live.reader.ordinal > service->ordinal && subscription->ahead.count == 0 &&
           list_is_empty(&subscription->ready_link);
}

bool session_subscription_is_quiet(struct session *session, uint64_t id)
{
    struct subscription *subscription = session_subscription(session, id);
    return subscription && is_quiet(subscription);
}

// --- Keeping -----------------------------------------------------------------------------------

static void kept_expired(struct timer *timer)
{
    subscription_close(container_of(timer, struct subscription, kept.expiry));
}

void session_keep_subscription(struct session *session, uint64_t id, struct event_number newest)
{
    struct service *service = session->service;
    struct subscription *subscription = session_subscription(session, id);
    if (!subscription) {
        return;
    }
    struct subscription_kept *kept = &subscription->kept;
    assert(!kept->is_kept);
    kept->expiry.expired = kept_expired;
    struct instant due = instant_add(service->now, duration_ms(SUBSCRIPTION_KEPT_MS));
    if (!is_quiet(subscription) || !subscription_limit_allows_keeping(session) ||
        timer_set(&service->timers, &kept->expiry, due)) {
        subscription_stop(subscription);
        return;
    }
    kept->is_kept = true;
    kept->newest = newest;
    atomic_fetch_sub_explicit(&service->counters->subscriptions, 1, memory_order_relaxed);
}

void session_drop_kept_subscriptions(struct session *session)
{
    for (uint32_t i = session->subscriptions_count; i > 0; i--) {
        if (session->subscriptions[i - 1]->kept.is_kept) {
            subscription_close(session->subscriptions[i - 1]);
        }
    }
}

// --- Resuming ----------------------------------------------------------------------------------

// The oldest id comes first, so a client that repeats its list of names finds each name at once.
static struct subscription *find_kept(const struct session *session, struct bytes name)
{
    for (uint32_t i = 0; i < session->subscriptions_count; i++) {
        struct subscription *subscription = session->subscriptions[i];
        struct bytes kept_name;
        if (subscription->kept.is_kept && filter_only_name(subscription->filter, &kept_name) &&
            bytes_equal(kept_name, name)) {
            return subscription;
        }
    }
    return NULL;
}

// Whether START_END would skip events that this node has yet to fetch. Without memory it may.
static bool may_lack_reported_events(const struct service *service)
{
    struct version_vector end = {0};
    bool may_lack = atomic_load(&service->node->reported_end.is_awaited) ||
                    reported_end_copy(service, &end) ||
                    !version_vector_includes(store_port_served(service->port), &end);
    version_vector_deinit(&end);
    return may_lack;
}

// A change of the token's rights has already ended the subscriptions that they do not cover.
bool session_resume_subscription(struct session *session, const struct request *request,
                                 struct event_number *newest_out)
{
    const struct request_subscribe *subscribe = &request->subscribe;
    struct service *service = session->service;
    assert(request->kind == REQUEST_SUBSCRIBE && !session_subscription(session, request->id));
    assert(subscribe->entries_count == 1 && subscribe->entries[0].is_exact);
    assert(subscribe->start == START_END ||
           (subscribe->start == START_LAST && subscribe->start_last == 0));
    struct subscription *subscription = find_kept(session, subscribe->entries[0].text);
    if (!subscription || !is_quiet(subscription) || readiness_refuses(session, request) ||
        (subscribe->start == START_END && may_lack_reported_events(service))) {
        return false;
    }
    session_remove_subscription(session, subscription);
    subscription->id = request->id;
    int err = session_add_subscription(session, subscription);
    assert(err == 0); // its old place is free
    timer_clear(&service->timers, &subscription->kept.expiry);
    subscription->kept.is_kept = false;
    atomic_fetch_add_explicit(&service->counters->subscriptions, 1, memory_order_relaxed);
    *newest_out = subscription->kept.newest;
    return true;
}
