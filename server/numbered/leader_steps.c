// Requests with steps. The leader first plans all steps of a request without changing anything,
// and applies the plan only when it has every id and the slot has room. So a request is never half
// in a slot.
//
// Trims are planned in numbers, which needs no lookup. Only the final floor of each namespace, a
// bound in time, and a deleted number need the window of runs. A step keeps each answer that it
// gets, so a request makes progress even if its steps need more than one window.

#include <stdlib.h>

#include "server/numbered/leader_state.h"

enum {
    RUNS_BACK = 64, // workers delete out of order, so a window begins a little earlier
    LOOK_AHEAD_STEPS_MAX = 4 * FETCH_QUESTIONS_MAX,
};

// A namespace between two steps.
struct extent {
    uint64_t version;
    uint64_t time_ms;
    uint64_t floor;
};

struct leader_step {
    struct step step;
    struct cached_row *row;
    struct leader_step *previous; // the step before it in the same namespace, or NULL
    bool is_last;                 // of its namespace
    struct bytes events;          // APPEND

    bool is_resolved;
    uint64_t before;    // TRIM_BEFORE, resolved: the highest stored number before the bound
    struct event_id id; // DELETE, resolved: the event, or none; APPEND: its first event

    // The plan.
    struct step_result result;
    struct extent after;
    uint32_t deletes;       // in its namespace, up to this step
    uint64_t floor_counter; // of the last step, if the floor rises
    bool is_floor_vague;    // as in struct trimmed
};

// --- Rows --------------------------------------------------------------------------------------

static struct bytes take_events(struct bytes *rest, uint64_t count)
{
    struct bytes events = *rest;
    for (uint64_t i = 0; i < count; i++) {
        struct event event;
        event_next_trusted(rest, &event);
    }
    return bytes_of(events.data, events.length - rest->length);
}

static int hold_row(struct leader *leader, struct leader_step *step)
{
    struct cached_key key = {.kind = CACHED_VERSION, .name = step->step.name};
    struct cached_row *row = step->row = row_cache_get(&leader->cache, &key);
    if (!row) {
        return ERR_MEMORY;
    }
    step->previous = row->last_step;
    step->is_last = true;
    if (step->previous) {
        step->previous->is_last = false;
    }
    row->last_step = step;
    if (!row->trimming && (step->step.kind != STEP_APPEND || step->step.needs_events)) {
        row->trimming = calloc(1, sizeof *row->trimming);
        return row->trimming ? 0 : ERR_MEMORY;
    }
    return 0;
}

int leader_steps_hold(struct leader *leader, struct leader_request *request)
{
    request->plan = calloc(request->steps_count, sizeof *request->plan);
    if (!request->plan) {
        return ERR_MEMORY;
    }
    struct bytes steps = request->steps;
    struct bytes events = request->events;
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < request->steps_count; i++) {
        struct leader_step *step = &request->plan[i];
        err = step_next(&steps, &step->step);
        assert(err == 0);
        step->events = take_events(&events, step->step.kind == STEP_APPEND ? step->step.count : 0);
        err = hold_row(leader, step);
    }
    for (uint32_t i = 0; i < request->steps_count && request->plan[i].row; i++) {
        request->plan[i].row->last_step = NULL;
    }
    return err;
}

bool leader_steps_have_row_in(const struct leader_request *request, enum cached_state state)
{
    for (uint32_t i = 0; request->plan && i < request->steps_count; i++) {
        if (request->plan[i].row->state == state) {
            return true;
        }
    }
    return false;
}

void leader_steps_release(struct row_cache *cache, struct leader_request *request)
{
    for (uint32_t i = 0; request->plan && i < request->steps_count; i++) {
        row_cache_unref(cache, request->plan[i].row);
    }
    free(request->plan);
    request->plan = NULL;
}

// --- Planning ----------------------------------------------------------------------------------

// Returns false, for the caller to pass on.
static bool ask_for_runs(struct steps_plan *plan, struct runs_question question)
{
    struct runs_fetch *fetch = plan->fetch;
    assert(fetch->count < FETCH_QUESTIONS_MAX);
    question.row->trimming->asked_in = fetch->serial;
    fetch->questions[fetch->count++] = question;
    return false;
}

static bool miss_number(struct steps_plan *plan, struct cached_row *row, uint64_t number)
{
    uint64_t from = number > RUNS_BACK ? number - RUNS_BACK : 1;
    return ask_for_runs(plan, (struct runs_question){.row = row, .from = from, .number = number});
}

static void plan_append(struct steps_plan *plan, struct leader_step *step, uint64_t now_ms)
{
    struct extent *extent = &step->after;
    if (step->step.needs_events &&
        trimmed_count_kept(&step->row->trimming->trimmed, extent->floor, extent->version) == 0) {
        step->result.outcome = STEP_SKIPPED;
        return;
    }
    extent->time_ms = now_ms > extent->time_ms ? now_ms : extent->time_ms;
    step->result.number = extent->version + 1;
    step->result.time_ms = extent->time_ms;
    step->id = plan->next_id;
    extent->version += step->step.count;
    plan->next_id.counter += step->step.count;
    plan->events += (uint32_t)step->step.count;
}

