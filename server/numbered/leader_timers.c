// The parts of a transaction that set and cancel timers (docs/internals/decisions/13-timers.md).
//
// A new timer has the highest id so far, and its due time is raised to the position and to the
// horizon of the running cycle. So its place is above every timer that has fired or is firing.
//
// A cancel looks its timer up like any row, and pins that row. A firing changes no row, because the
// position tells whether a timer has fired since its lookup.
//
// A key remembers only the first event of its transaction. The ids of the other events follow on,
// so a repeat derives the ids of its timers from its own parts, and looks them up like a cancel.

#include <inttypes.h>

#include "server/numbered/leader_step.h"

enum {
    RAISE_UNREMARKED_MS = 60000,
    NOTE_BYTES_MAX = TIMER_NOTE_BYTES_MAX - TIMER_TARGET_BYTES_MAX, // without a target
    // A timer that is accepted must later fit into a request, with its key and a FIRED.
    FIRING_SPARE_BYTES = NUMBERED_ATTRIBUTES_BYTES_MAX + NOTE_BYTES_MAX + SLOT_SWITCH_BYTES,
};

static uint64_t later_of(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

static struct timer_place place_of_cancel(const struct leader_step *step)
{
    return (struct timer_place){step->row->timer.due_ms, part_timer_id(&step->step)};
}

// --- Rows --------------------------------------------------------------------------------------

struct cached_row *leader_timers_get_row(struct leader *leader, struct bytes target,
                                         struct event_id id)
{
    uint8_t timer[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(id, timer);
    const struct cached_key key = {
        .kind = CACHED_TIMER, .name = target, .producer = bytes_of(timer, sizeof timer)};
    return row_cache_get(&leader->cache, &key);
}

bool leader_timers_are_set_by(const struct leader_request *request)
{
    for (uint32_t i = 0; i < request->steps_count; i++) {
        if (request->plan[i].step.kind == PART_TIMER) {
            return true;
        }
    }
    return false;
}

// A repeat stores nothing, so its timers no longer need the versions of their targets.
int leader_timers_hold_repeated(struct leader *leader, struct leader_request *request)
{
    struct event_id id = request->producer_row->stored.first;
    request->seeks_timers = true;
    for (uint32_t i = 0; i < request->steps_count; i++) {
        struct leader_step *step = &request->plan[i];
        if (step->step.kind == PART_TIMER) {
            row_cache_unref(&leader->cache, step->row);
            step->row = leader_timers_get_row(leader, step->step.name, id);
            if (!step->row) {
                return ERR_MEMORY;
            }
        }
        id.counter += step->step.count;
    }
    return 0;
}

// --- Judging -----------------------------------------------------------------------------------

// A past time is raised to the present too, or the timer would count as overdue.
static uint64_t earliest_due_ms(const struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    uint64_t passed_ms = later_of(leader->timers.position.due_ms, leader->firing.horizon_ms);
    return later_of(passed_ms, env->timer_time_ms(env->context));
}

// Another node may show a timer before this node's log holds it. Returns false if the lookup came
// too early, and repeats it as soon as the log has the timer.
static bool has_sought_far_enough(struct leader *leader, struct cached_row *row)
{
    const struct event_id id = event_id_decode_key(row->key.producer.data);
    if (row->state != CACHED_KNOWN) {
        return false;
    }
    if (row->timer.is_found || id.actor != leader->series.actor ||
        id.counter <= row->timer.sought_to || id.counter > leader->series.head) {
        return true;
    }
    if (leader_log_counter(leader) >= id.counter) {
        row_cache_want_again(&leader->cache, row);
    }
    return false;
}

static void judge_cancel(const struct leader *leader, struct leader_step *step)
{
    const struct known_timer *timer = &step->row->timer;
    bool waits = timer->is_found && !timer->is_cancelled &&
                 timer_place_compare(place_of_cancel(step), leader->timers.position) > 0;
    step->result.number = waits || timer->is_cancelled;
    step->is_skipped = !waits || step->previous;
}

// The clocks, as read once for a request.
struct timer_clocks {
    uint64_t start_ms; // of delays
    bool is_doubted;
};

static struct timer_clocks read_clocks(const struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    return (struct timer_clocks){
        .start_ms = later_of(leader->slot.place.timestamp_ms, env->delay_start_ms(env->context)),
        .is_doubted = env->doubts_clock(env->context),
    };
}

static uint64_t requested_ms(const struct step *part, struct timer_clocks clocks)
{
    return part->time_ms != 0 ? part->time_ms : clocks.start_ms + part->number;
}

static uint64_t remarks_on(const struct step *part, uint64_t due_ms, struct timer_clocks clocks)
{
    uint64_t expected_ms = later_of(requested_ms(part, clocks), clocks.start_ms);
    return (due_ms > expected_ms + RAISE_UNREMARKED_MS ? TIMER_REMARK_RAISED : 0u) |
           (clocks.is_doubted ? TIMER_REMARK_DOUBTED : 0u);
}

// Whether the key is still with an event like the request's first. A timer passes its key to the
// event that it fires, and the ids after that event belong to other requests.
static bool has_same_first_event(const struct leader_request *request)
{
    const struct stored_request *stored = &request->producer_row->stored;
    const struct leader_step *first = request->plan;
    while (first->step.count == 0) {
        first++;
    }
    if (first->step.kind == PART_TIMER) {
        return first->row->timer.is_found;
    }
    return stored->count == 1 && (stored->number > 0) == (first->step.kind == PART_APPEND);
}

static uint64_t remarks_on_repeat(const struct leader *leader, const struct leader_step *step,
                                  struct timer_clocks clocks)
{
    const struct known_timer *timer = &step->row->timer;
    if (!timer->is_found) {
        return 0;
    }
    if (timer->is_cancelled) {
        return TIMER_REMARK_FOUND | TIMER_REMARK_CANCELLED;
    }
    bool may_be_raised = timer->due_ms <= leader->timers.position.due_ms;
    return TIMER_REMARK_FOUND | remarks_on(&step->step, may_be_raised ? timer->due_ms : 0, clocks);
}

// A repeat is never applied, so this also encodes its results.
static bool judge_repeat(struct leader *leader, struct leader_request *request)
{
    const struct event_id first = request->producer_row->stored.first;
    if (leader->slot.events > 0 && first.actor == leader->series.actor &&
        first.counter > leader->series.head) {
        return false; // no lookup can find the timers of the open slot
    }
    const struct timer_clocks clocks = read_clocks(leader);
    const bool has_same_ids = has_same_first_event(request);
    bool is_known = true;
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        struct step_result result = {0};
        if (step->step.kind == PART_TIMER) {
            result.number =
                TIMER_REMARK_CHECKED | (has_same_ids ? remarks_on_repeat(leader, step, clocks) : 0);
        } else if (step->step.kind == PART_CANCEL) {
            result.number = step->row->timer.is_cancelled;
        } else {
            continue;
        }
        is_known &= has_sought_far_enough(leader, step->row);
        step_result_encode(&result, request->results + (size_t)i * STEP_RESULT_LENGTH);
    }
    return is_known;
}

bool leader_timers_judge(struct leader *leader, struct leader_request *request)
{
    if (!leader->timers.is_loaded) {
        return false;
    }
    if (request == &leader->firing.batch) {
        leader_firing_judge(leader);
        return true;
    }
    if (request->seeks_timers) {
        return judge_repeat(leader, request);
    }
    const struct timer_clocks clocks = read_clocks(leader);
    const uint64_t earliest_ms = earliest_due_ms(leader);
    bool is_known = true;
    for (uint32_t i = 0; i < request->steps_count; i++) {
        struct leader_step *step = &request->plan[i];
        const struct step *part = &step->step;
        assert(part->kind != PART_FIRE);
        if (part->kind == PART_TIMER) {
            step->result.time_ms = later_of(requested_ms(part, clocks), earliest_ms);
            step->result.number = remarks_on(part, step->result.time_ms, clocks);
        } else if (part->kind == PART_CANCEL) {
            is_known &= has_sought_far_enough(leader, step->row);
            judge_cancel(leader, step);
        }
    }
    return is_known;
}

// The text omits the timer's target, for which the client may have no rights.
bool leader_timers_refuse_misnamed(const struct leader *leader, struct leader_request *request)
{
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        if (step->step.kind != PART_CANCEL || !step->row->timer.is_misnamed) {
            continue;
        }
        const struct timer_place place = place_of_cancel(step);
        if (timer_place_compare(place, leader->timers.position) > 0) {
            request->error = WIRE_INVALID_ARGUMENT;
            request->verdict = (struct produce_verdict){0};
            reason_set(&request->reason, 0,
                       "nothing was stored or cancelled: timer %" PRIu64 ".%u belongs to another "
                       "namespace than its cancel names; `weir timers show` prints the right one",
                       place.id.counter, place.id.actor);
            return true;
        }
    }
    return false;
}

