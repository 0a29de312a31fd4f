// Reading from the store in steps, for the replay and for a live subscription that has fallen
// behind the cache. When a step is taken the next one is read while that is sent, so that disk and
// network work at the same time, unless the node is short of memory for steps. A subscription
// without credit reads nothing and gives its iterators back; what is read and not taken for a
// second is dropped, and read again when the session asks: the position is all that a stalled
// client costs.
//
// A session has a few shares, and only a subscription with a share reads from the store. It passes
// the share on after some steps. Each step also needs a place of the loop (launch.c).

#include <assert.h>

#include "proto/base/planted.h"
#include "proto/model/events/slice.h"
#include "server/session/node.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum {
    SHARE_STEPS_MAX = 16, // steps before a share is passed on, if others wait
    IDLE_MS = 1000,       // what is not taken for so long is dropped
};

// --- Shares ------------------------------------------------------------------------------------

static void hand_out_shares(struct session *session)
{
    struct list_node *link;
    if (session->is_handing_out || session->is_closed) {
        return;
    }
    session->is_handing_out = true;
    while (session->readers_count < SESSION_READERS_MAX &&
           (link = list_first(&session->readers_waiting)) != NULL) {
        struct subscription *next = container_of(link, struct subscription, reading.share.link);
        list_remove(link);
        subscription_advance(next);
    }
    session->is_handing_out = false;
}

static bool take_share(struct subscription *subscription)
{
    struct session *session = subscription->session;
    if (subscription->reading.share.is_held) {
        return true;
    }
    if (session->readers_count < SESSION_READERS_MAX) {
        session->readers_count++;
        subscription->reading.share.is_held = true;
        subscription->reading.share.steps = 0;
        list_remove(&subscription->reading.share.link);
        return true;
    }
    if (list_is_empty(&subscription->reading.share.link)) {
        list_append(&session->readers_waiting, &subscription->reading.share.link);
    }
    return false;
}

void subscription_stop_reading(struct subscription *subscription)
{
    struct session *session = subscription->session;
    subscription_leave_place(subscription);
    if (!subscription->reading.share.is_held) {
        return;
    }
    subscription->reading.share.is_held = false;
    session->readers_count--;
    hand_out_shares(session);
}

// --- Steps -------------------------------------------------------------------------------------

// Whether there is a reason to read on now.
static bool wants_step(const struct subscription *subscription)
{
    return subscription->output.credit > 0 && !subscription_has_limit(subscription);
}

static bool must_pass_on(const struct subscription *subscription)
{
    return subscription->reading.share.is_held &&
           subscription->reading.share.steps >= SHARE_STEPS_MAX &&
           !list_is_empty(&subscription->session->readers_waiting);
}

static bool has_reached_safe_point(const struct read *read)
{
    return read->kind == READ_CANONICAL && read->canonical.safe.is_reached;
}

void subscription_rewind(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    if (!IS_PLANTED(PLANTED_REWIND_SKIPS) &&
        version_vector_copy(&read->lower, &subscription->cursor)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
        return;
    }
    if (read->kind == READ_CANONICAL && !subscription->options.is_everything &&
        subscription->state != SUBSCRIPTION_LIVE && subscription->options.limit > 0) {
        read->canonical.events_max = subscription->options.limit - subscription->output.delivered;
    }
    block_unref(read->block);
    read->block = NULL;
    subscription_drop_step(subscription);
    subscription->reading.state = READING_PAUSED;
    subscription_stop_reading(subscription);
}