// Finds the highest number before the step's bound. The request's own events share one time.
static bool find_before(struct steps_plan *plan, struct leader_step *step, uint64_t *number_out)
{
    const struct event_number bound = {step->step.number, step->step.time_ms};
    const struct last_number *stored = &step->row->last;
    const struct extent *extent = &step->after;
    if (event_number_compare((struct event_number){extent->version, extent->time_ms}, bound) < 0) {
        *number_out = extent->version;
        return true;
    }
    if (extent->floor >= stored->number ||
        event_number_compare((struct event_number){stored->number, stored->time_ms}, bound) < 0) {
        bool is_inside = bound.time_ms == extent->time_ms && bound.number > stored->number;
        *number_out = is_inside ? bound.number - 1 : stored->number;
        return true;
    }
    if (!step->is_resolved && !trimming_find_before(step->row->trimming, bound, &step->before)) {
        return ask_for_runs(
            plan, (struct runs_question){.row = step->row, .has_bound = true, .bound = bound});
    }
    step->is_resolved = true;
    *number_out = step->before;
    return true;
}

static bool plan_trim(struct steps_plan *plan, struct leader_step *step)
{
    const struct trimmed *trimmed = &step->row->trimming->trimmed;
    const struct step *trim = &step->step;
    struct extent *extent = &step->after;
    uint64_t length = trimmed_count_kept(trimmed, extent->floor, extent->version);
    uint64_t count = length > trim->number ? length - trim->number : 0;
    if (trim->kind == STEP_TRIM_BEFORE) {
        uint64_t before;
        if (!find_before(plan, step, &before)) {
            return false;
        }
        count = trimmed_count_kept(trimmed, extent->floor, before);
    }
    if (count == 0 || (trim->is_approximate && count < STEP_APPROXIMATE_MIN && count < length)) {
        return true;
    }
    step->result.number = trim->count > 0 && trim->count < count ? trim->count : count;
    extent->floor = trimmed_skip_kept(trimmed, extent->floor, step->result.number);
    return true;
}

static bool plan_delete(struct steps_plan *plan, struct leader_step *step)
{
    const struct trimming *trimming = step->row->trimming;
    uint64_t number = step->step.number;
    struct row found;
    if (number > step->after.version || trimmed_has(&trimming->trimmed, number)) {
        return true;
    }
    if (!step->is_resolved) {
        if (!trimming_find_number(trimming, number, &found)) {
            return miss_number(plan, step->row, number);
        }
        step->is_resolved = true;
        if (found.number == number && found.time_ms == step->step.time_ms) {
            step->id = found.id;
        }
    }
    step->deletes += !event_id_is_none(step->id);
    return true;
}

static bool plan_step(struct steps_plan *plan, struct leader_step *step, uint64_t now_ms)
{
    const struct cached_row *row = step->row;
    if (row->trimming && !row->trimming->is_loaded) {
        return ask_for_runs(plan, (struct runs_question){.row = step->row});
    }
    struct extent stored = {row->last.number, row->last.time_ms,
                            row->trimming ? row->trimming->trimmed.floor : 0};
    step->after = step->previous ? step->previous->after : stored;
    step->deletes = step->previous ? step->previous->deletes : 0;
    step->result = (struct step_result){0};
    if (row->last.number == 0 && row->last.has_plain_events) {
        step->result.outcome = STEP_PLAIN_ONLY;
        return true;
    }
    if (step->step.kind == STEP_APPEND) {
        plan_append(plan, step, now_ms);
        return true;
    }
    return step->step.kind == STEP_DELETE ? plan_delete(plan, step) : plan_trim(plan, step);
}

static bool raises_floor(const struct leader_step *last)
{
    const struct trimming *trimming = last->row->trimming;
    return last->is_last && trimming && last->after.floor > trimming->trimmed.floor;
}

static bool find_floor_counter(struct steps_plan *plan, struct leader_step *last)
{
    uint64_t floor = last->after.floor;
    struct row found;
    last->is_floor_vague = false;
    if (floor <= last->row->last.number) {
        if (!trimming_find_number(last->row->trimming, floor, &found)) {
            return miss_number(plan, last->row, floor);
        }
        last->is_floor_vague = found.number > floor;
        last->floor_counter = found.id.counter - (last->is_floor_vague ? 2 : 0);
        return true;
    }
    const struct leader_step *step = last;
    while (step->step.kind != STEP_APPEND || step->result.outcome != STEP_DONE ||
           step->result.number > floor) {
        step = step->previous;
    }
    last->floor_counter = step->id.counter + (floor - step->result.number);
    return true;
}

static size_t gaps_after(const struct leader_step *last)
{
    size_t count = trimmed_gaps_count(&last->row->trimming->trimmed) + last->deletes;
    return count < TRIMMED_GAPS_MAX ? count : TRIMMED_GAPS_MAX;
}

