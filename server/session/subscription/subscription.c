// A subscription is a position, never a queue: it makes its next item when the session is asked for
// one, and what it holds until then is at most one step of a read, and not even that when nobody
// takes it for a while. Everything that can change its state (a read is back, credit, a new chunk,
// an item was taken) ends in subscription_advance, which does what is possible and lists it with
// the session if it has something to say.
//
// Order of its messages: SUBSCRIBED; events of the replay; the mark "caught up"; events as they
// arrive; marks in between when there is nothing else; the END or an error.

#include "server/session/subscription/subscription.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/cluster/tick.h"
#include "proto/model/events/slice.h"
#include "server/session/access/access.h"
#include "server/session/node.h"
#include "server/session/readiness.h"
#include "server/session/session.h"
#include "server/session/stripping.h"
#include "server/session/subscription/stranded.h"
#include "server/session/subscription_limit.h"

enum {
    PROGRESS_MS = 1000, // a mark after so long without a match, while there is something to read
    HEARTBEAT_MS_MIN = 10,
    CURSOR_WAIT_MS = 20000,
    END_WAIT_MS_MAX = 4500, // below the timeouts of clients
};

static const char TEXT_STUCK[] = "this node's disk is full, so it does not receive the new events "
                                 "of other nodes: use another node, or free disk space";
static const char TEXT_START_AHEAD[] =
    "from: this node has not reached the id in time. Check the id, use another node, or wait "
    "longer with timeout=1m; for new events, use from=end";

// --- Life --------------------------------------------------------------------------------------

void subscription_free(struct subscription *subscription)
{
    version_vector_deinit(&subscription->cursor);
    version_vector_deinit(&subscription->upper);
    version_vector_deinit(&subscription->ahead);
    version_vector_deinit(&subscription->end.cursor);
    version_vector_deinit(&subscription->frontier.goal);
    version_vector_deinit(&subscription->frontier.anchor);
    block_unref(subscription->step.block);
    version_vector_deinit(&subscription->step.passed);
    read_deinit(&subscription->read);
    subscription_numbers_deinit(&subscription->numbers);
    free(subscription->start.rows);
    latest_free(subscription->latest);
    kept_notice_deinit(&subscription->output.notice);
    gone_view_deinit(&subscription->removals);
    filter_unref(subscription->filter);
    free(subscription->outcome.text);
    free(subscription);
}

// Lets go of everything but its id and what its last message says.
static void subscription_let_go(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    assert(subscription->state != SUBSCRIPTION_OVER);
    subscription->state = SUBSCRIPTION_OVER;
    feed_unfollow(&service->feed, &subscription->live.reader);
    waiter_deinit(&subscription->waiter);
    waiter_deinit(&subscription->holes.waiter);
    timer_clear(&service->timers, &subscription->output.heartbeat);
    timer_clear(&service->timers, &subscription->step.idle);
    timer_clear(&service->timers, &subscription->kept.expiry);
    subscription_leave_frontier(subscription);
    list_remove(&subscription->reading.share.link);
    subscription_drop_step(subscription);
    subscription_leave_place(subscription);
    if (!subscription_is_reading(subscription)) {
        subscription_stop_reading(subscription);
    }
}

void subscription_close(struct subscription *subscription)
{
    struct session *session = subscription->session;
    struct service *service = session->service;
    if (subscription->state != SUBSCRIPTION_OVER) {
        subscription_let_go(subscription);
    }
    list_remove(&subscription->ready_link);
    session_remove_subscription(session, subscription);
    if (!subscription->kept.is_kept) {
        atomic_fetch_sub_explicit(&service->counters->subscriptions, 1, memory_order_relaxed);
    }
    subscription_limit_remove(session);
    subscription->outcome.is_closed = true;
    if (!subscription_is_reading(subscription)) {
        subscription_free(subscription);
    }
}

static void subscription_make_ready(struct subscription *subscription)
{
    struct session *session = subscription->session;
    if (list_is_empty(&subscription->ready_link)) {
        list_append(&session->subscriptions_ready, &subscription->ready_link);
    }
    session_mark_ready(session);
}

// Whether SUBSCRIBED was taken, so that an END has a cursor to tell.
static bool has_begun(const struct subscription *subscription)
{
    return subscription->state != SUBSCRIPTION_WAITING &&
           subscription->state != SUBSCRIPTION_STARTING &&
           !subscription_is_due(subscription, DUE_SUBSCRIBED);
}

