// Stable order: canonical order alone, and nothing is delivered before it is certain that nothing
// with a lower id can still come (the frontier, docs/internals/replication.md). It is a replay in
// rounds, each up to the loop's newest bound (stable_bound.h).
//
// The feed collects the subscription's matches from some ordinal on, and the anchor has all events
// before that ordinal. Once the cursor includes the anchor, a round is merged from those matches
// instead of being read. A subscription without matches then needs no rounds: it waits for a match,
// and brings its cursor up to date once a second.
//
// Marks of the frontier, in either order, are told when everything up to it has been delivered.

#include "server/session/node.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum {
    PATIENCE_MS = 1000,     // before it is said for whom stable order waits
    PATIENCE_GRID_MS = 100, // the timers of many subscriptions expire in the same turn
};

// --- Marks -------------------------------------------------------------------------------------

void subscription_read_frontier(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    const struct subscription_options *options = &subscription->options;
    if (!options->is_stable && !options->wants_marks) {
        return;
    }
    atomic_fetch_add(&service->node->view.stable_readers, 1);
    if (options->is_stable) {
        stable_bound_add_reader(service);
    }
}

void subscription_leave_frontier(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    const struct subscription_options *options = &subscription->options;
    timer_clear(&service->timers, &subscription->frontier.patience);
    if (options->is_stable || options->wants_marks) {
        atomic_fetch_sub(&service->node->view.stable_readers, 1);
    }
    if (options->is_stable) {
        stable_bound_remove_reader(service);
    }
}

static void reach_frontier(struct subscription *subscription, uint64_t frontier)
{
    if (subscription->options.wants_marks && frontier > subscription->frontier.told) {
        subscription->frontier.told = frontier;
        subscription->output.due |= DUE_FRONTIER;
    }
}

void subscription_note_frontier(struct subscription *subscription)
{
    if (subscription->options.wants_marks) {
        reach_frontier(subscription, frontier_counter(subscription->session->service));
    }
}

// --- Matches -----------------------------------------------------------------------------------

enum matches {
    MATCHES_UNKNOWN, // only the store knows the events above the cursor
    MATCHES_SOME,    // the feed has them, as far as it has come
    MATCHES_NONE,
};

static enum matches find_matches(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    struct feed_reader *reader = &subscription->live.reader;
    struct version_vector *anchor = &subscription->frontier.anchor;
    if (!reader->queue) {
        return MATCHES_UNKNOWN;
    }
    if (!feed_is_complete(&service->feed, reader)) {
        if (version_vector_merge(anchor, store_port_served(service->port))) {
            return MATCHES_UNKNOWN;
        }
        feed_move(reader, service->ordinal + 1);
    }
    bool has_some = feed_pass_cursor(&service->feed, reader, &subscription->cursor);
    if (!version_vector_includes(&subscription->cursor, anchor) ||
        subscription_numbers_are_in_doubt(&subscription->numbers)) {
        return MATCHES_UNKNOWN;
    }
    return has_some ? MATCHES_SOME : MATCHES_NONE;
}

// Whether nothing but a match can give the subscription something to send.
static bool needs_no_rounds(const struct subscription *subscription, enum matches matches)
{
    return matches == MATCHES_NONE && subscription->replay.has_caught_up &&
           subscription->end.kind == END_NEVER && !subscription->options.wants_marks &&
           !subscription->frontier.lacks_seals;
}

// --- Rounds ------------------------------------------------------------------------------------