// The request that has set a timer cannot have cancelled it too, so this one is not its repeat.
static bool cancels_holder_of_key(const struct leader_request *request)
{
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        if (step->step.kind == PART_CANCEL && step->row->timer.is_found &&
            event_id_compare(part_timer_id(&step->step), request->verdict.first) == 0) {
            return true;
        }
    }
    return false;
}

// A request with further events or timers stays a repeat, or its client would store them again.
static bool repeats_only_cancelled_timer(const struct leader_request *request)
{
    uint64_t events_count = 0;
    bool is_cancelled = false;
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        events_count += step->step.count;
        is_cancelled |= step->step.kind == PART_TIMER && step->row->timer.is_found &&
                        step->row->timer.is_cancelled;
    }
    return events_count == 1 && is_cancelled;
}

// The key stays taken, because a late retry would otherwise revive the cancelled timer.
void leader_timers_refuse_reused_key(struct leader_request *request)
{
    assert(request->seeks_timers && request->verdict.outcome == OUTCOME_REPEATED);
    if (cancels_holder_of_key(request)) {
        reason_set(&request->reason, 0,
                   "nothing was stored or cancelled: the key belongs to the timer that this "
                   "transaction cancels; give the transaction a new key");
    } else if (repeats_only_cancelled_timer(request)) {
        char id[EVENT_ID_TEXT_LENGTH + 1];
        event_id_format(request->verdict.first, id);
        reason_set(&request->reason, 0,
                   "no timer was set: the key belongs to timer %s, which was cancelled; a new "
                   "timer needs a new key",
                   id);
    } else {
        return;
    }
    request->error = WIRE_EXISTS;
    request->verdict = (struct produce_verdict){0};
}