void subscription_finish(struct subscription *subscription, enum end_reason reason)
{
    if (reason != END_REACHED) {
        subscription_skip(subscription);
    }
    if (subscription->state == SUBSCRIPTION_OVER) {
        return;
    }
    if (reason == END_SHUTDOWN && !has_begun(subscription)) {
        subscription_fail(subscription, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return;
    }
    subscription_let_go(subscription);
    subscription->outcome.reason = reason;
    subscription_make_ready(subscription);
}

void subscription_fail(struct subscription *subscription, enum wire_error code, const char *text)
{
    if (subscription->state == SUBSCRIPTION_OVER) {
        return;
    }
    subscription_let_go(subscription);
    subscription->outcome.error = code;
    struct reason safe;
    reason_set(&safe, 0, "%s", text);
    free(subscription->outcome.text);
    subscription->outcome.text = strdup(safe.text);
    subscription_make_ready(subscription);
}

void subscription_stop(struct subscription *subscription)
{
    subscription_finish(subscription, END_STOPPED);
}

void subscription_credit(struct subscription *subscription, uint64_t bytes)
{
    const int64_t most = SUBSCRIPTION_CREDIT_BYTES_MAX;
    int64_t room = most - subscription->output.credit;
    subscription->output.credit =
        bytes >= (uint64_t)room ? most : subscription->output.credit + (int64_t)bytes;
    subscription_advance(subscription);
}

void subscription_check_rights(struct subscription *subscription)
{
    const struct session *session = subscription->session;
    if (subscription->state != SUBSCRIPTION_OVER && !access_covers(session, subscription->filter)) {
        subscription_fail(subscription, session->denied ? session->denied->code : WIRE_DENIED,
                          session->denied ? session->denied->text
                                          : "this token has no right to read all of that any more");
    }
}

// --- Heartbeats --------------------------------------------------------------------------------

// The timer is not moved with each message: when it expires, it looks when the last one was.
static void heartbeat_expired(struct timer *timer)
{
    struct subscription *subscription = container_of(timer, struct subscription, output.heartbeat);
    struct service *service = subscription->session->service;
    struct instant due =
        instant_add(subscription->output.last_sent, subscription->output.heartbeat_every);
    if (instant_reached(due, service->now)) {
        subscription->output.due |= DUE_HEARTBEAT;
        due = instant_add(service->now, subscription->output.heartbeat_every);
        subscription_advance(subscription);
    }
    if (subscription->state != SUBSCRIPTION_OVER && timer_set(&service->timers, timer, due)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

// --- Position ----------------------------------------------------------------------------------

void subscription_pass(struct subscription *subscription, const struct version_vector *passed)
{
    bool is_bounded = subscription->end.kind == END_CURSOR;
    for (uint32_t i = 0; i < passed->count; i++) {
        struct version_entry entry = passed->entries[i];
        uint64_t before = version_vector_get(&subscription->cursor, entry.actor);
        if (is_bounded) {
            uint64_t end = version_vector_get(&subscription->end.cursor, entry.actor);
            entry.counter = entry.counter < end ? entry.counter : end;
        }
        if (entry.counter <= before) {
            continue;
        }
        if (version_vector_set(&subscription->cursor, entry.actor, entry.counter)) {
            subscription_fail(subscription, WIRE_BUSY, "out of memory");
            return;
        }
        subscription->output.passed += tick_events_between(before, entry.counter);
    }
    const struct service *service = subscription->session->service;
    bool is_long =
        subscription->output.passed - subscription->output.passed_told >= PROGRESS_EVENTS;
    bool is_late = subscription_is_reading(subscription) || subscription->reading.share.is_held;
    is_late = is_late && subscription->output.passed > subscription->output.passed_told &&
              instant_reached(instant_add(subscription->output.last_sent, duration_ms(PROGRESS_MS)),
                              service->now);
    if (is_long || is_late) {
        subscription->output.due |= DUE_PROGRESS;
    }
}

void subscription_pass_slices(struct subscription *subscription, const struct block *block)
{
    struct bytes rest = block_bytes(block);
    struct slice slice;
    while (rest.length > 0 && slice_next(&rest, &slice) == 0) {
        struct version_entry entry = {.actor = slice.actor,
                                      .counter = slice.first + slice.count - 1};
        const struct version_vector passed = {.entries = &entry, .count = 1, .capacity = 1};
        subscription_pass(subscription, &passed);
    }
}

bool subscription_must_cut(const struct subscription *subscription, uint32_t events)
{
    bool is_live = subscription->state == SUBSCRIPTION_LIVE;
    bool is_bounded = subscription->end.kind == END_CURSOR || subscription->ahead.count > 0;
    bool is_limited = subscription->options.limit > 0 &&
                      events > subscription->options.limit - subscription->output.delivered;
    return is_limited || (is_live && (is_bounded || subscription->latest));
}

bool subscription_cut(struct subscription *subscription, struct block_part *part)
{
    bool is_live = subscription->state == SUBSCRIPTION_LIVE;
    bool is_ahead = is_live && subscription->ahead.count > 0;
    bool has_end = is_live && subscription->end.kind == END_CURSOR;
    uint64_t limit = subscription->options.limit;
    const struct selection selection = {
        .above = is_ahead ? &subscription->ahead : NULL,
        .inside = has_end ? &subscription->end.cursor : NULL,
        .latest = is_live ? subscription->latest : NULL,
        .events_max = limit > 0 ? limit - subscription->output.delivered +
                                      IS_PLANTED(PLANTED_LIMIT_MISCOUNTED)
                                : 0,
    };
    struct service *service = subscription->session->service;
    struct block *cut = NULL;
    int err = selection_apply(&selection, part, &service->selection, &cut);
    block_unref(part->block);
    *part = cut ? block_part_whole(cut) : (struct block_part){0};
    if (cut) {
        step_budget_charge(&service->node->step_budget, cut);
    }
    if (err) {
        subscription_fail(subscription, wire_error_of(err),
                          err == ERR_BUSY ? TEXT_LATEST_FULL : err_text(err));
    }
    return err == 0;
}

// --- Items -------------------------------------------------------------------------------------

static bool take_events(struct subscription *subscription, struct session_item *item_out)
{
    if (subscription->output.credit <= 0) {
        return false;
    }
    if (subscription->step.block) {
        return subscription_take_step(subscription, item_out);
    }
    return subscription->state == SUBSCRIPTION_LIVE && subscription->live.state == LIVE_READY &&
           subscription_take_live(subscription, item_out);
}

// Everything but its last message.
static bool take_item(struct subscription *subscription, struct session_item *item_out)
{
    if (subscription_is_due(subscription, DUE_SUBSCRIBED)) {
        subscription_fill_subscribed(subscription, item_out);
        return true;
    }
    if (subscription_is_due(subscription, DUE_SAFE)) {
        subscription_fill_mark(subscription, MARK_SAFE, item_out);
        return true;
    }
    if (subscription_is_due(subscription, DUE_CAUGHT_UP)) {
        subscription_set_due(subscription, DUE_CAUGHT_UP, false);
        subscription_fill_mark(subscription, MARK_CAUGHT_UP, item_out);
        return true;
    }
    if (subscription_is_due(subscription, DUE_GONE)) {
        if (subscription_fill_gone(subscription, item_out)) {
            subscription_fail(subscription, WIRE_BUSY, "out of memory");
            return false;
        }
        return true;
    }
    if (subscription_is_due(subscription, DUE_ROUND) && subscription->step.block) {
        subscription_fill_mark(subscription, MARK_PROGRESS, item_out);
        return true;
    }
    if (take_events(subscription, item_out)) {
        return true;
    }
    if (subscription->state == SUBSCRIPTION_OVER) {
        return false;
    }
    if (subscription_is_due(subscription, DUE_FRONTIER | DUE_WAITING)) {
        bool is_frontier = subscription_is_due(subscription, DUE_FRONTIER);
        subscription_fill_mark(subscription, is_frontier ? MARK_FRONTIER : MARK_WAITING, item_out);
        return true;
    }
    if (subscription_is_due(subscription, DUE_PROGRESS | DUE_HEARTBEAT)) {
        bool is_progress = subscription_is_due(subscription, DUE_PROGRESS);
        subscription_fill_mark(subscription, is_progress ? MARK_PROGRESS : MARK_HEARTBEAT,
                               item_out);
        return true;
    }
    return false;
}

bool subscription_take(struct subscription *subscription, struct session_item *item_out)
{
    subscription_skip(subscription);
    subscription_check_step(subscription);
    if (subscription->reading.state == READING_DEFERRED) {
        subscription->reading.state = READING_PAUSED;
    }
    bool is_taken = subscription->state != SUBSCRIPTION_OVER && take_item(subscription, item_out);
    if (!is_taken && subscription->state == SUBSCRIPTION_OVER) {
        subscription_fill_last(subscription, item_out);
        subscription_close(subscription);
        return true;
    }
    if (is_taken && item_out->block) {
        // The client grants credit for the bytes that it receives, so those are charged.
        subscription->output.credit += (int64_t)item_out->length;
        session_strip_item(subscription->session, item_out);
        subscription->output.credit -= (int64_t)item_out->length;
        if (item_out->head.kind == REPLY_ERROR) {
            subscription_close(subscription);
            return true;
        }
    }
    subscription_advance(subscription);
    return is_taken;
}

static bool has_item(const struct subscription *subscription)
{
    if (subscription->state == SUBSCRIPTION_OVER ||
        subscription_is_due(subscription, DUE_SUBSCRIBED | DUE_CAUGHT_UP | DUE_GONE | DUE_SAFE)) {
        return true;
    }
    if (subscription_is_due(subscription, DUE_FRONTIER | DUE_WAITING)) {
        return true;
    }
    if (subscription->state == SUBSCRIPTION_WAITING ||
        subscription->state == SUBSCRIPTION_STARTING) {
        return false;
    }
    bool has_events =
        subscription->step.block || subscription->reading.state == READING_DEFERRED ||
        (subscription->state == SUBSCRIPTION_LIVE && subscription->live.state == LIVE_READY);
    return (has_events && subscription->output.credit > 0) ||
           subscription_is_due(subscription, DUE_PROGRESS | DUE_HEARTBEAT);
}

void subscription_advance(struct subscription *subscription)
{
    if (subscription->kept.is_kept) {
        subscription_stop(subscription);
        return;
    }
    if (subscription->tails_version != subscription->session->service->tails_version) {
        subscription_skip(subscription);
        subscription_adopt_tails(subscription);
    }
    // Until SUBSCRIBED is taken nothing is done: its cursor is the start.
    if (!subscription_is_due(subscription, DUE_SUBSCRIBED)) {
        if (subscription->state == SUBSCRIPTION_REPLAY) {
            subscription_replay(subscription);
        }
        if (subscription->state == SUBSCRIPTION_LIVE) {
            subscription_live(subscription);
        }
        if (subscription->state == SUBSCRIPTION_BOUNDING ||
            subscription->state == SUBSCRIPTION_AWAITING) {
            subscription_await_round(subscription);
        }
    }
    if (subscription_is_stranded(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, TEXT_NODE_RETIRED);
    }
    if (has_item(subscription)) {
        subscription_make_ready(subscription);
    } else if (subscription_waits_in_vain(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, TEXT_STUCK);
    }
}

void subscription_update_cursor(struct subscription *subscription)
{
    if (subscription->state == SUBSCRIPTION_AWAITING) {
        subscription_advance(subscription);
    } else {
        subscription_skip(subscription);
    }
}

// --- Requests ----------------------------------------------------------------------------------

// The id need not exist, so at the deadline it is enough that any actor has reached its counter.
static void start_resolved(struct waiter *waiter, int result)
{
    struct subscription *subscription = container_of(waiter, struct subscription, waiter);
    if (result == ERR_CLOSED) {
        subscription_fail(subscription, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else if (subscription_starts_ahead(subscription)) {
        subscription_fail(subscription, WIRE_TIMEOUT, TEXT_START_AHEAD);
    } else {
        subscription_begin(subscription);
    }
}

// A node that has just started learns of its backlog from the first member that it reaches.
static void await_first_report(struct subscription *subscription)
{
    struct waiter *waiter = &subscription->waiter;
    waiter->resolve = start_resolved;
    waiter->needs_report = true;
    subscription->session->service->awaits_report = true;
    waiter->deadline =
        instant_add(subscription->session->service->now, duration_ms(END_WAIT_MS_MAX));
    if (waiter_begin(waiter)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

// `after` is covered. The wait for an id has the same deadline.
static void begin_or_await_start(struct subscription *subscription)
{
    if (subscription_starts_at_reported_end(subscription) &&
        atomic_load(&subscription->session->service->node->reported_end.is_awaited)) {
        await_first_report(subscription);
        return;
    }
    if (!subscription_starts_ahead(subscription)) {
        subscription_begin(subscription);
        return;
    }
    struct waiter *waiter = &subscription->waiter;
    const struct event_id id = subscription->start.id;
    waiter->resolve = start_resolved;
    if (version_vector_raise(&waiter->need, id.actor, id.counter - 1) || waiter_begin(waiter)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

static void subscription_resolved(struct waiter *waiter, int result)
{
    struct subscription *subscription = container_of(waiter, struct subscription, waiter);
    if (result == ERR_CLOSED) {
        subscription_fail(subscription, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else if (result == ERR_TIMEOUT) {
        bool lacks_start =
            subscription->latest &&
            !version_vector_includes(store_port_shown(subscription->session->service->port),
                                     &subscription->cursor);
        subscription_fail(subscription, WIRE_TIMEOUT,
                          lacks_start
                              ? "this node lacks events of the cursor, so its latest events may be "
                                "outdated: use another node, or start without the cursor"
                              : session_late_text(subscription->session, TEXT_AFTER_LATE));
    } else {
        begin_or_await_start(subscription);
    }
}

static int decode_cursor(struct bytes encoded, struct version_vector *out)
{
    struct bytes rest = encoded;
    int err = version_vector_decode(&rest, out);
    return err == 0 && rest.length > 0 ? ERR_INVALID : err;
}

static struct subscription *subscription_new(struct session *session, uint64_t id,
                                             const struct request_subscribe *subscribe)
{
    struct subscription *subscription = calloc(1, sizeof *subscription);
    if (!subscription) {
        return NULL;
    }
    uint64_t credit =
        subscribe->credit_bytes > 0 ? subscribe->credit_bytes : SUBSCRIPTION_CREDIT_BYTES_DEFAULT;
    credit = credit < SUBSCRIPTION_CREDIT_BYTES_MAX ? credit : SUBSCRIPTION_CREDIT_BYTES_MAX;
    subscription->session = session;
    subscription->id = id;
    subscription->output.credit = (int64_t)credit;
    subscription->options.slices_only = !session_takes_chunks(session);
    subscription->start.kind = subscribe->start;
    subscription->start.id = subscribe->start_id;
    subscription->start.time_ms = subscribe->start_time_ms;
    subscription->start.last = subscribe->start_last;
    const uint32_t timeout_ms = subscribe->after.timeout_ms;
    subscription->start.end_wait_ms =
        timeout_ms > 0 && timeout_ms < END_WAIT_MS_MAX ? timeout_ms : END_WAIT_MS_MAX;
    subscription->options.number_min = subscribe->number_min;
    subscription->options.skips_numbers =
        subscribe->attributes_count > 0 || subscribe->timestamp_min_ms > 0 || subscribe->is_latest;
    subscription->end.kind = subscribe->end;
    subscription->end.before_id = subscribe->before_id;
    subscription->end.before_time_ms = subscribe->before_time_ms;
    subscription->options.limit = subscribe->limit;
    subscription->options.safe_point_events = subscribe->safe_point_events;
    subscription->options.names_nothing = subscribe->entries_count == 0;
    subscription->options.is_stable = subscribe->is_stable_order;
    subscription->options.wants_marks = subscribe->wants_marks;
    subscription->output.heartbeat_every = duration_ms(
        subscribe->heartbeat_ms > HEARTBEAT_MS_MIN ? subscribe->heartbeat_ms : HEARTBEAT_MS_MIN);
    subscription->output.heartbeat.expired = heartbeat_expired;
    subscription->step.idle.expired = subscription_idle_expired;
    subscription->frontier.patience.expired = subscription_patience_expired;
    subscription->output.last_sent = session->service->now;
    list_init(&subscription->ready_link);
    list_init(&subscription->reading.share.link);
    place_ticket_init(&subscription->reading.ticket, &subscription->read);
    feed_reader_init(&subscription->live.reader);
    waiter_init(&subscription->waiter, session);
    subscription->waiter.resolve = subscription_resolved;
    waiter_init(&subscription->holes.waiter, session);
    subscription->holes.waiter.resolve = subscription_holes_resolved;
    return subscription;
}

// The subscription begins only when the node has this cursor too. ERR_MEMORY.
static int await_cursor(struct subscription *subscription, const struct request_after *after,
                        const struct version_vector *cursor)
{
    if (after->timeout_ms == 0 && after->cursor.length == 0) {
        subscription->waiter.deadline =
            instant_add(subscription->session->service->now, duration_ms(CURSOR_WAIT_MS));
    }
    return version_vector_merge(&subscription->waiter.need, cursor);
}

// A node that lacks events of the start cursor would deliver older events of their namespaces, and
// would never correct them. So it waits for that cursor first. ERR_MEMORY.
static int prepare_latest(struct subscription *subscription, const struct request_after *after)
{
    const struct service *service = subscription->session->service;
    subscription->latest = latest_new(service->node->store);
    if (!subscription->latest) {
        return ERR_MEMORY;
    }
    return await_cursor(subscription, after, &subscription->cursor);
}

// Takes filter, cursors and `after`, and lists it with the session.
static int subscription_fill(struct subscription *subscription,
                             const struct request_subscribe *subscribe, struct filter *filter,
                             enum wire_error *code_out, struct reason *reason)
{
    struct session *session = subscription->session;
    struct service *service = session->service;
    *code_out = WIRE_INVALID_CURSOR;
    subscription->options.is_everything =
        filter_is_everything(filter) && !filter_wants_system(filter);
    subscription->filter = filter;
    place_ticket_classify(&subscription->reading.ticket, filter, subscribe->end == END_NEVER);
    int err = 0;
    if (subscribe->start == START_AT_CURSOR) {
        err = decode_cursor(subscribe->start_cursor, &subscription->cursor);
    }
    if (err == 0 && subscribe->start == START_AT_CURSOR) {
        err = accounted_decode(subscribe->accounted, filter_names_hash(subscription->filter),
                               &subscription->removals.accounted);
    }
    if (err == 0 && subscribe->start == START_AT_CURSOR) {
        err = subscription_take_remarks(subscription, subscribe->accounted);
    }
    if (err == 0 && subscribe->end == END_CURSOR) {
        err = decode_cursor(subscribe->end_cursor, &subscription->end.cursor);
    }
    if (err) {
        return reason_set(reason, err, TEXT_CURSOR_INVALID);
    }
    err = waiter_take_after(&subscription->waiter, &subscribe->after);
    if (err) {
        return reason_set(reason, err, TEXT_AFTER_INVALID);
    }
    if (subscribe->is_latest && prepare_latest(subscription, &subscribe->after)) {
        return ERR_MEMORY;
    }
    // The node needs the timestamps of all events up to the end.
    if (subscribe->before_time_ms > 0 && subscribe->end == END_CURSOR &&
        await_cursor(subscription, &subscribe->after, &subscription->end.cursor)) {
        return ERR_MEMORY;
    }
    if (subscribe->heartbeat_ms > 0) {
        err = timer_set(&service->timers, &subscription->output.heartbeat,
                        instant_add(service->now, subscription->output.heartbeat_every));
    }
    return err ? err : session_add_subscription(session, subscription);
}

static void subscription_refuse(struct session *session, uint64_t id, int err, enum wire_error code,
                                const struct reason *reason)
{
    if (err == ERR_MEMORY) {
        session_answer_error(session, id, WIRE_BUSY, "out of memory");
    } else {
        session_answer_error(session, id, code, "%s", reason->text);
    }
}

void subscription_submit(struct session *session, const struct request *request)
{
    const struct request_subscribe *subscribe = &request->subscribe;
    struct service *service = session->service;
    struct reason reason;
    struct filter *filter;
    enum wire_error code;
    const char *wrong = subscribe_is_wrong(session, subscribe, &code);
    if (wrong) {
        session_answer_error(session, request->id, code, "%s", wrong);
        return;
    }
    if (subscription_limit_refuses(session, request)) {
        return;
    }
    int err = subscribe_make_filter(session, subscribe, &filter, &code, &reason);
    if (err) {
        subscription_refuse(session, request->id, err, code, &reason);
        return;
    }
    struct subscription *subscription = subscription_new(session, request->id, subscribe);
    if (!subscription) {
        filter_unref(filter);
        subscription_refuse(session, request->id, ERR_MEMORY, WIRE_BUSY, &reason);
        return;
    }
    err = subscription_fill(subscription, subscribe, filter, &code, &reason);
    if (err) {
        subscription_refuse(session, request->id, err, code, &reason);
        waiter_deinit(&subscription->waiter);
        timer_clear(&service->timers, &subscription->output.heartbeat);
        subscription_free(subscription);
        return;
    }
    atomic_fetch_add_explicit(&service->counters->subscriptions, 1, memory_order_relaxed);
    subscription_limit_add(session);
    session->open_requests--; // it answers for itself
    subscription_read_frontier(subscription);
    if (subscription_would_only_wait(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, TEXT_STUCK);
    } else if (waiter_is_covered(&subscription->waiter)) {
        begin_or_await_start(subscription);
    } else if (waiter_begin(&subscription->waiter)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}
