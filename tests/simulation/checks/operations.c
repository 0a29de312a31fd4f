// Two lists that only grow.
#include "tests/simulation/checks/operations.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/simulation/harness/memory.h"

void operations_deinit(struct operations *operations)
{
    for (uint32_t i = 0; i < operations->count; i++) {
        free(operations->items[i].parts.items);
        scan_free(operations->items[i].scan);
    }
    free(operations->items);
    free(operations->answered);
}

static struct parts parts_of_produce(const struct operation *operation)
{
    const struct intent *intent = &operation->intent;
    struct part part = {
        .kind = intent->expect == EXPECT_NO_NUMBER ? PART_PLAIN : PART_APPEND,
        .name = intent->name,
        .expect = intent->expect,
        .number = intent->version,
        .count = operation->count,
    };
    return parts_copy((struct parts){&part, 1});
}

uint32_t operations_add(struct operations *operations, const struct operation *operation)
{
    operations->items = memory_grow(operations->items, &operations->capacity, operations->count + 1,
                                    sizeof *operations->items);
    struct operation *added = &operations->items[operations->count];
    *added = *operation;
    added->answered_at = INSTANT_NEVER;
    if (added->kind == OPERATION_PRODUCE && !added->is_transaction) {
        added->parts = parts_of_produce(added);
    }
    return operations->count++;
}

void operations_answer(struct operations *operations, uint32_t index, struct instant now)
{
    operations->answered = memory_grow(operations->answered, &operations->answered_capacity,
                                       operations->answered_count + 1, sizeof(uint32_t));
    operations->answered[operations->answered_count++] = index;
    operations->items[index].answered_at = now;
}

bool operation_was_turned_away(const struct operation *operation)
{
    return operation->error == WIRE_NO_LEADER || operation->error == WIRE_BUSY ||
           operation->error == WIRE_DISK_FULL;
}

static void describe_answer(const struct operation *operation, char *text, size_t length)
{
    static const char *const OUTCOMES[] = {"stored", "repeated", "conflict", "stale epoch", "gap"};
    const struct produce_verdict *verdict = &operation->verdict;
    if (!operation_is_answered(operation)) {
        snprintf(text, length, "no answer");
        return;
    }
    double at_s = (double)operation->answered_at.ns / 1e9;
    if (operation->error != 0) {
        snprintf(text, length, "%s at %.6f s", wire_error_name(operation->error), at_s);
        return;
    }
    if (operation->kind == OPERATION_SCAN) {
        const struct scan *scan = operation->scan;
        struct event_id last =
            scan->ids_count > 0 ? scan->ids[scan->ids_count - 1] : (struct event_id){0};
        snprintf(text, length, "%u events of a series up to %" PRIu64 ".%u at %.6f s",
                 scan->ids_count, last.counter, last.actor, at_s);
        return;
    }
    if (operation->is_transaction && verdict->outcome == OUTCOME_CONFLICT) {
        snprintf(text, length, "conflict at %.6f s: part %u, version %" PRIu64, at_s,
                 operation->failed_part, verdict->version);
        return;
    }
    snprintf(text, length,
             "%s at %.6f s: id %" PRIu64 ".%u, number %" PRIu64 ", version %" PRIu64
             ", epoch %" PRIu64 ", sequence %" PRIu64,
             operation->kind == OPERATION_READ ? "read" : OUTCOMES[verdict->outcome], at_s,
             verdict->first.counter, verdict->first.actor, verdict->number, verdict->version,
             verdict->epoch, verdict->sequence);
}

static void describe_request(const struct operation *operation, char *text, size_t length)
{
    static const char *const KINDS[] = {"produce", "read", "plain produce"};
    static const char *const EXPECTS[] = {"no number", "any", "exists", "version"};
    static const char *const PRODUCERS[] = {"no producer", "key", "producer"};
    static const char *const SCANS[] = {"range", "latest events", "last events"};
    const struct intent *intent = &operation->intent;
    const struct scan *scan = operation->scan;
    if (operation->kind == OPERATION_SCAN) {
        snprintf(text, length, "%s read of the %s of %s%s from %" PRIu64 ".%u",
                 scan->is_linearizable ? "linearizable" : "local", SCANS[scan->kind],
                 scan->patterns[0], scan->patterns[1] ? " and more" : "", scan->from.counter,
                 scan->from.actor);
    } else if (operation->is_transaction) {
        char parts[140];
        parts_describe(operation->parts, parts, sizeof parts);
        snprintf(text, length, "transaction, %s%s %u", parts, PRODUCERS[intent->producer_kind],
                 intent->producer);
    } else {
        snprintf(text, length, "%s, %s, expects %s %" PRIu64 ", %s %u/%" PRIu64 "/%" PRIu64,
                 operation->is_redis ? "XADD" : KINDS[operation->kind], HISTORY_NAMES[intent->name],
                 EXPECTS[intent->expect], intent->version, PRODUCERS[intent->producer_kind],
                 intent->producer, intent->epoch, intent->sequence);
    }
}

void operation_describe(const struct operations *operations, uint32_t index, struct reason *out)
{
    const struct operation *operation = &operations->items[index];
    char request[200];
    char answer[160];
    describe_request(operation, request, sizeof request);
    describe_answer(operation, answer, sizeof answer);
    (void)reason_set(out, 0, "operation %u (%s%s, sent to m%u at %.6f s; %s)", index,
                     operation->is_http ? "HTTP " : "", request, operation->machine,
                     (double)operation->sent_at.ns / 1e9, answer);
}