// The request sets no timer, so it is not a repeat of the request that set this one.
bool leader_timers_judge_key(struct leader *leader, struct leader_request *request)
{
    struct cached_row *row = request->older_row;
    assert(row->key.kind == CACHED_TIMER && !leader_timers_are_set_by(request));
    if (!has_sought_far_enough(leader, row)) {
        return false;
    }
    if (row->timer.is_cancelled) {
        char id[EVENT_ID_TEXT_LENGTH + 1];
        event_id_format(request->producer_row->stored.first, id);
        reason_set(&request->reason, 0,
                   "nothing was stored: the key belongs to timer %s, which was cancelled; use a "
                   "new key",
                   id);
        request->error = WIRE_EXISTS;
        request->verdict = (struct produce_verdict){0};
    }
    return true;
}

size_t leader_timers_room(const struct leader_request *request)
{
    size_t bytes = SLOT_SWITCH_BYTES; // before the notes
    bool has_set = false;
    bool is_after_set = false;
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        const bool is_set = step->step.kind == PART_TIMER;
        if (stores_note(step)) {
            bytes += NOTE_BYTES_MAX + step->step.name.length;
        } else if (step->events.length > 0) {
            bytes += is_set ? step->step.count * TIMER_GROWTH_BYTES : 0;
            bytes += is_set != is_after_set ? SLOT_SWITCH_BYTES : 0;
            has_set |= is_set;
            is_after_set = is_set;
        }
    }
    return bytes + (has_set ? FIRING_SPARE_BYTES : 0);
}

