// The checks repeat those of a node, as in conditions.c. The steps are kept until the result is
// handed out, because the node's results can only be read together with them.

#include "client/parts.h"

#include <assert.h>
#include <stdlib.h>

#include "client/drafts.h"
#include "client/size.h"
#include "proto/model/numbered/timer.h"
#include "proto/model/numbered/transaction.h"

static_assert(WEIR_PARTS_MAX == (int)STEPS_MAX, "the limit is the protocol's");

// --- Sending -----------------------------------------------------------------------------------

static int read_part(const struct weir_part *parts, size_t index, struct weir_part *part_out,
                     struct reason *why)
{
    const struct weir_part *at = (const void *)((const char *)parts + index * parts->size);
    if (at->size != parts->size) {
        return reason_set(why, ERR_INVALID, "the parts have different sizes");
    }
    return size_read(at, part_out, sizeof *part_out, why);
}

int parts_count_events(const struct weir_part *parts, size_t count, size_t *events_out,
                       struct reason *reason)
{
    if (count == 0 || count > STEPS_MAX) {
        return reason_set(reason, ERR_LIMIT, "%zu parts in one transaction; it must be 1 to %d",
                          count, STEPS_MAX);
    }
    size_t events = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct weir_part part = {0};
        struct reason why;
        int err = read_part(parts, i, &part, &why);
        if (err == 0 && part.drafts_count > PRODUCE_EVENTS_MAX - events) {
            err = reason_set(&why, ERR_LIMIT, "a transaction has at most %d events; split it",
                             PRODUCE_EVENTS_MAX);
        }
        if (err != 0) {
            return part_reason(reason, err, i, (uint32_t)count, (struct bytes){0}, "%s", why.text);
        }
        events += part.drafts_count;
    }
    *events_out = events;
    return 0;
}

// Adds the members that only timers and cancels have.
static int add_timer_fields(const struct weir_part *part, struct step *step, struct reason *why)
{
    bool has_time = part->due_ms != 0 || part->delay_ms != 0;
    if (has_time && part->kind != WEIR_PART_APPEND) {
        return reason_set(why, ERR_INVALID, "only an append has a due time or a delay");
    }
    if ((part->timer.counter != 0 || part->timer.actor != 0) && part->kind != WEIR_PART_CANCEL) {
        return reason_set(why, ERR_INVALID, "only a cancel names a timer");
    }
    if (has_time) {
        step->kind = PART_TIMER;
        step->number = part->delay_ms;
        step->time_ms = part->due_ms;
    } else if (part->kind == WEIR_PART_CANCEL) {
        step->number = part->timer.counter;
        step->time_ms = part->timer.actor;
    }
    return 0;
}

// A numbered append or a timer without a name gets it from its events later.
static int make_step(const struct weir_part *part, struct step *step_out, struct reason *why)
{
    static const enum step_kind KINDS[] = {
        [WEIR_PART_APPEND] = PART_APPEND,       [WEIR_PART_CHECK] = PART_CHECK,
        [WEIR_PART_TRIM_KEEP] = PART_TRIM_KEEP, [WEIR_PART_TRIM_BEFORE] = PART_TRIM_BEFORE,
        [WEIR_PART_CANCEL] = PART_CANCEL,
    };
    if ((unsigned)part->kind > WEIR_PART_CANCEL || (unsigned)part->expect > WEIR_EXPECT_VERSION) {
        return reason_set(why, ERR_UNSUPPORTED, "libweir %s does not know its kind or expectation",
                          WEIR_VERSION);
    }
    bool is_plain = part->kind == WEIR_PART_APPEND && part->expect == WEIR_EXPECT_NO_NUMBER;
    *step_out = (struct step){
        .kind = is_plain ? PART_PLAIN : KINDS[part->kind],
        .expect = (enum expect_kind)part->expect,
        .name = bytes_of_text(part->name ? part->name : ""),
        .count = part->drafts_count,
        .number = part->version | part->number,
    };
    if (part->version != 0 && part->expect != WEIR_EXPECT_VERSION) {
        return reason_set(why, ERR_INVALID, "a version needs WEIR_EXPECT_VERSION");
    }
    if (part->number != 0 && !part_kind_is_trim(step_out->kind)) {
        return reason_set(why, ERR_INVALID, "only a trim has a number");
    }
    if (part->kind == WEIR_PART_APPEND && part->drafts_count == 0) {
        return reason_set(why, ERR_INVALID, "an append needs at least one event");
    }
    return add_timer_fields(part, step_out, why);
}

