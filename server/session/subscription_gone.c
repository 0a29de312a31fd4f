// Tells a subscription's client of removed and lost events. A subscription passes a removed event
// that its filter matches only by a read, and the read reports it first.
// A client with FEATURE_GONE then gets a mark. Other clients would ignore the mark, so they get an
// error.

#include "proto/base/planted.h"
#include "server/session/session.h"
#include "server/session/subscription.h"

enum { SEARCHES_REPEATED_MAX = 8 }; // removals may come faster than a long search ends

static bool takes_marks(const struct subscription *subscription)
{
    return (subscription->session->features & FEATURE_GONE) != 0;
}

// The error should come in place of SUBSCRIBED, because an HTTP answer has no other way to a
// status.
bool subscription_check_gone_first(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    struct store_port *port = subscription->session->service->port;
    uint64_t serial = subscription->gone_serial;
    if (takes_marks(subscription) || read->is_gone_check ||
        serial >= store_port_gone_serial(port) ||
        !store_port_may_be_gone(port, subscription->filter->filter, &subscription->cursor,
                                &subscription->upper, &serial)) {
        return false;
    }
    read_deinit(read);
    read_init(read, READ_CANONICAL);
    read->filter = filter_ref(subscription->filter->filter);
    read->is_gone_check = true;
    if (subscription_watch_gone(subscription) || subscription_bound_upper(subscription) ||
        version_vector_copy(&read->lower, &subscription->cursor) ||
        version_vector_copy(&read->upper, &subscription->upper)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        subscription_launch(subscription);
    }
    return true;
}

// The error's cursor passes the removal only if that skips no surviving event.
static void fail_with_gone(struct subscription *subscription)
{
    const struct gone_report *report = &subscription->read.gone;
    struct reason text;
    if (report->covers_filter) {
        subscription_pass(subscription, &report->up_to);
    }
    subscription_describe_gone(subscription, &text);
    subscription_fail(subscription, WIRE_GONE, text.text);
}

// A fresh start ignores earlier removals. Until it has delivered an event, it can therefore begin
// again, unless the removal takes events that were stored after the client was told SUBSCRIBED. A
// subscription that ends at the present was not going to get those.
static bool may_begin_again(const struct subscription *subscription)
{
    bool is_fresh = subscription->start == START_AT_TIME ||
                    (subscription->start == START_BEGINNING && subscription->number_min == 0);
    return is_fresh && subscription->state == SUBSCRIPTION_REPLAY && !subscription->is_stable &&
           !subscription->has_caught_up && subscription->delivered == 0 &&
           !(subscription->read.gone.flags & GONE_LOST) &&
           (version_vector_includes(&subscription->upper, &subscription->read.gone.up_to) ||
            (subscription->end == END_NOW &&
             subscription->searches_repeated < SEARCHES_REPEATED_MAX));
}

// The replay also takes the new events, because they may have replaced the removed ones.
static void begin_again(struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    subscription->searches_repeated +=
        !version_vector_includes(&subscription->upper, &subscription->read.gone.up_to);
    subscription->ordinal_next = service->ordinal + 1;
    if (version_vector_copy(&subscription->upper, store_port_served(service->port)) ||
        subscription_prepare_replay(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        subscription_advance(subscription);
    }
}

// A removal came during the search for a time or the last events. The client has not got a position
// yet, so the start can move to after the removal.
static bool may_search_again(const struct subscription *subscription)
{
    return (subscription->start == START_LAST || subscription->start == START_AT_TIME) &&
           subscription->state == SUBSCRIPTION_STARTING && subscription->number_min == 0 &&
           subscription->searches_repeated < SEARCHES_REPEATED_MAX;
}

static void tell(struct subscription *subscription)
{
    if (takes_marks(subscription)) {
        subscription->is_gone_due = true;
        subscription_advance(subscription);
    } else if (may_search_again(subscription)) {
        subscription->searches_repeated++;
        version_vector_clear(&subscription->cursor);
        subscription_begin(subscription);
    } else if (may_begin_again(subscription)) {
        begin_again(subscription);
    } else {
        fail_with_gone(subscription);
    }
}

// Acts on the outcome of a check of numbers. Returns false if the subscription may go on.
static bool follow_check(struct subscription *subscription, int outcome)
{
    if (outcome == NUMBERS_MISSING && takes_marks(subscription)) {
        subscription_rewind(subscription);
    }
    if (outcome < 0) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else if (outcome == NUMBERS_READ) {
        subscription_launch(subscription);
    } else if (outcome == NUMBERS_MISSING && subscription->state != SUBSCRIPTION_OVER) {
        tell(subscription);
    }
    return outcome != NUMBERS_SOUND;
}

bool subscription_note_gone(struct subscription *subscription)
{
    if (subscription->numbers.check) {
        return follow_check(subscription, subscription_continue_check(subscription));
    }
    if (subscription_await_removals(subscription)) {
        return true;
    }
    subscription->gone_serial = subscription->read.gone_serial;
    if (accounted_copy(&subscription->accounted, &subscription->read.accounted)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
        return true;
    }
    if (subscription->read.gone.names.length > 0) {
        subscription_doubt_report(subscription);
    }
    if (subscription->read.gone.names.length == 0) {
        return follow_check(subscription, subscription_check_numbers(subscription));
    }
    tell(subscription);
    return true;
}

bool subscription_step_is_stale(struct subscription *subscription)
{
    struct store_port *port = subscription->session->service->port;
    struct subscription_step *step = &subscription->step;
    return step->gone_serial < store_port_gone_serial(port) &&
           !IS_PLANTED(PLANTED_CACHE_KEEPS_GONE) &&
           store_port_may_be_gone(port, subscription->filter->filter, &subscription->cursor,
                                  &step->passed, &step->gone_serial);
}
