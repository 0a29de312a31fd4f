// Every kind of start becomes one thing, the vector of what lies before it. What the node holds at
// that moment is noted with it: the replay goes up to there, and the first live chunk is the one
// that arrived next; so nothing is missed or repeated between the two, however long the search for
// the start takes.

#include <stdlib.h>

#include "server/session/node.h"
#include "server/session/reported_end.h"
#include "server/session/session.h"
#include "server/session/start_read.h"
#include "server/session/subscription/subscription.h"

static void find(struct subscription *subscription, enum start_kind kind, struct event_id id)
{
    if (start_read(&subscription->read, kind, id, subscription->start.time_ms,
                   &subscription->upper)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        subscription_launch(subscription);
    }
}

static void find_last(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    read_deinit(read);
    read_init(read, READ_LAST);
    read->filter = filter_ref(subscription->filter);
    read->last.count = subscription->start.last;
    read->view.began_serial = subscription->removals.began_serial;
    if (version_vector_copy(&read->upper, &subscription->upper)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        subscription_launch(subscription);
    }
}

// Without an id there are fewer than N events, and the replay has them all.
static void last_found(struct subscription *subscription)
{
    const struct event_id first = subscription->read.last.first;
    if (!event_id_is_none(first)) {
        version_vector_clear(&subscription->cursor);
        if (version_vector_merge_before(&subscription->cursor, &subscription->upper, first)) {
            subscription_fail(subscription, WIRE_BUSY, "out of memory");
            return;
        }
    }
    subscription_begin_replay(subscription);
}

// A bounded read ends in this node's log. The latest events are compared with those before the
// start, so the node must hold these.
bool subscription_starts_at_reported_end(const struct subscription *subscription)
{
    return subscription->start.kind == START_END && subscription->end.kind == END_NEVER &&
           !subscription->latest;
}

// The tail skips only events that a read at this node has from now on. So a node that is still
// behind delivers the rest of its backlog.
static void begin_at_shown_end(struct subscription *subscription)
{
    const struct session *session = subscription->session;
    if (!session->skips_backlog) {
        version_vector_cut(&subscription->cursor, store_port_shown(session->service->port));
    }
    subscription_begin_replay(subscription);
}