static int too_large(struct reason *why)
{
    return reason_set(why, ERR_LIMIT, "a transaction has at most %zu bytes; split it",
                      (size_t)NUMBERED_BYTES_MAX);
}

// The first event of the transaction gets the key, so it needs room even if it is plain.
static int add_events(struct batch *batch, const struct produces_call *call,
                      const struct weir_part *part, struct step *step, struct reason *why)
{
    const struct produces_call own = {
        .drafts = part->drafts,
        .count = part->drafts_count,
        .parent = call->parent,
        .data_bytes_max = call->data_bytes_max,
    };
    size_t before = batch->events.length;
    int err = drafts_add(batch, &own, why);
    if (err != 0) {
        return err == BATCH_FULL ? too_large(why) : err;
    }
    struct bytes rest = bytes_of(batch->events.data + before, batch->events.length - before);
    bool is_timer = step->kind == PART_TIMER;
    bool has_one_name = step->kind != PART_PLAIN;
    uint64_t checked = has_one_name ? step->count : before == 0;
    for (uint64_t i = 0; err == 0 && i < checked; i++) {
        struct event event;
        event_next_trusted(&rest, &event);
        if (has_one_name && step->name.length == 0) {
            step->name = event.name;
        }
        if (has_one_name && !bytes_equal(event.name, step->name)) {
            return reason_set(
                why, ERR_INVALID,
                "event %llu has another namespace; with %s, each namespace needs a %s of its own",
                (unsigned long long)i + 1, is_timer ? "a timer" : "an expectation",
                is_timer ? "call or part" : "part");
        }
        err = is_timer ? timer_check(&event, why) : event_check_room(&event, why);
    }
    return err;
}

static int add_part(struct parts *parts, struct batch *batch, const struct produces_call *call,
                    struct step *step_out, struct reason *why)
{
    struct weir_part part;
    int err = read_part(call->parts, parts->count, &part, why);
    assert(err == 0);
    err = make_step(&part, step_out, why);
    if (err != 0) {
        return err;
    }
    if (part.kind == WEIR_PART_APPEND && (err = add_events(batch, call, &part, step_out, why))) {
        return err;
    }
    if ((err = part_check(step_out, why)) || (err = step_append(&parts->steps, step_out))) {
        return err;
    }
    parts->has_trims |= part_kind_is_trim(step_out->kind);
    parts->has_timers |= part_kind_is_timer(step_out->kind);
    parts->growth_bytes += step_out->kind == PART_TIMER ? step_out->count * TIMER_GROWTH_BYTES : 0;
    size_t length = parts->steps.length + batch->events.length + parts->growth_bytes;
    return length > NUMBERED_BYTES_MAX ? too_large(why) : 0;
}

int parts_init(struct parts *parts, struct batch *batch, const struct produces_call *call,
               struct reason *reason)
{
    assert(batch->count == 0);
    if (call->count == 0 && call->conditions.producer_kind != PRODUCER_NONE) {
        return reason_set(reason, ERR_INVALID,
                          "a key is remembered with the first event, so a transaction without "
                          "events cannot have one");
    }
    *parts = (struct parts){.results = calloc(call->parts_count, sizeof *parts->results)};
    if (!parts->results) {
        return ERR_MEMORY;
    }
    for (; parts->count < call->parts_count; parts->count++) {
        struct step step = {0};
        struct reason why;
        reason_clear(&why);
        int err = add_part(parts, batch, call, &step, &why);
        if (err != 0) {
            const char *text = why.text[0] ? why.text : err_text(err);
            if (call->parts_count == 1 && part_kind_is_timer(step.kind)) { // as from weir_produce
                reason_set(reason, err, "%s", text);
            } else {
                part_reason(reason, err, parts->count, (uint32_t)call->parts_count, step.name, "%s",
                            text);
            }
            parts_deinit(parts);
            return err;
        }
    }
    return 0;
}