// --- Applying ----------------------------------------------------------------------------------

static int encode_sets(const struct leader_step *step, struct buffer *out)
{
    for (struct bytes rest = step->events; rest.length > 0;) {
        struct event event;
        event_next_trusted(&rest, &event);
        int err = timer_set_append(out, &event, step->result.time_ms, step->row != NULL, NULL);
        if (err) {
            return err;
        }
    }
    return 0;
}

static struct timer_note note_of(const struct leader *leader, const struct leader_step *step)
{
    if (step->step.kind == PART_FIRE) {
        return (struct timer_note){.kind = TIMER_FIRED, .place = leader->firing.reached};
    }
    return (struct timer_note){
        .kind = TIMER_CANCEL, .place = place_of_cancel(step), .target = step->step.name};
}

int leader_timers_encode(struct leader *leader, const struct leader_request *request,
                         struct buffer *out)
{
    for (uint32_t i = 0; i < request->steps_count; i++) {
        if (request->plan[i].step.kind == PART_TIMER && encode_sets(&request->plan[i], out)) {
            return ERR_MEMORY;
        }
    }
    size_t cancels = 0;
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        if (!stores_note(step)) {
            continue;
        }
        const struct timer_note note = note_of(leader, step);
        if (timer_note_append(out, &note)) {
            return ERR_MEMORY;
        }
        cancels += note.kind == TIMER_CANCEL && note.place.due_ms <= leader->firing.horizon_ms;
    }
    size_t late_bytes = cancels * sizeof(struct timer_place);
    return cancels > 0 ? buffer_reserve(&leader->firing.late_cancels, late_bytes) : 0;
}

static void apply_set(struct leader *leader, const struct leader_step *step)
{
    struct term_timers *timers = &leader->timers;
    if (step->result.time_ms < timers->next_due_ms) {
        timers->next_due_ms = step->result.time_ms;
    }
    timers->last_record = slot_next_id(&leader->slot).counter - 1;
    leader->timer_counts.set += step->step.count;
}

static void apply_note(struct leader *leader, const struct leader_step *step, struct bytes note)
{
    const uint64_t counter = slot_next_id(&leader->slot).counter;
    slot_add_records(&leader->slot, note, 1, NULL);
    if (step->step.kind == PART_FIRE) {
        assert(timer_place_compare(leader->firing.reached, leader->timers.position) > 0);
        leader->timers.position = leader->firing.reached;
        return;
    }
    step->row->timer.is_cancelled = true;
    row_cache_pin(&leader->cache, step->row, counter);
    leader_firing_note_cancel(leader, place_of_cancel(step));
    leader->timers.last_record = counter;
    leader->timer_counts.cancelled++;
}

void leader_timers_apply(struct leader *leader, const struct leader_request *request,
                         struct bytes notes)
{
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        if (stores_note(step)) {
            apply_note(leader, step, take_events(&notes, 1));
        } else if (step->step.kind == PART_TIMER) {
            apply_set(leader, step);
        } else if (step->step.kind == PART_FIRE && !step->is_skipped) {
            leader->timer_counts.fired++;
        }
    }
    assert(notes.length == 0);
}

struct timer_counts leader_timer_counts(const struct leader *leader)
{
    return leader->timer_counts;
}
