// Applies the plan of a request with steps (leader_steps.c) to the slot and to the cache. All
// memory is reserved first, so a request is never half in a slot.

#include "server/numbered/leader_step.h"

static int reserve_gaps(const struct leader_request *request)
{
    for (uint32_t i = 0; i < request->steps_count; i++) {
        const struct leader_step *step = &request->plan[i];
        if (!step->is_last || step->deletes == 0) {
            continue;
        }
        if (buffer_reserve(&step->row->trimming->trimmed.gaps,
                           (step->deletes + 1) * sizeof(struct gap))) {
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
    struct trimming *trimming = step->row->trimming;
    const struct trimmed *trimmed = &trimming->trimmed;
    const struct event_number number = {step->step.number, step->step.time_ms};
    if (step->answers.gap.first == 0 || number.number <= trimmed->floor ||
        gaps_find(&trimmed->gaps, number.number)) {
        return;
    }
    trimming_delete(trimming, number, step->answers.gap);
    trimming->has_deletes = true;
    step->result.number = 1;
    note_change(leader, step->row);
}

static void add_events(struct leader *leader, const struct leader_step *step, struct bytes events,
                       uint32_t count, struct event_number first, const struct event_origin *origin)
{
    if (step->step.kind == PART_TIMER) {
        slot_add_records(&leader->slot, events, count, origin);
    } else {
        slot_add(&leader->slot, events, count, first.number > 0 ? &first : NULL, origin);
    }
}

// Adds the first event of a transaction with its key, as if it were a request of its own.
static void add_keyed_event(struct leader *leader, struct cached_row *key,
                            const struct leader_step *step, struct bytes event,
                            struct event_number number)
{
    const struct event_origin origin = {
        .kind = PRODUCER_KEY, .producer = key->key.producer, .count = 1};
    key->stored = (struct stored_request){
        .first = step->id,
        .count = 1,
        .is_timer = step->step.kind == PART_TIMER,
        .number = number.number,
        .time_ms = number.time_ms,
    };
    row_cache_pin(&leader->cache, key, step->id.counter);
    add_events(leader, step, event, 1, number, &origin);
}

// `events` are the step's own, or the records of its timers.
static void apply_append(struct leader *leader, struct leader_request *request,
                         const struct leader_step *step, struct bytes events)
{
    const bool has_numbers = step->step.kind != PART_TIMER && step->result.number > 0;
    const struct event_number first =
        has_numbers ? (struct event_number){step->result.number, step->result.time_ms}
                    : (struct event_number){0};
    uint32_t count = (uint32_t)step->step.count;
    uint32_t added = 0;
    if (step_kind_is_part(step->step.kind) && step->events.data == request->events.data) {
        request->verdict.number = first.number;
        request->verdict.time_ms = first.time_ms;
        if (request->producer_row) {
            add_keyed_event(leader, request->producer_row, step, take_events(&events, 1), first);
            added = 1;
        }
    }
    const struct event_number next = {has_numbers ? first.number + added : 0, first.time_ms};
    add_events(leader, step, events, count - added, next, NULL);
    if (has_numbers) {
        row_cache_store_numbers(&leader->cache, step->row, first, step->id, count);
    }
}

static void apply_step(struct leader *leader, struct leader_request *request,
                       struct leader_step *step, struct bytes *records)
{
    if (step->step.kind == STEP_DELETE) {
        apply_delete(leader, step);
    } else if (step->step.kind == PART_TIMER) {
        apply_append(leader, request, step, take_events(records, step->step.count));
    } else if (step->events.length > 0 && step->result.outcome == STEP_DONE) {
        apply_append(leader, request, step, step->events);
    }
    if (raises_floor(step)) {
        trimming_raise_floor(step->row->trimming, step->answers.floor, step->answers.floor_counter);
        step->row->trimming->trimmed.is_floor_vague |= step->answers.is_floor_vague;
        note_change(leader, step->row);
    }
}

int leader_steps_apply(struct leader *leader, struct leader_request *request)
{
    struct buffer encoded = {0};
    int err = reserve_gaps(request);
    if (err == 0 && request->has_timers) {
        err = leader_timers_encode(leader, request, &encoded);
    }
    if (err) {
        buffer_deinit(&encoded);
        return err;
    }
    struct bytes records = buffer_bytes(&encoded);
    for (uint32_t i = 0; i < request->steps_count; i++) {
        struct leader_step *step = &request->plan[i];
        apply_step(leader, request, step, &records);
        step_result_encode(&step->result, request->results + (size_t)i * STEP_RESULT_LENGTH);
    }
    if (request->has_timers) {
        leader_timers_apply(leader, request, records);
        buffer_deinit(&encoded);
    }
    return 0;
}