void parts_deinit(struct parts *parts)
{
    buffer_deinit(&parts->steps);
    free(parts->results);
}

// --- Results -----------------------------------------------------------------------------------

static void take_results(struct parts *parts, const struct reply_numbered *reply)
{
    struct part_walk walk =
        part_walk_begin(buffer_bytes(&parts->steps), reply->results, reply->verdict.first);
    walk.is_repeat = reply->verdict.outcome == OUTCOME_REPEATED;
    parts->timer_remarks = transaction_timer_remarks(walk.steps, walk.results);
    struct part_result result;
    for (uint32_t i = 0; part_walk_next(&walk, &result); i++) {
        parts->results[i] = (struct weir_part_result){
            .first = {.counter = result.first.counter, .actor = result.first.actor},
            .count = result.count,
            .number = result.part.kind == PART_TIMER ? result.due_ms : result.number,
            .version = result.version,
            .removed = part_kind_is_timer(result.part.kind) ? result.is_cancelled : result.removed,
        };
        if (result.count > 0 && event_id_compare(result.first, reply->verdict.first) == 0) {
            parts->due_ms = result.due_ms;
            parts->is_cancelled = result.is_cancelled;
        }
    }
}

int parts_take_reply(struct parts *parts, const struct reply_numbered *reply, struct reason *reason)
{
    enum produce_outcome outcome = reply->verdict.outcome;
    const struct bytes steps = buffer_bytes(&parts->steps);
    parts->has_failed = false;
    parts->is_plain_only = false;
    const bool has_results = reply->results.length == (size_t)parts->count * STEP_RESULT_LENGTH;
    if (outcome == OUTCOME_REPEATED) {
        if (has_results) {
            take_results(parts, reply);
        }
        return 0;
    }
    uint32_t failed = transaction_failed_part(reply->results);
    if (!has_results || outcome != (failed < parts->count ? OUTCOME_CONFLICT : OUTCOME_STORED)) {
        return reason_set(reason, ERR_UNKNOWN,
                          "the node's answer does not match the transaction, so it may or may not "
                          "be stored");
    }
    if (outcome == OUTCOME_STORED) {
        take_results(parts, reply);
        return 0;
    }
    const struct step part = transaction_part_at(steps, failed);
    parts->has_failed = true;
    parts->failed = failed;
    parts->is_too_low = part.expect == EXPECT_VERSION && part.number < reply->verdict.version;
    transaction_explain_conflict(steps, reply->results, reason);
    return WEIR_ERR_CONFLICT;
}

void parts_take_error(struct parts *parts, const struct reply *error)
{
    parts->has_failed = error->error.has_part && error->error.part < parts->count;
    parts->failed = error->error.part;
    parts->is_plain_only = error->error.code == WIRE_REFUSED;
}

void parts_fill(const struct parts *parts, struct weir_produced *produced)
{
    if (parts->count == 0) {
        return;
    }
    if (produced->err != 0) {
        produced->has_failed_part = parts->has_failed && produced->err != ERR_UNKNOWN;
        produced->failed_part = produced->has_failed_part ? parts->failed : 0;
        produced->is_too_low = parts->is_too_low;
        produced->is_plain_only = produced->has_failed_part && parts->is_plain_only;
        return;
    }
    produced->version = 0; // each part has its own
    produced->warning = timer_remarks_warning(parts->timer_remarks);
    if (!produced->is_repeat) {
        produced->parts = parts->results;
        produced->parts_count = parts->count;
        produced->due_ms = parts->due_ms;
    } else if (parts->timer_remarks & TIMER_REMARK_CHECKED) {
        produced->repeated_parts = parts->results;
        produced->is_cancelled = parts->is_cancelled;
    }
}

struct weir_part_result *parts_steal_results(struct parts *parts)
{
    struct weir_part_result *results = parts->results;
    parts->results = NULL;
    return results;
}
