// Two lists that only grow.
#include "tests/simulation/operations.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/simulation/memory.h"

void operations_deinit(struct operations *operations)
{
    free(operations->items);
    free(operations->answered);
}

uint32_t operations_add(struct operations *operations, const struct operation *operation)
{
    operations->items = memory_grow(operations->items, &operations->capacity, operations->count + 1,
                                    sizeof *operations->items);
    operations->items[operations->count] = *operation;
    operations->items[operations->count].answered_at = INSTANT_NEVER;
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
    snprintf(text, length,
             "%s at %.6f s: id %" PRIu64 ".%u, number %" PRIu64 ", version %" PRIu64
             ", epoch %" PRIu64 ", sequence %" PRIu64,
             operation->kind == OPERATION_READ ? "read" : OUTCOMES[verdict->outcome], at_s,
             verdict->first.counter, verdict->first.actor, verdict->number, verdict->version,
             verdict->epoch, verdict->sequence);
}

void operation_describe(const struct operations *operations, uint32_t index, struct reason *out)
{
    static const char *const KINDS[] = {"produce", "read", "plain produce"};
    static const char *const EXPECTS[] = {"no number", "any", "exists", "version"};
    static const char *const PRODUCERS[] = {"no producer", "key", "producer"};
    const struct operation *operation = &operations->items[index];
    const struct intent *intent = &operation->intent;
    char answer[160];
    describe_answer(operation, answer, sizeof answer);
    (void)reason_set(out, 0,
                     "operation %u (%s%s, %s, expects %s %" PRIu64 ", %s %u/%" PRIu64 "/%" PRIu64
                     ", sent to m%u at %.6f s; %s)",
                     index, operation->is_http ? "HTTP " : "",
                     operation->is_redis ? "XADD" : KINDS[operation->kind],
                     HISTORY_NAMES[intent->name], EXPECTS[intent->expect], intent->version,
                     PRODUCERS[intent->producer_kind], intent->producer, intent->epoch,
                     intent->sequence, operation->machine, (double)operation->sent_at.ns / 1e9,
                     answer);
}