// The timer is not moved with each step: when it expires, it looks how long this one has waited.
static void watch_idle(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    struct instant due = instant_add(subscription->step.since, duration_ms(IDLE_MS));
    if (!timer_is_set(&subscription->step.idle) &&
        timer_set(&service->timers, &subscription->step.idle, due)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

void subscription_idle_expired(struct timer *timer)
{
    struct subscription *subscription = container_of(timer, struct subscription, step.idle);
    const struct service *service = subscription->session->service;
    if (!subscription->step.block) {
        if (subscription->reading.state == READING_PAUSED &&
            subscription->read.result == STORE_LATEST_WAITS) {
            subscription_advance(subscription);
        }
        return;
    }
    struct instant due = instant_add(subscription->step.since, duration_ms(IDLE_MS));
    if (instant_reached(due, service->now)) {
        subscription_rewind(subscription);
    } else {
        watch_idle(subscription);
    }
}

void subscription_read_next(struct subscription *subscription)
{
    if (subscription->reading.state != READING_PAUSED || subscription->step.block ||
        subscription_is_due(subscription, DUE_GONE) ||
        waiter_is_waiting(&subscription->holes.waiter)) {
        return;
    }
    if (!wants_step(subscription)) {
        subscription_stop_reading(subscription);
        return;
    }
    if (must_pass_on(subscription)) {
        subscription_stop_reading(subscription);
    }
    if (!take_share(subscription)) {
        return;
    }
    if (subscription_watch_gone(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
        return;
    }
    subscription->reading.share.steps++;
    subscription_launch(subscription);
}

// Keeps what the read brought until it is taken; without events, it is passed at once, unless a
// notice must be sent first.
static void keep_step(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    struct subscription_step *step = &subscription->step;
    assert(!step->block);
    if (!read->block && subscription_is_due(subscription, DUE_GONE)) {
        read->block = block_new(BLOCK_SLICES, 0);
        if (!read->block) {
            subscription_fail(subscription, WIRE_BUSY, "out of memory");
            return;
        }
    }
    if (read->block) {
        struct version_vector passed = step->passed;
        step_budget_charge(&subscription->session->service->node->step_budget, read->block);
        step->block = read->block;
        step->passed = read->vector;
        step->gone_serial = read->view.hides_by;
        step->is_safe = has_reached_safe_point(read);
        read->block = NULL;
        read->vector = passed;
        version_vector_clear(&read->vector);
        step->since = subscription->session->service->now;
        watch_idle(subscription);
        return;
    }
    subscription_pass(subscription, &read->vector);
    if (has_reached_safe_point(read)) {
        subscription_reach_safe_point(subscription);
    }
}

int subscription_keep_merged(struct subscription *subscription, struct block *block)
{
    const struct service *service = subscription->session->service;
    struct subscription_step *step = &subscription->step;
    assert(!step->block && subscription->options.is_stable);
    step->block = block;
    step->is_safe = false; // the end of the round brings the mark
    step->gone_serial = store_port_gone_serial(service->port);
    step->since = service->now;
    watch_idle(subscription);
    return version_vector_copy(&step->passed, &subscription->upper);
}

// Other reads of the latest events have the memory, and may need this place to finish. The idle
// timer tries again.
static void wait_for_memory(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    struct instant due = instant_add(service->now, duration_ms(LATEST_WAIT_MS));
    subscription_stop_reading(subscription);
    if (timer_set(&service->timers, &subscription->step.idle, due)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
    }
}

static void step_completed(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    if (read->result < 0) {
        subscription_fail(subscription, wire_error_of(read->result), read->reason.text);
        return;
    }
    if (read->result == STORE_LATEST_WAITS) {
        wait_for_memory(subscription);
        return;
    }
    subscription->output.has_skipped_plain |=
        read->kind == READ_CANONICAL && read->canonical.has_skipped_plain;
    bool is_outdated = subscription->tails_version != subscription->session->service->tails_version;
    if (is_outdated && !subscription->numbers.check) {
        subscription_advance(subscription); // it reads the step again
        return;
    }
    if (subscription_note_gone(subscription)) {
        return;
    }
    subscription->reading.state = read->done ? READING_DONE : READING_PAUSED;
    keep_step(subscription);
    if (subscription->state != SUBSCRIPTION_OVER) {
        subscription_advance(subscription);
    }
}

void subscription_read_completed(struct read *read)
{
    struct subscription *subscription = container_of(read, struct subscription, read);
    struct session *session = subscription->session;
    subscription->reading.state = READING_PAUSED;
    read_places_end_step(&session->service->places, &subscription->reading.ticket);
    switch (subscription->state) {
    case SUBSCRIPTION_STARTING:
        subscription_started(subscription);
        break;
    case SUBSCRIPTION_REPLAY:
    case SUBSCRIPTION_LIVE:
        step_completed(subscription);
        break;
    case SUBSCRIPTION_OVER:
        subscription_stop_reading(subscription);
        if (subscription->outcome.is_closed) {
            subscription_free(subscription);
        }
        break;
    case SUBSCRIPTION_WAITING:
    case SUBSCRIPTION_BOUNDING:
    case SUBSCRIPTION_AWAITING:
        assert(false);
    }
    session_landed(session);
}

void subscription_drop_step(struct subscription *subscription)
{
    block_unref(subscription->step.block);
    subscription->step.block = NULL;
}

// A limit has cut the replay's step. Its order is canonical, so the cursor may pass all that the
// step has passed below the last delivered event. The next page is then not told of those removals.
static void pass_before_cut(struct subscription *subscription, const struct block *block)
{
    const struct version_vector *passed = &subscription->step.passed;
    struct bytes rest = block_bytes(block);
    struct slice slice;
    uint64_t before = 0;
    while (rest.length > 0 && slice_next(&rest, &slice) == 0) {
        before = slice.first + slice.count - 2;
    }
    for (uint32_t i = 0; i < passed->count; i++) {
        struct version_entry entry = passed->entries[i];
        entry.counter = entry.counter < before ? entry.counter : before;
        const struct version_vector one = {.entries = &entry, .count = 1, .capacity = 1};
        subscription_pass(subscription, &one);
    }
}

// A step keeps its view of the trims, or constant trims would let no step through. A group finishes
// trimmed events itself, so it must not get them.
void subscription_check_step(struct subscription *subscription)
{
    struct store_port *port = subscription->session->service->port;
    struct subscription_step *step = &subscription->step;
    if (!step->block || subscription_is_due(subscription, DUE_GONE)) {
        return;
    }
    if (step->block->events == 0) { // it has only waited for its notice to be sent
        struct session_item unused;
        (void)subscription_take_step(subscription, &unused);
        subscription_advance(subscription);
        return;
    }
    if (subscription->output.credit <= 0 || step->gone_serial >= store_port_gone_serial(port) ||
        IS_PLANTED(PLANTED_CACHE_KEEPS_GONE)) {
        return;
    }
    if ((subscription->session->is_inside ? store_port_may_be_gone : store_port_may_be_withdrawn)(
            port, subscription->filter, &subscription->cursor, &step->passed, &step->gone_serial)) {
        subscription_rewind(subscription);
    }
}

static bool may_read_ahead(const struct subscription *subscription)
{
    return step_budget_bytes(&subscription->session->service->node->step_budget) > STEP_BYTES_MIN;
}

bool subscription_take_step(struct subscription *subscription, struct session_item *item_out)
{
    struct subscription_step *step = &subscription->step;
    struct block_part part = block_part_whole(step->block);
    bool has_system = subscription->options.is_everything && block_has_system(part.block);
    bool is_cut = subscription_must_cut(subscription, part.events);
    step->block = NULL;
    if (part.events == 0) {
        block_unref(part.block);
        part.block = NULL;
    } else if ((is_cut || has_system) && !subscription_cut(subscription, &part)) {
        return false;
    }
    struct block *block = part.block;
    if (block) {
        subscription_deliver(subscription, &part, item_out);
    }
    bool is_limited = subscription_has_limit(subscription);
    if (subscription->reading.state == READING_PAUSED && wants_step(subscription) &&
        !may_read_ahead(subscription)) {
        subscription->reading.state = READING_DEFERRED;
    }
    // Numbers are checked only up to the limit, and the step may have passed holes after it.
    bool is_unchecked = subscription_numbers_are_in_doubt(&subscription->numbers);
    if (is_limited && (is_cut || is_unchecked)) {
        subscription_pass_slices(subscription, block);
        if (subscription->state == SUBSCRIPTION_REPLAY && step->gone_serial > 0) {
            pass_before_cut(subscription, block);
        }
    } else {
        subscription_pass(subscription, &step->passed);
    }
    if (step->is_safe && !is_limited) {
        subscription_reach_safe_point(subscription);
    }
    if (is_limited ||
        (subscription->state == SUBSCRIPTION_LIVE && subscription_has_end(subscription))) {
        subscription_finish(subscription, END_REACHED);
    }
    return block != NULL;
}

// --- The replay --------------------------------------------------------------------------------

// What the node held at the start, but nothing behind the end.
int subscription_bound_upper(struct subscription *subscription)
{
    if (subscription->end.kind != END_CURSOR) {
        return 0;
    }
    struct version_vector bounded = {0};
    int err = 0;
    for (uint32_t i = 0; i < subscription->end.cursor.count && err == 0; i++) {
        struct version_entry entry = subscription->end.cursor.entries[i];
        uint64_t here = version_vector_get(&subscription->upper, entry.actor);
        uint64_t counter = here < entry.counter ? here : entry.counter;
        if (IS_PLANTED(PLANTED_END_BY_ONE_ACTOR) && i > 0) {
            counter = here;
        }
        err = counter > 0 ? version_vector_set(&bounded, entry.actor, counter) : 0;
    }
    version_vector_deinit(&subscription->upper);
    subscription->upper = bounded;
    return err;
}

int subscription_prepare_replay(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    if (!version_vector_includes(&subscription->upper, &subscription->cursor) &&
        !IS_PLANTED(PLANTED_CURSOR_AHEAD_RESET)) {
        int err = version_vector_copy(&subscription->ahead, &subscription->cursor);
        if (err) {
            return err;
        }
    }
    int err = subscription_bound_upper(subscription);
    read_deinit(read);
    read_init(read, subscription->latest ? READ_LATEST : READ_CANONICAL);
    if (subscription->latest) {
        latest_reset(subscription->latest);
        read->latest.table = subscription->latest;
        read->filter = filter_ref(subscription->filter);
    } else {
        read->canonical.slices_only = subscription->options.slices_only;
        read->canonical.safe.events_min = subscription->options.safe_point_events;
    }
    if (!subscription->latest && !subscription->options.is_everything) {
        // The store counts what matches. Of everything it would count the system's events too.
        read->filter = filter_ref(subscription->filter);
        read->canonical.events_max =
            subscription->options.limit > 0
                ? subscription->options.limit - subscription->output.delivered
                : 0;
    }
    if (err == 0) {
        err = version_vector_copy(&read->lower, &subscription->cursor);
    }
    return err ? err : version_vector_copy(&read->upper, &subscription->upper);
}

void subscription_begin_replay(struct subscription *subscription)
{
    if (subscription_check_gone_first(subscription)) {
        return;
    }
    subscription->output.due |= DUE_SUBSCRIBED;
    if (subscription->options.is_stable) {
        if (subscription_bound_upper(subscription) ||
            version_vector_copy(&subscription->frontier.goal, &subscription->upper)) {
            subscription_fail(subscription, WIRE_BUSY, "out of memory");
            return;
        }
        const struct service *service = subscription->session->service;
        subscription_adopt_seals(subscription, &service->seals, service->frontier);
        subscription_begin_rounds(subscription);
        subscription_advance(subscription);
        return;
    }
    if (subscription_prepare_replay(subscription)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
        return;
    }
    subscription->state = SUBSCRIPTION_REPLAY;
    // The read also fills the table of latest ids, which new events are compared with.
    bool is_empty = !subscription->latest &&
                    version_vector_includes(&subscription->cursor, &subscription->upper);
    subscription->reading.state = is_empty ? READING_DONE : READING_PAUSED;
    subscription_advance(subscription);
}

void subscription_replay(struct subscription *subscription)
{
    if (subscription->reading.state != READING_DONE) {
        subscription_read_next(subscription);
        return;
    }
    if (subscription->step.block) {
        return;
    }
    subscription_pass(subscription, &subscription->upper);
    subscription_stop_reading(subscription);
    if (subscription->state == SUBSCRIPTION_OVER) {
        return;
    }
    if (subscription->options.is_stable) {
        subscription_round_done(subscription);
        return;
    }
    if (subscription->end.kind == END_NOW || subscription_has_end(subscription)) {
        subscription_finish(subscription, END_REACHED);
        return;
    }
    if (subscription->latest) {
        latest_end_reading(subscription->latest);
    }
    subscription_reach_safe_point(subscription);
    if (!subscription->replay.has_caught_up) {
        subscription->output.due |= DUE_CAUGHT_UP;
    }
    subscription->replay.has_caught_up = true;
    if (!subscription->replay.must_repeat) {
        subscription_begin_live(subscription);
        return;
    }
    subscription_replay_again(subscription);
    if (subscription->state == SUBSCRIPTION_REPLAY) {
        subscription_read_next(subscription);
    }
}