void subscription_begin_rounds(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    struct subscription_frontier *frontier = &subscription->frontier;
    subscription->state = SUBSCRIPTION_BOUNDING;
    frontier->version_min = service->bound.version;
    feed_stop_waiting(&subscription->live.reader);
    feed_move(&subscription->live.reader, service->ordinal + 1);
    if (version_vector_copy(&frontier->anchor, store_port_served(service->port))) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

static bool has_new_bound(const struct subscription *subscription)
{
    const struct frontier_snapshot *found = &subscription->session->service->bound.found;
    return found->version >= subscription->frontier.version_min &&
           found->tails_version == subscription->tails_version;
}

// Sets `upper` to the end of the round. ERR_MEMORY.
static int adopt_bound(struct subscription *subscription)
{
    const struct stable_bound *bound = &subscription->session->service->bound;
    struct subscription_frontier *frontier = &subscription->frontier;
    subscription_adopt_seals(subscription, &bound->found.seals, bound->found.counter);
    frontier->version_min = bound->found.version + 1;
    frontier->round_counter = frontier->lacks_seals ? 0 : bound->found.counter;
    frontier->waits_told = 0;
    version_vector_clear(&subscription->upper);
    int err = frontier->lacks_seals ? 0 : version_vector_copy(&subscription->upper, &bound->upper);
    return err ? err : subscription_bound_upper(subscription);
}

// The read is prepared for merged events too, because a step that is dropped is read again.
// ERR_MEMORY.
static int prepare_round(struct subscription *subscription, enum matches matches)
{
    struct service *service = subscription->session->service;
    struct block *merged = NULL;
    bool is_known = version_vector_includes(&subscription->cursor, &subscription->upper) ||
                    (matches != MATCHES_UNKNOWN &&
                     feed_merge(&service->feed, &subscription->live.reader, &subscription->cursor,
                                &subscription->upper, &merged));
    subscription->reading.state = is_known ? READING_DONE : READING_PAUSED;
    if (is_known && !merged) {
        subscription_set_due(subscription, DUE_ROUND, false);
        return 0;
    }
    subscription_set_due(subscription, DUE_ROUND,
                         subscription_must_tell_round(subscription) ||
                             subscription_must_tell_seals(subscription));
    place_ticket_renew(&subscription->reading.ticket);
    int err = merged ? subscription_keep_merged(subscription, merged) : 0;
    return err ? err : subscription_prepare_replay(subscription);
}

static void begin_round(struct subscription *subscription, enum matches matches)
{
    const struct stable_bound *bound = &subscription->session->service->bound;
    if (bound->result < 0) {
        subscription_fail(subscription, wire_error_of(bound->result), bound->reason.text);
        return;
    }
    feed_stop_waiting(&subscription->live.reader);
    subscription->state = SUBSCRIPTION_REPLAY;
    if (adopt_bound(subscription) || prepare_round(subscription, matches)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    } else if (subscription->state == SUBSCRIPTION_REPLAY) {
        subscription_replay(subscription);
    }
}

void subscription_await_round(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    struct subscription_frontier *frontier = &subscription->frontier;
    enum matches matches = find_matches(subscription);
    bool is_idle = needs_no_rounds(subscription, matches);
    if (has_new_bound(subscription)) {
        begin_round(subscription, matches);
        return;
    }
    bool is_bound_coming = frontier->version_min <= service->bound.version;
    subscription->state =
        is_bound_coming && !is_idle ? SUBSCRIPTION_BOUNDING : SUBSCRIPTION_AWAITING;
    feed_stop_waiting(&subscription->live.reader);
    feed_wait(&service->feed, &subscription->live.reader,
              is_idle ? FEED_WAIT_MATCH : FEED_WAIT_BOUND);
    struct instant due = instant_add(service->now, duration_ms(PATIENCE_MS));
    due.ns -= due.ns % duration_ms(PATIENCE_GRID_MS).ns;
    if (!timer_is_set(&frontier->patience) &&
        timer_set(&service->timers, &frontier->patience, due)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

void subscription_round_done(struct subscription *subscription)
{
    bool has_goal = version_vector_includes(&subscription->cursor, &subscription->frontier.goal);
    subscription->state = SUBSCRIPTION_AWAITING;
    if ((subscription->end.kind == END_NOW && has_goal) || subscription_has_end(subscription)) {
        subscription_finish(subscription, END_REACHED);
        return;
    }
    // Rounds end between produces, but the start may lie inside a produce of a later round.
    if (has_goal || subscription->output.delivered > 0) {
        subscription_reach_safe_point(subscription);
    }
    if (has_goal && !subscription->replay.has_caught_up) {
        subscription->replay.has_caught_up = true;
        subscription->output.due |= DUE_CAUGHT_UP;
    }
    reach_frontier(subscription, subscription->frontier.round_counter);
    subscription_await_round(subscription);
}

// Advancing sets the timer again.
void subscription_patience_expired(struct timer *timer)
{
    struct subscription *subscription = container_of(timer, struct subscription, frontier.patience);
    struct service *service = subscription->session->service;
    struct subscription_frontier *frontier = &subscription->frontier;
    if (subscription->state == SUBSCRIPTION_AWAITING && subscription_give_up_seals(subscription)) {
        frontier->version_min = service->bound.version;
    }
    subscription_advance(subscription);
    if (subscription->state != SUBSCRIPTION_AWAITING) {
        return;
    }
    uint16_t waits_for = (uint16_t)atomic_load(&service->node->view.waits_for);
    bool is_behind =
        !version_vector_includes(&subscription->cursor, store_port_served(service->port));
    if (is_behind && waits_for != frontier->waits_told) {
        frontier->waits_told = waits_for;
        subscription_set_due(subscription, DUE_WAITING, waits_for != 0);
        subscription_advance(subscription);
    }
}