// After a timeout the tail begins too, because a node that is behind must still answer.
static void end_resolved(struct waiter *waiter, int result)
{
    struct subscription *subscription = container_of(waiter, struct subscription, waiter);
    if (result == ERR_CLOSED) {
        subscription_fail(subscription, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else {
        begin_at_shown_end(subscription);
    }
}

// A client that fills a cache reads the state once its tail is confirmed. That read must have the
// events that the tail skips, so the confirmation waits for them.
static void await_end(struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    struct waiter *waiter = &subscription->waiter;
    int64_t wait_ms =
        cluster_timeout_scale_ms(service->node->cluster_timeout_ms, CLUSTER_TIMEOUT_MS_DEFAULT);
    wait_ms = wait_ms < subscription->start.end_wait_ms ? wait_ms : subscription->start.end_wait_ms;
    struct instant deadline = instant_add(service->now, duration_ms(wait_ms));
    // The wait for the first report counts too, or the client would give up.
    waiter->deadline =
        waiter->needs_report ? instant_earlier(deadline, waiter->deadline) : deadline;
    waiter->resolve = end_resolved;
    waiter->needs_report = false;
    if (version_vector_copy(&waiter->need, &subscription->cursor) || waiter_begin(waiter)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

static void begin_at_end(struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    if (subscription_starts_at_reported_end(subscription)
            ? reported_end_copy(service, &subscription->cursor)
            : version_vector_copy(&subscription->cursor, &subscription->upper)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else if (service->is_shutting_down ||
               version_vector_includes(store_port_shown(service->port), &subscription->cursor)) {
        begin_at_shown_end(subscription);
    } else {
        await_end(subscription);
    }
}

// The filter selects the numbers. The rows only say how much of the log can be skipped.
static void find_number(struct subscription *subscription)
{
    struct bytes name;
    bool has_name = filter_only_name(subscription->filter, &name);
    assert(has_name);
    assert(!subscription->start.rows);
    subscription->start.rows = calloc(1, sizeof *subscription->start.rows);
    if (!subscription->start.rows) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
        return;
    }
    number_lookup_prepare(subscription->start.rows, &subscription->read,
                          subscription->session->service, name, subscription->options.number_min);
    subscription_launch(subscription);
}

static void number_found(struct subscription *subscription)
{
    assert(subscription->read.kind == READ_ROWS);
    const struct number_lookup rows = *subscription->start.rows;
    free(subscription->start.rows);
    subscription->start.rows = NULL;
    subscription->read.rows.lookups = NULL;
    subscription->read.rows.lookups_count = 0;
    struct event_id id = number_lookup_id(&rows);
    if (subscription->read.result < 0) {
        subscription_begin_replay(subscription); // without rows, the filter reads all of the log
    } else if (number_lookup_is_gone(&rows)) {
        subscription_begin_replay(subscription); // it must meet the removal, to tell of it
    } else if (!event_id_is_none(id)) {
        find(subscription, START_AT_ID, id);
    } else if (subscription_doubt_version(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        begin_at_end(subscription);
    }
}

// Whether the start names no place that the client may have seen before.
static bool is_fresh(const struct subscription *subscription)
{
    enum start_kind start = subscription->start.kind;
    return start == START_END || start == START_AT_TIME || start == START_LAST ||
           (start == START_BEGINNING && subscription->options.number_min == 0);
}

// Lowers the vector to the events before the id. ERR_MEMORY.
static int cut_before(struct version_vector *vector, struct event_id id)
{
    int err = 0;
    for (uint32_t i = vector->count; err == 0 && i > 0; i--) {
        struct version_entry entry = vector->entries[i - 1];
        uint64_t counter = id.counter - (entry.actor >= id.actor);
        err = counter < entry.counter ? version_vector_set(vector, entry.actor, counter) : 0;
    }
    return err;
}

// Turns `before_id` into an end cursor. ERR_MEMORY.
static int end_before_id(struct subscription *subscription)
{
    if (event_id_is_none(subscription->end.before_id)) {
        return 0;
    }
    if (subscription->end.kind == END_NOW &&
        version_vector_copy(&subscription->end.cursor, &subscription->upper)) {
        return ERR_MEMORY;
    }
    subscription->end.kind = END_CURSOR;
    int err = cut_before(&subscription->end.cursor, subscription->end.before_id);
    return err ? err : subscription_bound_upper(subscription);
}

// The feed collects matches during the replay, so going live usually needs no read. ERR_MEMORY.
static int follow_feed(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    struct feed_reader *reader = &subscription->live.reader;
    feed_move(reader, service->ordinal + 1);
    if (reader->queue || subscription->end.kind == END_NOW) {
        return 0;
    }
    return feed_follow(&service->feed, reader, subscription->filter);
}

// `upper` is known.
static void find_start_inside(struct subscription *subscription)
{
    switch (subscription->start.kind) {
    case START_AT_NUMBER:
        assert(false); // refused with the request
        return;
    case START_BEGINNING:
        if (subscription->options.number_min > 1) {
            find_number(subscription);
            return;
        }
        subscription_begin_replay(subscription);
        return;
    case START_END:
        begin_at_end(subscription);
        return;
    case START_AT_ID:
    case START_AT_AFTER_ID:
    case START_AT_TIME:
        find(subscription, subscription->start.kind, subscription->start.id);
        return;
    case START_AT_CURSOR:
        // Its entries need be no ids of their strands: what a directory held before it was restored
        // is gone, and a position of a group ends in front of what is not done.
        subscription_begin_replay(subscription);
        return;
    case START_LAST:
        if (subscription->start.last == 0) {
            begin_at_end(subscription);
            return;
        }
        find_last(subscription);
        return;
    }
}

static void find_end_time(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    read_deinit(read);
    read_init(read, READ_START);
    read->start =
        (struct read_start){.kind = START_END_TIME, .time_ms = subscription->end.before_time_ms};
    if (subscription_bound_upper(subscription) ||
        version_vector_copy(&read->upper, &subscription->upper)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        subscription_launch(subscription);
    }
}

static void end_time_found(struct subscription *subscription)
{
    subscription->end.kind = END_CURSOR;
    subscription->end.before_time_ms = 0;
    if (version_vector_copy(&subscription->end.cursor, &subscription->read.vector) ||
        subscription_bound_upper(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else {
        find_start_inside(subscription);
    }
}

static void find_start(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    subscription->tails_version = service->tails_version;
    store_port_cut_tails(service->port, &subscription->end.cursor);
    if (version_vector_copy(&subscription->upper, store_port_served(service->port)) ||
        follow_feed(subscription) || end_before_id(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else if (subscription->end.before_time_ms > 0) {
        find_end_time(subscription);
    } else {
        find_start_inside(subscription);
    }
}

// A fresh start is not told of the removals so far, but their slots may be held back, or unknown to
// this loop. A replay would then lack the trimmed events, and also those that have replaced them.
static bool needs_slots_of_trims(const struct subscription *subscription)
{
    return is_fresh(subscription) && subscription->start.kind != START_END &&
           (subscription->start.kind != START_LAST || subscription->start.last > 0);
}

// The start must also account for the removals that came during the wait.
static void trims_resolved(struct waiter *waiter, int result)
{
    struct subscription *subscription = container_of(waiter, struct subscription, holes.waiter);
    if (subscription_end_trim_wait(subscription, result)) {
        subscription_begin(subscription);
    }
}

static void find_fresh_start(struct subscription *subscription)
{
    if (!subscription_await_trims(subscription, trims_resolved)) {
        find_start(subscription);
    }
}

void subscription_begin(struct subscription *subscription)
{
    subscription->state = SUBSCRIPTION_STARTING;
    if (gone_view_begin(&subscription->removals, subscription->session->service->port,
                        is_fresh(subscription))) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else if (!needs_slots_of_trims(subscription)) {
        find_start(subscription);
    } else if (subscription->removals.told_serial > subscription->removals.began_serial) {
        // A read of nothing: when it is back, this loop has caught up with the store.
        read_deinit(&subscription->read);
        read_init(&subscription->read, READ_CANONICAL);
        subscription_launch(subscription);
    } else {
        find_fresh_start(subscription);
    }
}

void subscription_started(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    if (read->kind == READ_ROWS && !subscription->numbers.check) {
        number_found(subscription);
        return;
    }
    if (read->result < 0) {
        subscription_fail(subscription, wire_error_of(read->result), read->reason.text);
        return;
    }
    if (read->kind == READ_START && read->start.kind == START_END_TIME) {
        end_time_found(subscription);
        return;
    }
    if (read->view.mode == VIEW_REPORTS_ONLY || subscription->numbers.check) {
        if (!subscription_note_gone(subscription)) {
            subscription_begin_replay(subscription);
        }
        return;
    }
    if (read->kind == READ_CANONICAL) {
        find_fresh_start(subscription);
        return;
    }
    if (read->kind == READ_LAST && !read->done) {
        subscription_launch(subscription); // a long way without a match
        return;
    }
    if (read->kind == READ_LAST) {
        last_found(subscription);
        return;
    }
    version_vector_deinit(&subscription->cursor);
    subscription->cursor = read->vector;
    read->vector = (struct version_vector){0};
    subscription_begin_replay(subscription);
}