// Counts the removal that the last step of a namespace causes, or enlarges.
static void plan_removal(struct steps_plan *plan, const struct leader_step *last)
{
    const struct trimming *trimming = last->row->trimming;
    size_t gaps = gaps_after(last);
    plan->changes++;
    if (trimming->is_changed) {
        gaps -= trimmed_gaps_count(&trimming->trimmed);
    } else {
        plan->removals.events++;
        plan->removals.bytes += REMOVAL_SPARE_BYTES + last->step.name.length;
    }
    plan->removals.bytes += gaps * (GAP_LENGTH + DONE_RANGE_LENGTH);
}

// A namespace that has a question is left out. The plan is then void, and the other namespaces are
// planned only to find their questions.
static void plan_request(struct steps_plan *plan, struct leader_request *request, uint64_t now_ms)
{
    const struct runs_fetch *fetch = plan->fetch;
    for (uint32_t i = 0; i < request->steps_count && fetch->count < FETCH_QUESTIONS_MAX; i++) {
        struct leader_step *step = &request->plan[i];
        const struct trimming *trimming = step->row->trimming;
        if (step->row->state != CACHED_KNOWN || (trimming && trimming->asked_in == fetch->serial) ||
            !plan_step(plan, step, now_ms)) {
            continue;
        }
        if (raises_floor(step) ? find_floor_counter(plan, step)
                               : step->is_last && step->deletes > 0) {
            plan_removal(plan, step);
        }
    }
}

bool leader_steps_plan(struct leader *leader, struct leader_request *request,
                       struct steps_plan *plan)
{
    assert(!leader->is_fetching);
    *plan = (struct steps_plan){.next_id = slot_next_id(&leader->slot), .fetch = &leader->fetch};
    leader->fetch.serial++;
    leader->fetch.count = 0;
    plan_request(plan, request, leader->slot.place.timestamp_ms);
    return leader->fetch.count == 0;
}

void leader_steps_look_ahead(struct leader *leader)
{
    struct steps_plan plan = {.fetch = &leader->fetch};
    uint32_t steps = 0;
    for (struct list_node *link = leader->prepared.next->next;
         link != &leader->prepared && steps < LOOK_AHEAD_STEPS_MAX; link = link->next) {
        struct leader_request *request = container_of(link, struct leader_request, link);
        if (request->plan) {
            plan_request(&plan, request, leader->slot.place.timestamp_ms);
        }
        steps += request->plan ? request->steps_count : 1;
    }
}

// --- Applying ----------------------------------------------------------------------------------

static int reserve_gaps(const struct leader_request *request)
{
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        if (!step->is_last || step->deletes == 0) {
            continue;
        }
        struct buffer *gaps = &step->row->trimming->trimmed.gaps;
        if (buffer_reserve(gaps, gaps_after(step) * sizeof(struct gap) - gaps->length)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static void note_change(struct leader *leader, struct cached_row *row)
{
    struct trimming *trimming = row->trimming;
    if (!trimming->is_changed) {
        trimming->is_changed = true;
        trimming->next_changed = leader->changed;
        leader->changed = row;
        row->references++;
    }
}

static void apply_delete(struct leader *leader, struct leader_step *step)
{
    struct trimmed *trimmed = &step->row->trimming->trimmed;
    if (event_id_is_none(step->id) || trimmed_has(trimmed, step->step.number)) {
        return;
    }
    if (!trimmed_delete(trimmed, step->step.number, step->step.time_ms, step->id)) {
        step->result.outcome = STEP_TOO_MANY_GAPS;
        return;
    }
    step->result.number = 1;
    note_change(leader, step->row);
}

static void apply_floor(struct leader *leader, const struct leader_step *step)
{
    struct trimmed *trimmed = &step->row->trimming->trimmed;
    trimmed_raise_floor(trimmed, step->after.floor, step->floor_counter);
    bool has_joined_gap = trimmed->floor > step->after.floor;
    trimmed->is_floor_vague = step->is_floor_vague && !has_joined_gap;
    note_change(leader, step->row);
}

static void apply_append(struct leader *leader, const struct leader_step *step)
{
    const struct event_number first = {step->result.number, step->result.time_ms};
    uint32_t count = (uint32_t)step->step.count;
    row_cache_store_numbers(&leader->cache, step->row, first, step->id, count);
    slot_add(&leader->slot, step->events, count, &first, NULL);
}

int leader_steps_apply(struct leader *leader, struct leader_request *request)
{
    int err = reserve_gaps(request);
    if (err) {
        return err;
    }
    for (uint32_t i = 0; i < request->steps_count; i++) {
        struct leader_step *step = &request->plan[i];
        if (step->step.kind == STEP_DELETE) {
            apply_delete(leader, step);
        } else if (step->step.kind == STEP_APPEND && step->result.outcome == STEP_DONE) {
            apply_append(leader, step);
        }
        if (raises_floor(step)) {
            apply_floor(leader, step);
        }
        step_result_encode(&step->result, request->results + (size_t)i * STEP_RESULT_LENGTH);
    }
    return 0;
}
