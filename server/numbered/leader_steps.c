// Requests with steps. The leader first plans all steps of a request without changing anything,
// and applies the plan only when it has every id and the slot has room. So a request is never half
// in a slot.
//
// The expectations of a transaction are judged before that. Trims change no version, so this needs
// only the rows. After that no part can fail, and the parts are planned like other steps.
//
// Trims are planned in counts of events, which needs no lookup. Only the final floor of each
// namespace, a bound in time, and a deleted number need the windows of runs and gaps. A step keeps
// each answer that it gets, so a request makes progress even if its steps need many windows.
//
// The counts include events that expired, or that `weir rm` or a policy took. Where the store
// reports such holes, a trim by length is limited so that enough surviving events stay.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "proto/model/numbered/transaction.h"
#include "server/numbered/leader_step.h"

enum { LOOK_AHEAD_STEPS_MAX = 32 * FETCH_QUESTIONS_MAX };

// --- Rows --------------------------------------------------------------------------------------

static bool keeps_newest(const struct step *step)
{
    return step->kind == STEP_TRIM_LENGTH || step->kind == PART_TRIM_KEEP;
}

// Only a forecast: a step that lacks runs fetches them.
static enum runs_demand runs_demand_of(const struct step *step)
{
    if (keeps_newest(step) && step->number > 0) {
        return step->is_approximate ? RUNS_SELDOM : RUNS_ONCE_TRIMMED;
    }
    return step->kind == STEP_APPEND ? RUNS_SELDOM : RUNS_ALWAYS;
}

static bool needs_row(const struct step *step)
{
    if (step->kind == PART_TIMER || step->kind == PART_FIRE) {
        return step->expect != EXPECT_NO_NUMBER;
    }
    return step->kind != PART_PLAIN;
}

static int hold_row(struct leader *leader, struct leader_step *step)
{
    struct cached_key key = {.kind = CACHED_VERSION, .name = step->step.name};
    struct cached_row *row = step->row =
        step->step.kind == PART_CANCEL
            ? leader_timers_get_row(leader, step->step.name, part_timer_id(&step->step))
            : row_cache_get(&leader->cache, &key);
    if (!row) {
        return ERR_MEMORY;
    }
    if (step->step.kind == PART_TIMER) {
        return 0; // it does not change its target, so the other steps need not know of it
    }
    step->previous = row->last_step;
    step->is_last = true;
    if (step->previous) {
        step->previous->is_last = false;
    }
    row->last_step = step;
    if (step->step.kind == PART_CHECK || part_kind_is_timer(step->step.kind) ||
        (appends_numbers(&step->step) && !step->step.needs_events)) {
        return 0;
    }
    if (!row->trimming && row_cache_add_trimming(&leader->cache, row)) {
        return ERR_MEMORY;
    }
    enum runs_demand demand = runs_demand_of(&step->step);
    if (demand > row->trimming->demand) {
        row->trimming->demand = demand;
    }
    return 0;
}

int leader_steps_hold(struct leader *leader, struct leader_request *request)
{
    request->plan = calloc(request->steps_count, sizeof *request->plan);
    if (!request->plan) {
        return ERR_MEMORY;
    }
    request->seeks_timers = false;
    struct bytes steps = request->steps;
    struct bytes events = request->events;
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < request->steps_count; i++) {
        struct leader_step *step = &request->plan[i];
        err = step_next(&steps, &step->step);
        assert(err == 0);
        step->events = take_events(&events, has_events(&step->step) ? step->step.count : 0);
        request->has_timers |= part_kind_is_timer(step->step.kind);
        err = needs_row(&step->step) ? hold_row(leader, step) : 0;
    }
    for (uint32_t i = 0; i < request->steps_count; i++) {
        if (request->plan[i].row) {
            request->plan[i].row->last_step = NULL;
        }
    }
    return err;
}

