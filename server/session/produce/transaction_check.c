// All events are validated in one pass, as those of a produce. Only if that fails, or a limit is
// exceeded, are they validated again part by part, to find the part that the refusal must name.

#include "server/session/produce/transaction_check.h"

#include <assert.h>

#include "proto/model/access/rights.h"
#include "proto/model/events/namespace.h"
#include "proto/model/numbered/timer.h"
#include "proto/model/numbered/transaction.h"
#include "proto/model/requests/error_text.h"
#include "server/session/service.h"

struct parts_check {
    struct service *service;
    const struct produce_input *input;
    bool has_key;
    bool are_events_valid; // and within the limits

    // Up to and including the current part.
    struct bytes steps; // the rest
    struct bytes events;
    uint32_t events_count;
    size_t timers_count;
    struct bytes first_name; // of the first event
};

static bool has_bad_name(const struct step *part)
{
    struct reason ignored;
    return part->kind != PART_PLAIN &&
           (namespace_validate(part->name, &ignored) || namespace_is_system(part->name));
}

static enum wire_error check_rights(const struct step *part, const struct rights *rights,
                                    struct reason *why)
{
    if (!rights) {
        return 0;
    }
    if (part_kind_is_trim(part->kind) && !rights_cover_name(&rights->trim, part->name)) {
        reason_set(why, 0, "this token has no right to trim it: ask an administrator for it");
        return WIRE_DENIED;
    }
    if (part->kind == PART_CANCEL && !rights_cover_name(&rights->produce, part->name)) {
        reason_set(why, 0,
                   "cancelling a timer needs the right to produce to its namespace, which this "
                   "token lacks: ask an administrator for it");
        return WIRE_DENIED;
    }
    if (part->kind == PART_CHECK && !rights_cover_name(&rights->produce, part->name) &&
        !rights_may_read(rights, part->name)) {
        reason_set(why, 0,
                   "a condition needs the right to produce or to consume, which this token lacks: "
                   "ask an administrator for it");
        return WIRE_DENIED;
    }
    return 0;
}

// Validates the next `count` events. A malformed one takes the rest with it.
static enum wire_error validate_events(const struct parts_check *check, uint32_t count,
                                       struct reason *why)
{
    struct bytes rest = check->events;
    for (uint32_t i = 0; i < count; i++) {
        struct event event;
        if (event_next(&rest, &event)) {
            rest.length = 0;
            break;
        }
    }
    struct produce_input input = *check->input;
    struct produce_draft draft;
    input.events = bytes_of(check->events.data, check->events.length - rest.length);
    input.count = count;
    input.are_plain = true;
    return produce_check(check->service, &input, &draft, why);
}

// Takes the part's events, which are valid.
static enum wire_error take_events(struct parts_check *check, const struct step *part,
                                   struct reason *why)
{
    for (uint32_t i = 0; i < part->count; i++) {
        struct event event;
        struct reason room;
        event_next_trusted(&check->events, &event);
        bool is_first = check->events_count++ == 0;
        if (is_first) {
            check->first_name = event.name;
        }
        bool is_timer = part->kind == PART_TIMER;
        if (part->kind != PART_PLAIN && !bytes_equal(event.name, part->name)) {
            reason_set(why, 0,
                       "event %u has another namespace; with %s, each namespace needs a %s of its "
                       "own",
                       i + 1, is_timer ? "a timer" : "an expectation",
                       is_timer ? "request or part" : "part");
            return WIRE_INVALID_ARGUMENT;
        }
        bool is_plain = part->kind == PART_PLAIN && !(is_first && check->has_key);
        if (!is_plain && produce_check_ttl(check->input->rights, &event, &room)) {
            reason_set(why, 0, "event %u: %s", i + 1, room.text);
            return WIRE_DENIED;
        }
        check->timers_count += is_timer;
        if (!is_plain && event.attributes.length > 0 &&
            (is_timer ? timer_check(&event, &room) : event_check_room(&event, &room))) {
            reason_set(why, 0, "event %u: %s", i + 1, room.text);
            return WIRE_TOO_LARGE;
        }
    }
    return 0;
}

