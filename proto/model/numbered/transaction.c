// The events of a transaction have consecutive ids in the order of its parts, so a result does not
// carry the id of its part's first event.

#include "proto/model/numbered/transaction.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>

#include "proto/base/limits.h"
#include "proto/base/message.h"
#include "proto/model/events/namespace.h"
#include "proto/model/numbered/timer.h"

// A longer namespace is shortened in a reason, so that the text after it has room.
enum { NAME_SHOWN_MAX = 60 };

static int check_name(const struct step *part, struct reason *reason)
{
    if (part->kind == PART_PLAIN) {
        return part->name.length == 0
                   ? 0
                   : reason_set(reason, ERR_INVALID, "a plain part has no namespace of its own");
    }
    int err = namespace_validate(part->name, reason);
    if (err == 0 && namespace_is_system(part->name)) {
        return reason_set(reason, ERR_INVALID, "the namespaces of the system cannot be used");
    }
    return err;
}

static int check_timer(const struct step *part, struct reason *reason)
{
    if (part->count == 0) {
        return reason_set(reason, ERR_INVALID, "a timer needs at least one event");
    }
    if (part->expect > EXPECT_ANY) {
        return reason_set(reason, ERR_INVALID,
                          "a timer can only expect any version, because it fires later");
    }
    if (part->time_ms != 0 && part->number != 0) {
        return reason_set(reason, ERR_INVALID, "a timer has a time or a delay, but not both");
    }
    if (part->number > TIMER_AHEAD_MS_MAX) {
        return reason_set(reason, ERR_INVALID, "a timer can be at most " TIMER_AHEAD_TEXT " ahead");
    }
    return 0;
}

static int check_timer_part(const struct step *part, struct reason *reason)
{
    if (part->kind == PART_FIRE) {
        return reason_set(reason, ERR_INVALID, "only the leader can fire a timer");
    }
    int err = timer_check_target(part->name, reason);
    if (err) {
        return err;
    }
    bool is_cancel = part->kind == PART_CANCEL;
    if (part->needs_events || part->is_approximate ||
        (is_cancel && (part->count != 0 || part->expect != EXPECT_NO_NUMBER))) {
        return reason_set(reason, ERR_INVALID, "it sets a field that its kind does not have");
    }
    if (!is_cancel) {
        return check_timer(part, reason);
    }
    if (part->number == 0 || part->number > COUNTER_MAX || part->time_ms == 0 ||
        part->time_ms > ACTORS_MAX) {
        return reason_set(reason, ERR_INVALID, "the timer's id is not a valid id");
    }
    return 0;
}

int part_check(const struct step *part, struct reason *reason)
{
    if (!step_kind_is_part(part->kind)) {
        return reason_set(reason, ERR_INVALID, "parts cannot share a request with other steps");
    }
    int err = check_name(part, reason);
    if (err) {
        return err;
    }
    if (part_kind_is_timer(part->kind)) {
        return check_timer_part(part, reason);
    }
    bool has_events = part->kind == PART_APPEND || part->kind == PART_PLAIN;
    bool has_expectation = part->kind == PART_APPEND || part->kind == PART_CHECK;
    if (has_events && part->count == 0) {
        return reason_set(reason, ERR_INVALID, "an append needs at least one event");
    }
    if (has_expectation && part->expect == EXPECT_NO_NUMBER) {
        return reason_set(reason, ERR_INVALID, "it needs an expectation");
    }
    if (part->number > SEQUENCE_MAX) {
        return reason_set(reason, ERR_INVALID, "its %s must be at most %" PRIu64,
                          has_expectation ? "expected version" : "number", SEQUENCE_MAX);
    }
    bool has_number = part->expect == EXPECT_VERSION || part_kind_is_trim(part->kind);
    if (part->needs_events || part->is_approximate || part->time_ms != 0 ||
        (!has_events && part->count != 0) || (!has_number && part->number != 0) ||
        (!has_expectation && part->expect != EXPECT_NO_NUMBER)) {
        return reason_set(reason, ERR_INVALID, "it sets a field that its kind does not have");
    }
    return 0;
}

// 20261121, which the hour, minute and second may follow.
static bool is_compact_date(uint64_t number)
{
    for (int fields = 0; fields < 3 && number > 99999999; fields++) {
        number /= 100;
    }
    uint64_t year = number / 10000;
    uint64_t month = number / 100 % 100;
    uint64_t day = number % 100;
    return year >= 2010 && year < 2100 && month >= 1 && month <= 12 && day >= 1 && day <= 31;
}

// In seconds, milliseconds or microseconds. Nanoseconds exceed SEQUENCE_MAX.
static bool is_unix_time(uint64_t number)
{
    const uint64_t year_2010 = 1262304000;
    const uint64_t year_2100 = 4102444800;
    while (number >= year_2100) {
        number /= 1000;
    }
    return number >= year_2010;
}

bool part_takes_time_for_number(const struct step *part, uint64_t version)
{
    uint64_t bound = part->number;
    if (part->kind != PART_TRIM_BEFORE || bound <= version + 1) {
        return false;
    }
    // Programs write the limit of an integer type, such as 2147483647, to remove all events.
    bool is_limit = (bound & (bound + 1)) == 0 || (bound & (bound - 1)) == 0;
    return !is_limit && (is_unix_time(bound) || is_compact_date(bound));
}

