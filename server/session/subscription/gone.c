// Tells a subscription's client of removed and lost events. A subscription passes a removed event
// that its filter matches only by a read, and the read reports it first.
// A client with FEATURE_GONE then gets a mark. Other clients would ignore the mark, so they get an
// error.

#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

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
    uint64_t serial = subscription->removals.told_serial;
    if (takes_marks(subscription) || read->view.mode == VIEW_REPORTS_ONLY ||
        serial >= store_port_gone_serial(port) ||
        !store_port_may_be_gone(port, subscription->filter, &subscription->cursor,
                                &subscription->upper, &serial)) {
        return false;
    }
    read_deinit(read);
    read_init(read, READ_CANONICAL);
    read->filter = filter_ref(subscription->filter);
    if (subscription_watch_gone(subscription) || subscription_bound_upper(subscription) ||
        version_vector_copy(&read->lower, &subscription->cursor) ||
        version_vector_copy(&read->upper, &subscription->upper)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        read->view.mode = VIEW_REPORTS_ONLY;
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

// The replay also takes the new events, because they may have replaced the removed ones.
static void begin_again(struct waiter *waiter, int result)
{
    struct subscription *subscription = container_of(waiter, struct subscription, holes.waiter);
    const struct service *service = subscription->session->service;
    if (!subscription_end_trim_wait(subscription, result)) {
        return;
    }
    subscription->start.searches_repeated +=
        !version_vector_includes(&subscription->upper, &subscription->read.gone.up_to);
    feed_move(&subscription->live.reader, service->ordinal + 1);
    if (version_vector_copy(&subscription->upper, store_port_served(service->port)) ||
        subscription_prepare_replay(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        subscription_advance(subscription);
    }
}

static void tell(struct subscription *subscription)
{
    if (takes_marks(subscription)) {
        subscription->output.due |= DUE_GONE;
        subscription_advance(subscription);
    } else if (subscription_may_search_again(subscription)) {
        subscription->start.searches_repeated++;
        version_vector_clear(&subscription->cursor);
        subscription_begin(subscription);
    } else if (!subscription_may_begin_again(subscription)) {
        fail_with_gone(subscription);
    } else if (!subscription_await_trims(subscription, begin_again)) {
        begin_again(&subscription->holes.waiter, 0);
    }
}

// Whether the read has brought a step that can follow its notice.
static bool has_read_past_report(const struct read *read)
{
    return read->view.mode == VIEW_REPORTS_AND_READS && (read->done || read->vector.count > 0);
}

// Acts on the outcome of a check of numbers. Returns false if the subscription may go on.
static bool follow_check(struct subscription *subscription, int outcome)
{
    if (outcome == NUMBERS_MISSING && has_read_past_report(&subscription->read)) {
        subscription->output.due |= DUE_GONE;
        return false;
    }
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

// Returns false if the subscription may go on.
static bool take_report(struct subscription *subscription)
{
    const struct read *read = &subscription->read;
    subscription_doubt_report(subscription);
    bool must_tell = read->gone.names.length > 0;
    // A check of the step's numbers would overwrite the report.
    bool keeps_step =
        has_read_past_report(read) && !(must_tell && subscription->options.number_min > 0);
    if (read->view.mode == VIEW_REPORTS_AND_READS && !keeps_step) {
        subscription_rewind(subscription);
    }
    if (subscription->state == SUBSCRIPTION_OVER) {
        return true;
    }
    if (!must_tell) {
        return follow_check(subscription, subscription_check_numbers(subscription));
    }
    if (keeps_step) {
        subscription->output.due |= DUE_GONE;
        return false;
    }
    tell(subscription);
    return true;
}

bool subscription_note_gone(struct subscription *subscription)
{
    if (subscription->numbers.check) {
        return follow_check(subscription, subscription_continue_check(subscription));
    }
    if (subscription_await_removals(subscription)) {
        return true;
    }
    subscription->removals.told_serial = subscription->read.view.told_serial;
    if (accounted_copy(&subscription->removals.accounted, &subscription->read.view.accounted)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
        return true;
    }
    if (subscription->read.gone.names.length > 0) {
        return take_report(subscription);
    }
    return follow_check(subscription, subscription_check_numbers(subscription));
}