static enum wire_error check_events(struct parts_check *check, const struct step *part,
                                    struct reason *why)
{
    if (part->count > check->input->count - check->events_count) {
        reason_set(why, 0, "the request lacks events for it");
        return WIRE_INVALID_ARGUMENT;
    }
    if (check->events_count + part->count > PRODUCE_EVENTS_MAX) {
        reason_set(why, 0, "a transaction has at most %d events; split it", PRODUCE_EVENTS_MAX);
        return WIRE_TOO_LARGE;
    }
    enum wire_error error =
        check->are_events_valid ? 0 : validate_events(check, (uint32_t)part->count, why);
    return error ? error : take_events(check, part, why);
}

static enum wire_error check_part(struct parts_check *check, uint32_t index, struct step *part_out,
                                  struct reason *why)
{
    const struct produce_input *input = check->input;
    if (step_next(&check->steps, part_out)) {
        reason_set(why, 0, "it is malformed");
        return WIRE_INVALID_ARGUMENT;
    }
    if (index == STEPS_MAX) {
        reason_set(why, 0, "a transaction has at most %d parts; split it", STEPS_MAX);
        return WIRE_TOO_LARGE;
    }
    if (part_check(part_out, why)) {
        return has_bad_name(part_out) ? WIRE_INVALID_NAMESPACE : WIRE_INVALID_ARGUMENT;
    }
    if (part_out->kind == PART_TIMER &&
        part_out->time_ms > service_wall_ms(check->service) + TIMER_AHEAD_MS_MAX) {
        reason_set(why, 0, "a timer can be at most " TIMER_AHEAD_TEXT " ahead");
        return WIRE_INVALID_ARGUMENT;
    }
    enum wire_error error = check_rights(part_out, input->rights, why);
    if (!error && part_out->count > 0) {
        error = check_events(check, part_out, why);
    }
    size_t length = input->steps.length - check->steps.length + input->events.length -
                    check->events.length + check->timers_count * TIMER_GROWTH_BYTES;
    if (!error && length > NUMBERED_BYTES_MAX) {
        reason_set(why, 0, "a transaction has at most %zu bytes; split it",
                   (size_t)NUMBERED_BYTES_MAX);
        return WIRE_TOO_LARGE;
    }
    return error;
}

static enum wire_error check_parts(struct parts_check *check, struct produce_draft *draft,
                                   struct reason *reason)
{
    for (; check->steps.length > 0; draft->steps_count++) {
        struct step part = {0};
        struct reason why;
        enum wire_error error = check_part(check, draft->steps_count, &part, &why);
        if (error) {
            draft->has_bad_part = true;
            draft->bad_part = draft->steps_count;
            const char *end = error_text_tells_outcome(why.text) ? "" : ". Nothing was stored";
            uint32_t count = transaction_count_parts(check->input->steps);
            if (count == 1 && part_kind_is_timer(part.kind)) { // its sender may know of no parts
                reason_set(reason, 0, "%s%s", why.text, end);
            } else {
                part_reason(reason, 0, draft->bad_part, count, part.name, "%s%s", why.text, end);
            }
            return error;
        }
    }
    if (check->events.length > 0 || check->events_count < check->input->count) {
        reason_set(reason, 0, "nothing was stored: no part has the last events");
        return WIRE_INVALID_ARGUMENT;
    }
    return 0;
}

enum wire_error transaction_check(struct service *service, const struct produce_input *input,
                                  const struct produce_conditions *conditions,
                                  struct produce_draft *draft_out, struct reason *reason)
{
    struct parts_check check = {
        .service = service,
        .input = input,
        .has_key = conditions->producer_kind == PRODUCER_KEY,
        .steps = input->steps,
        .events = input->events,
    };
    *draft_out = (struct produce_draft){0};
    if (produce_conditions_check(conditions, reason)) {
        return WIRE_INVALID_ARGUMENT;
    }
    if (conditions->expect != EXPECT_ANY || conditions->producer_kind == PRODUCER_NAMED) {
        reason_set(reason, 0, "a transaction has its expectations in its parts, and no producer");
        return WIRE_INVALID_ARGUMENT;
    }
    if (check.has_key && input->count == 0) {
        reason_set(reason, 0,
                   "nothing was stored: a key is remembered with the first event, so a transaction "
                   "without events cannot have one");
        return WIRE_INVALID_ARGUMENT;
    }
    struct produce_input as_plain = *input; // take_events is stricter with the other parts
    as_plain.are_plain = true;
    check.are_events_valid =
        input->count > 0 && produce_check(service, &as_plain, draft_out, reason) == 0;
    enum wire_error error = check_parts(&check, draft_out, reason);
    assert(error || check.are_events_valid || input->count == 0);
    draft_out->name = check.first_name;
    return error;
}