int part_reason(struct reason *reason, int err, uint32_t index, uint32_t count, struct bytes name,
                const char *format, ...)
{
    struct reason why;
    bool is_shown = name.length > 0 && namespace_validate(name, &why) == 0;
    va_list arguments;
    va_start(arguments, format);
    message_format_list(why.text, sizeof why.text, format, arguments);
    va_end(arguments);
    if (!is_shown) {
        return reason_set(reason, err, "part %u of %u: %s", index + 1, count, why.text);
    }
    size_t length = name.length < NAME_SHOWN_MAX ? name.length : NAME_SHOWN_MAX;
    while (length < name.length && (name.data[length] & 0xc0) == 0x80) { // inside a character
        length--;
    }
    return reason_set(reason, err, "part %u of %u (%.*s%s): %s", index + 1, count, (int)length,
                      (const char *)name.data, length < name.length ? "..." : "", why.text);
}

uint32_t transaction_count_parts(struct bytes steps)
{
    uint32_t count = 0;
    struct step part;
    while (steps.length > 0) {
        count++;
        if (step_next(&steps, &part)) {
            break;
        }
    }
    return count;
}

struct step transaction_part_at(struct bytes steps, uint32_t index)
{
    struct step part;
    for (uint32_t i = 0; i <= index; i++) {
        int err = step_next(&steps, &part);
        assert(err == 0);
    }
    return part;
}

uint32_t transaction_failed_part(struct bytes results)
{
    uint32_t count = (uint32_t)(results.length / STEP_RESULT_LENGTH);
    uint32_t index = 0;
    while (index < count && step_result_at(results, index).outcome == STEP_DONE) {
        index++;
    }
    return index;
}

void transaction_explain_conflict(struct bytes steps, struct bytes results, struct reason *reason)
{
    uint32_t count = (uint32_t)(results.length / STEP_RESULT_LENGTH);
    uint32_t index = transaction_failed_part(results);
    const struct step_result result = step_result_at(results, index);
    const struct step part = transaction_part_at(steps, index);
    if (result.outcome == STEP_PLAIN_ONLY && part_kind_is_trim(part.kind)) {
        part_reason(reason, 0, index, count, part.name,
                    "the namespace has only plain events, which cannot be trimmed; nothing was "
                    "stored. Remove them with a policy or `weir rm`");
    } else if (result.outcome == STEP_PLAIN_ONLY) {
        part_reason(reason, 0, index, count, part.name,
                    "the namespace " TEXT_HAS_PLAIN_ONLY "; nothing was stored. Use a new "
                    "namespace for numbered events, or a part without an expectation");
    } else if (part.kind == PART_TRIM_BEFORE) {
        part_reason(reason, 0, index, count, part.name,
                    "nothing was changed: before takes an event's number, but %" PRIu64
                    " looks like a time, and the version is %" PRIu64
                    ". For a time, use `weir rm --before`; to remove all events, keep 0",
                    part.number, result.number);
    } else if (part.expect == EXPECT_EXISTS) {
        part_reason(reason, 0, index, count, part.name,
                    "the namespace is at version 0: it was expected to exist, but has no numbered "
                    "events");
    } else {
        part_reason(reason, 0, index, count, part.name,
                    "the namespace is at version %" PRIu64 ", not %" PRIu64
                    ": the expected version is too %s",
                    result.number, part.number, part.number < result.number ? "low" : "high");
    }
}

uint64_t transaction_timer_remarks(struct bytes steps, struct bytes results)
{
    uint64_t remarks = 0;
    struct step part;
    for (size_t i = 0; step_next(&steps, &part) == 0; i++) {
        remarks |= part.kind == PART_TIMER ? step_result_at(results, i).number : 0;
    }
    return remarks;
}

const char *timer_remarks_warning(uint64_t remarks)
{
    if (remarks & TIMER_REMARK_RAISED) {
        return "a timer is due over a minute later than requested, because timers have already "
               "fired up to that time while the clocks were ahead. Check the clocks; if they are "
               "right, wait, or move to a new cluster (see the alarm timers_overdue)";
    }
    if (remarks & TIMER_REMARK_DOUBTED) {
        return "timers do not fire for now, because the leader doubts its clock, as it does for an "
               "hour after a gap of over 31 days. Check its clock; if it is right, wait, or "
               "connect another member (see the alarm clock_jump)";
    }
    return NULL;
}

static void reduce_to_repeat(struct part_result *result, uint64_t number)
{
    const uint64_t remarks = result->part.kind == PART_TIMER ? number : 0;
    *result = (struct part_result){
        .part = result->part,
        .first = remarks & TIMER_REMARK_FOUND ? result->first : (struct event_id){0},
        .count = result->count,
        .is_cancelled = result->is_cancelled || (remarks & TIMER_REMARK_CANCELLED),
    };
}

bool part_walk_next(struct part_walk *walk, struct part_result *result_out)
{
    if (walk->steps.length == 0) {
        return false;
    }
    struct part_result result = {0};
    int err = step_next(&walk->steps, &result.part);
    assert(err == 0);
    const struct step_result done = step_result_at(walk->results, 0);
    uint64_t number = done.number;
    walk->results = bytes_of(walk->results.data + STEP_RESULT_LENGTH,
                             walk->results.length - STEP_RESULT_LENGTH);
    if (result.part.count > 0) {
        result.first = walk->next;
        result.count = (uint32_t)result.part.count;
        walk->next.counter += result.count;
    }
    if (result.part.kind == PART_APPEND) {
        result.number = number;
        result.version = number + result.count - 1;
    } else if (result.part.kind == PART_CHECK) {
        result.version = number;
    } else if (part_kind_is_trim(result.part.kind)) {
        result.removed = number;
    } else if (result.part.kind == PART_TIMER) {
        result.due_ms = done.time_ms;
    } else if (result.part.kind == PART_CANCEL) {
        result.is_cancelled = number != 0;
    }
    if (walk->is_repeat) {
        reduce_to_repeat(&result, number);
    }
    *result_out = result;
    return true;
}