bool leader_steps_have_row_in(const struct leader_request *request, enum cached_state state)
{
    for (uint32_t i = 0; request->plan && i < request->steps_count; i++) {
        if (request->plan[i].row && request->plan[i].row->state == state) {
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

// --- Expectations ------------------------------------------------------------------------------

static bool has_only_plain_events(const struct cached_row *row)
{
    return row->last.number == 0 && row->last.has_plain_events;
}

bool leader_parts_judge(const struct leader *leader, struct leader_request *request)
{
    for (uint32_t i = 0; i < request->steps_count; i++) {
        struct leader_step *step = &request->plan[i];
        const struct step *part = &step->step;
        if (!step->row || part->kind == PART_CANCEL || part->kind == PART_FIRE) {
            continue;
        }
        uint64_t version = step->previous ? step->previous->after.version : step->row->last.number;
        step->after.version = version + part->count;
        if (IS_PLANTED(PLANTED_CHECK_MISSES_SLOT) && part->kind == PART_CHECK && version > 0 &&
            step->row->pinned_at > leader->series.head) {
            version--;
        }
        if (IS_PLANTED(PLANTED_STORED_AFTER_FAILED_CHECK) && part->kind == PART_CHECK) {
            continue;
        }
        bool is_plain = has_only_plain_events(step->row);
        if (is_plain || !judge_is_expected(part->expect, part->number, version) ||
            part_takes_time_for_number(part, version)) {
            const struct step_result result = {is_plain ? STEP_PLAIN_ONLY : STEP_CONFLICT, version};
            step_result_encode(&result, request->results + (size_t)i * STEP_RESULT_LENGTH);
            request->verdict =
                (struct produce_verdict){.outcome = OUTCOME_CONFLICT, .version = version};
            return false;
        }
    }
    return true;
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

static bool miss_number(struct steps_plan *plan, const struct leader_step *step, uint64_t number)
{
    return ask_for_runs(plan, (struct runs_question){.row = step->row,
                                                     .number = number,
                                                     .looks_back = step->step.kind == STEP_DELETE});
}

static bool walk_gaps(struct steps_plan *plan, const struct leader_step *step, uint64_t last,
                      uint64_t count, struct kept_prefix *prefix_out)
{
    struct trimming *trimming = step->row->trimming;
    return trimming_walk(trimming, last, count, prefix_out) ||
           miss_number(plan, step, trimming->walked.number + 1);
}

// Counts the events that the request has left of those up to `version`.
static uint64_t length_up_to(const struct leader_step *step, uint64_t version)
{
    uint64_t length = trimmed_length(&step->row->trimming->trimmed, version);
    return length > step->after.taken ? length - step->after.taken : 0;
}

static void plan_events(struct steps_plan *plan, struct leader_step *step)
{
    step->id = plan->next_id;
    plan->next_id.counter += step->step.count;
    plan->events += (uint32_t)step->step.count;
}

static void plan_append(struct steps_plan *plan, struct leader_step *step, uint64_t now_ms)
{
    struct extent *extent = &step->after;
    if (step->step.needs_events && length_up_to(step, extent->version) == 0) {
        step->result.outcome = STEP_SKIPPED;
        return;
    }
    extent->time_ms = now_ms > extent->time_ms ? now_ms : extent->time_ms;
    step->result.number = extent->version + 1;
    step->result.time_ms = extent->time_ms;
    extent->version += step->step.count;
    plan_events(plan, step);
}

// Counts the events that are left up to the step's `before`, which is resolved.
static bool count_resolved(struct steps_plan *plan, struct leader_step *step, uint64_t *count_out)
{
    struct gap_answers *answers = &step->answers;
    if (!answers->is_known) {
        struct kept_prefix prefix;
        if (!walk_gaps(plan, step, step->before, UINT64_MAX, &prefix)) {
            return false;
        }
        answers->is_known = true;
        // After a lost range, the gaps may leave more events than the totals do.
        uint64_t length = trimmed_length(&step->row->trimming->trimmed, step->row->last.number);
        answers->kept_before = prefix.kept < length ? prefix.kept : length;
    }
    uint64_t taken = step->after.taken;
    *count_out = answers->kept_before > taken ? answers->kept_before - taken : 0;
    return true;
}

// Counts the events that are left up to the number `last`.
static bool count_up_to(struct steps_plan *plan, struct leader_step *step, uint64_t last,
                        uint64_t *count_out)
{
    if (last >= step->row->last.number) {
        *count_out = length_up_to(step, last < step->after.version ? last : step->after.version);
        return true;
    }
    step->answers.is_known &= step->before == last;
    step->before = last;
    step->is_resolved = true;
    return count_resolved(plan, step, count_out);
}

// Lowers the count of a trim by length, so that absent events do not displace surviving ones. The
// serial is taken only once, so constant removals cannot starve the step.
static bool spare_survivors(struct steps_plan *plan, struct leader_step *step, uint64_t *count)
{
    struct trimming *trimming = step->row->trimming;
    if (step->holes_serial == 0) {
        step->holes_serial = plan->env->holes_serial(plan->env->context, step->step.name);
    }
    if (trimming->absent.serial < step->holes_serial) {
        uint64_t floor = trimming->trimmed.floor + *count;
        trimming->absent_wanted = step->holes_serial;
        return miss_number(plan, step,
                           floor < step->row->last.number ? floor : step->row->last.number);
    }
    if (gaps_count(&trimming->absent.gaps) == 0) {
        return true;
    }
    uint64_t more;
    uint64_t excess;
    uint64_t last = trimming_last_excess(trimming, step->after.version, step->step.number, &more);
    if (!count_up_to(plan, step, last, &excess)) {
        return false;
    }
    excess = excess > more ? excess - more : 0;
    *count = excess < *count ? excess : *count;
    return true;
}

// Counts the events that are left before the step's bound. The request's own events share one time.
static bool count_before(struct steps_plan *plan, struct leader_step *step, uint64_t *count_out)
{
    const struct event_number bound = {step->step.number, step->step.time_ms};
    const struct last_number *stored = &step->row->last;
    const struct extent *extent = &step->after;
    if (event_number_compare((struct event_number){extent->version, extent->time_ms}, bound) < 0) {
        *count_out = length_up_to(step, extent->version);
        return true;
    }
    if (length_up_to(step, stored->number) == 0 ||
        event_number_compare((struct event_number){stored->number, stored->time_ms}, bound) < 0) {
        bool is_inside = bound.time_ms == extent->time_ms && bound.number > stored->number;
        *count_out = length_up_to(step, is_inside ? bound.number - 1 : stored->number);
        return true;
    }
    if (!step->is_resolved && !trimming_find_before(step->row->trimming, bound, &step->before)) {
        return ask_for_runs(
            plan, (struct runs_question){.row = step->row, .has_bound = true, .bound = bound});
    }
    step->is_resolved = true;
    return count_resolved(plan, step, count_out);
}

static bool is_worth_trimming(const struct step *trim, uint64_t count, uint64_t length)
{
    return count > 0 && (!trim->is_approximate || count >= STEP_APPROXIMATE_MIN || count >= length);
}

static bool plan_trim(struct steps_plan *plan, struct leader_step *step)
{
    const struct step *trim = &step->step;
    uint64_t length = length_up_to(step, step->after.version);
    uint64_t count = length > trim->number ? length - trim->number : 0;
    if ((trim->kind == STEP_TRIM_BEFORE && !count_before(plan, step, &count)) ||
        (trim->kind == PART_TRIM_BEFORE &&
         !count_up_to(plan, step, trim->number > 0 ? trim->number - 1 : 0, &count))) {
        return false;
    }
    if (keeps_newest(trim) && trim->number > 0) {
        step->is_resolved = false; // the bound moves with each append
        if (is_worth_trimming(trim, count, length) && !spare_survivors(plan, step, &count)) {
            return false;
        }
    }
    if (!is_worth_trimming(trim, count, length)) {
        return true;
    }
    step->result.number = trim->count > 0 && trim->count < count ? trim->count : count;
    step->after.taken += step->result.number;
    return true;
}

// Sets the step's gap if its event exists. Returns false if the windows cannot tell.
static bool find_deleted(struct leader_step *step)
{
    const struct trimming *trimming = step->row->trimming;
    uint64_t number = step->step.number;
    struct gap own;
    struct gap neighbours[2];
    struct row found;
    if (!trimming_find_gap(trimming, number, &own)) {
        return false;
    }
    if (own.first != 0 || number <= trimming->trimmed.floor) {
        return true;
    }
    if (!trimming_find_number(trimming, number, &found) ||
        !trimming_find_gap(trimming, number - 1, &neighbours[0]) ||
        !trimming_find_gap(trimming, number + 1, &neighbours[1])) {
        return false;
    }
    if (found.number != number || found.time_ms != step->step.time_ms) {
        return true;
    }
    own = (struct gap){number, number, found.id.counter, found.id.counter, found.id.actor};
    for (size_t i = 0; i < 2; i++) {
        if (neighbours[i].first != 0) {
            gap_join(&own, &neighbours[i]);
        }
    }
    step->answers.gap = own;
    return true;
}

static bool plan_delete(struct steps_plan *plan, struct leader_step *step)
{
    const struct gap *gap = &step->answers.gap;
    if (step->step.number > step->after.version) {
        return true;
    }
    if (!step->answers.is_known && !find_deleted(step)) {
        return miss_number(plan, step, step->step.number);
    }
    step->answers.is_known = true;
    const struct gap *previous = step->previous ? &step->previous->answers.gap : NULL;
    bool joins_previous = previous && previous->first != 0 && gap->first <= previous->last + 1 &&
                          previous->first <= gap->last + 1;
    step->deletes += gap->first != 0 && !joins_previous;
    return true;
}

static bool plan_step(struct steps_plan *plan, struct leader_step *step, uint64_t now_ms)
{
    const struct cached_row *row = step->row;
    if (row->trimming && !row->trimming->is_loaded) {
        return ask_for_runs(plan, (struct runs_question){.row = step->row});
    }
    if (row->trimming && step->answers.changes != row->trimming->changes) {
        step->answers = (struct gap_answers){.changes = row->trimming->changes};
    }
    struct extent stored = {row->last.number, row->last.time_ms};
    step->after = step->previous ? step->previous->after : stored;
    step->deletes = step->previous ? step->previous->deletes : 0;
    step->result = (struct step_result){0};
    if (has_only_plain_events(row)) {
        step->result.outcome = STEP_PLAIN_ONLY;
        return true;
    }
    if (step->step.kind == PART_CHECK) {
        step->result.number = step->after.version;
        return true;
    }
    if (appends_numbers(&step->step)) {
        plan_append(plan, step, now_ms);
        return true;
    }
    return step->step.kind == STEP_DELETE ? plan_delete(plan, step) : plan_trim(plan, step);
}

static bool find_floor_counter(struct steps_plan *plan, struct leader_step *last)
{
    struct gap_answers *answers = &last->answers;
    uint64_t floor = answers->floor.number;
    struct gap next;
    struct row found;
    if (floor > last->row->last.number) {
        const struct leader_step *step = last;
        while (!appends_numbers(&step->step) || step->result.outcome != STEP_DONE ||
               step->result.number > floor) {
            step = step->previous;
        }
        answers->floor_counter = step->id.counter + (floor - step->result.number);
        return true;
    }
    if (!trimming_find_gap(last->row->trimming, floor + 1, &next)) {
        return miss_number(plan, last, floor);
    }
    if (next.first != 0) {
        answers->floor.number = next.last;
        answers->floor_counter = next.last_counter;
        return true;
    }
    if (!trimming_find_number(last->row->trimming, floor, &found)) {
        return miss_number(plan, last, floor);
    }
    answers->is_floor_vague = found.number > floor;
    answers->floor_counter = found.id.counter;
    if (answers->is_floor_vague) {
        // The sweep drops each stored gap that the position covers, so it must end below them.
        uint64_t gap_counter = trimming_next_gap_counter(last->row->trimming, floor + 1);
        answers->floor_counter =
            (gap_counter < found.id.counter ? gap_counter : found.id.counter) - 2;
    }
    return true;
}

// Returns the highest number that the namespace's last effective trim may take. After a lost range,
// the totals may count gaps that are gone, so a count of all events need not mean all of them.
static uint64_t highest_floor(const struct leader_step *last)
{
    const struct leader_step *step = last;
    while (step->previous && step->previous->after.taken == last->after.taken) {
        step = step->previous;
    }
    return step->is_resolved ? step->before : UINT64_MAX;
}

static bool find_floor(struct steps_plan *plan, struct leader_step *last)
{
    struct gap_answers *answers = &last->answers;
    uint64_t taken = last->after.taken;
    uint64_t stored = last->row->last.number;
    uint64_t length = trimmed_length(&last->row->trimming->trimmed, stored);
    if (answers->floor.kept != taken || answers->is_floor_planned) {
        struct kept_prefix floor = {.number = stored + (taken > length ? taken - length : 0)};
        if (taken < length && !walk_gaps(plan, last, stored, taken, &floor)) {
            return false;
        }
        if (taken == length && highest_floor(last) < floor.number) {
            floor.number = highest_floor(last);
        }
        answers->floor = (struct kept_prefix){floor.number, taken};
        answers->floor_counter = 0;
        answers->is_floor_vague = false;
        answers->is_floor_planned = taken > length;
    }
    return answers->floor_counter != 0 || find_floor_counter(plan, last);
}

// Counts the removals that the last step of a namespace causes, or enlarges.
static void plan_removal(struct steps_plan *plan, const struct leader_step *last)
{
    const struct trimming *trimming = last->row->trimming;
    size_t recent = gaps_count(&trimming->trimmed.gaps);
    size_t gaps = last->deletes + (trimming->is_changed ? 0 : recent);
    plan->changes++;
    if (!trimming->is_changed) {
        plan->removals.events++;
        plan->removals.bytes += REMOVAL_SPARE_BYTES + last->step.name.length;
    }
    plan->removals.bytes += gaps * (GAP_LENGTH + DONE_RANGE_LENGTH);
    if (last->deletes > 0) {
        size_t stored = last->deletes + (trimming->has_deletes ? 0 : recent);
        plan->new_gaps += last->deletes - 1;
        plan->stored_gaps += (uint32_t)stored;
        plan->removals.bytes += stored * (STORED_GAP_SPARE_BYTES + last->step.name.length);
    }
}

// A timer fires without a number if its target has got plain events, because it cannot be refused.
static void plan_firing(struct steps_plan *plan, struct leader_step *step, uint64_t now_ms)
{
    const struct cached_row *row = step->row;
    step->result = (struct step_result){.outcome = step->is_skipped ? STEP_SKIPPED : STEP_DONE};
    if (row) {
        const struct extent stored = {row->last.number, row->last.time_ms};
        step->after = step->previous ? step->previous->after : stored;
    }
    if (step->is_skipped) {
        return;
    }
    if (row && !has_only_plain_events(row)) {
        plan_append(plan, step, now_ms);
    } else {
        plan_events(plan, step);
    }
}

// leader_timers_judge has set the due times, and has marked the parts that store nothing.
static void plan_timer_part(struct steps_plan *plan, struct leader_step *step, uint64_t now_ms)
{
    if (step->step.count == 0) {
        plan->changes += stores_note(step);
    } else if (step->step.kind == PART_TIMER) {
        plan_events(plan, step);
    } else {
        plan_firing(plan, step, now_ms);
    }
}

// A namespace that has a question is left out. The plan is then void, and the other namespaces are
// planned only to find their questions.
static void plan_request(struct steps_plan *plan, struct leader_request *request, uint64_t now_ms)
{
    const struct runs_fetch *fetch = plan->fetch;
    for (uint32_t i = 0; i < request->steps_count && fetch->count < FETCH_QUESTIONS_MAX; i++) {
        struct leader_step *step = &request->plan[i];
        if (part_kind_is_timer(step->step.kind)) {
            plan_timer_part(plan, step, now_ms);
            continue;
        }
        if (!step->row) {
            plan_events(plan, step);
            continue;
        }
        const struct trimming *trimming = step->row->trimming;
        if (step->row->state != CACHED_KNOWN || (trimming && trimming->asked_in == fetch->serial) ||
            !plan_step(plan, step, now_ms)) {
            continue;
        }
        if (raises_floor(step) ? find_floor(plan, step) : step->is_last && step->deletes > 0) {
            plan_removal(plan, step);
        }
    }
}

bool leader_steps_plan(struct leader *leader, struct leader_request *request,
                       struct steps_plan *plan)
{
    assert(!leader->is_fetching);
    *plan = (struct steps_plan){.next_id = slot_next_id(&leader->slot),
                                .fetch = &leader->fetch,
                                .env = &leader->config.env};
    leader->fetch.serial++;
    leader->fetch.count = 0;
    plan_request(plan, request, leader->slot.place.timestamp_ms);
    return leader->fetch.count == 0;
}

// Counts the appends that wait for a namespace with trims, and returns their events so far.
static uint64_t add_waiting_events(const struct runs_fetch *fetch, struct cached_row *row,
                                   uint64_t count)
{
    struct trimming *trimming = row ? row->trimming : NULL;
    if (!trimming) {
        return 0;
    }
    if (trimming->waiting_in != fetch->serial) {
        trimming->waiting_in = fetch->serial;
        trimming->waiting_events = 0;
    }
    trimming->waiting_events += count;
    return trimming->waiting_events;
}

// Asks for the runs that a maximum length will need after the waiting appends. If its floor lies
// among those, the window is moved to the end of the namespace, where the appends extend it.
static void foresee_trim(struct steps_plan *plan, const struct leader_step *step, uint64_t waiting)
{
    struct trimming *trimming = step->row->trimming;
    if (step->row->state != CACHED_KNOWN || !trimming->is_loaded ||
        trimming->asked_in == plan->fetch->serial || trimming->trimmed.gap_numbers > 0) {
        return;
    }
    uint64_t stored = step->row->last.number;
    uint64_t length = trimmed_length(&trimming->trimmed, stored);
    uint64_t keep = step->step.number;
    uint64_t count = length + waiting > keep ? length + waiting - keep : 0;
    if (length == 0 || count < (step->step.is_approximate ? STEP_APPROXIMATE_MIN : 1)) {
        return;
    }
    uint64_t number = count < length ? trimming->trimmed.floor + count : stored;
    struct row found;
    if (!trimming_find_number(trimming, number, &found)) {
        miss_number(plan, step, number);
    }
    trimming->asked_in = plan->fetch->serial; // later trims must not take the window of this one
}

// A plan knows only the stored events and those of its own request.
static void foresee_trims(struct steps_plan *plan, const struct leader_request *request)
{
    const struct runs_fetch *fetch = plan->fetch;
    add_waiting_events(fetch, request->version_row, request->events_count);
    for (uint32_t i = 0; request->plan && i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        uint64_t count = appends_numbers(&step->step) ? step->step.count : 0;
        uint64_t waiting = add_waiting_events(fetch, step->row, count);
        if (waiting > 0 && keeps_newest(&step->step) && fetch->count < FETCH_QUESTIONS_MAX) {
            foresee_trim(plan, step, waiting);
        }
    }
}

void leader_steps_look_ahead(struct leader *leader)
{
    struct steps_plan plan = {.fetch = &leader->fetch, .env = &leader->config.env};
    uint32_t steps = 0;
    for (struct list_node *link = leader->prepared.next->next;
         link != &leader->prepared && steps < LOOK_AHEAD_STEPS_MAX; link = link->next) {
        struct leader_request *request = container_of(link, struct leader_request, link);
        if (request->plan) {
            plan_request(&plan, request, leader->slot.place.timestamp_ms);
        }
        foresee_trims(&plan, request);
        steps += request->plan ? request->steps_count : 1;
    }
}
