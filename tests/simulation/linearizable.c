// Each attempt has events of its own, so the final read tells which attempts were stored, and in
// which order. That leaves no search: the stored ones must obey the rules in this order, and every
// other answer must be right for one of the states between them. Operations are placed in the order
// of their sending, each at the earliest fitting state that is not before an operation that was
// answered earlier, or sent earlier on its connection. The earliest place constrains later
// operations least, so if it fails, no linearization exists.
//
// Namespaces are independent, and are judged one by one. The rules below restate
// docs/event-sourcing.md, and share no code with the server's judge.
#include "tests/simulation/linearizable.h"

#include <inttypes.h>
#include <stdlib.h>

#include "tests/simulation/memory.h"

// State N is that after the first N stored operations of the namespace.
struct judging {
    struct world *world;
    const struct operation *operations;
    const struct finding *findings;
    uint8_t name;
    uint32_t *stored; // operations
    uint32_t stored_count;
    uint64_t *versions; // by state
    uint32_t *states;   // by operation: the state that it leaves
    bool *is_placed;    // by operation
};

static void complain(const struct judging *judging, uint32_t index, const char *what,
                     uint32_t state)
{
    struct reason text;
    operation_describe(&judging->world->operations, index, &text);
    world_violation(judging->world, "linearizable", "%s %s; the version was %" PRIu64 " then",
                    text.text, what, judging->versions[state]);
}

static bool is_same_producer(const struct intent *a, const struct intent *b)
{
    return a->producer_kind != PRODUCER_NONE && a->producer_kind == b->producer_kind &&
           a->producer == b->producer;
}

// The producer's last stored operation up to this state; with `is_exact`, the one with the same
// epoch and sequence.
static uint32_t find_stored(const struct judging *judging, const struct intent *intent,
                            uint32_t state, bool is_exact)
{
    for (uint32_t i = intent->producer_kind == PRODUCER_NONE ? 0 : state; i > 0; i--) {
        const struct intent *other = &judging->operations[judging->stored[i - 1]].intent;
        if (is_same_producer(intent, other) &&
            (!is_exact || (other->epoch == intent->epoch && other->sequence == intent->sequence))) {
            return judging->stored[i - 1];
        }
    }
    return NO_OPERATION;
}

static enum produce_outcome outcome_at(const struct judging *judging, const struct intent *intent,
                                       uint32_t state)
{
    uint32_t newest = find_stored(judging, intent, state, false);
    uint64_t next = 0;
    if (newest != NO_OPERATION) {
        const struct intent *last = &judging->operations[newest].intent;
        if (intent->epoch < last->epoch) {
            return OUTCOME_STALE_EPOCH;
        }
        next = intent->epoch == last->epoch ? last->sequence + 1 : 0;
    }
    if (intent->sequence != next) {
        return intent->sequence < next ? OUTCOME_REPEATED : OUTCOME_SEQUENCE_GAP;
    }
    uint64_t version = judging->versions[state];
    bool conflicts = (intent->expect == EXPECT_EXISTS && version == 0) ||
                     (intent->expect == EXPECT_VERSION && version != intent->version);
    return conflicts ? OUTCOME_CONFLICT : OUTCOME_STORED;
}

static bool tells_producer(const struct judging *judging, const struct operation *operation,
                           uint32_t state)
{
    const struct produce_verdict *verdict = &operation->verdict;
    uint32_t newest = find_stored(judging, &operation->intent, state, false);
    if (operation->intent.producer_kind != PRODUCER_NAMED || newest == NO_OPERATION) {
        return !verdict->has_sequence;
    }
    const struct intent *last = &judging->operations[newest].intent;
    if (operation->is_http && verdict->outcome == OUTCOME_CONFLICT) {
        return true;
    }
    if (operation->is_http && verdict->outcome == OUTCOME_STALE_EPOCH) {
        return verdict->epoch == last->epoch;
    }
    if (operation->is_http && verdict->outcome == OUTCOME_SEQUENCE_GAP &&
        last->epoch != operation->intent.epoch) {
        return verdict->has_sequence && verdict->epoch != operation->intent.epoch;
    }
    return verdict->has_sequence && verdict->epoch == last->epoch &&
           verdict->sequence == last->sequence;
}

static bool tells_events(const struct produce_verdict *verdict, const struct finding *finding)
{
    return event_id_compare(verdict->first, finding->first) == 0 &&
           verdict->count == finding->count && verdict->number == finding->number &&
           (finding->number == 0 || verdict->time_ms == finding->time_ms);
}

// Whether an operation that stored nothing can have happened in this state.
static bool fits(const struct judging *judging, const struct operation *operation, uint32_t state)
{
    const struct produce_verdict *verdict = &operation->verdict;
    const struct intent *intent = &operation->intent;
    if (operation->kind == OPERATION_READ) {
        return verdict->version == judging->versions[state] &&
               tells_producer(judging, operation, state);
    }
    if (outcome_at(judging, intent, state) != verdict->outcome ||
        !tells_producer(judging, operation, state)) {
        return false;
    }
    if (verdict->outcome == OUTCOME_REPEATED) {
        uint32_t first = find_stored(judging, intent, state, true);
        if (!operation_has_verdict(&judging->operations[first])) {
            world_note(judging->world, RARE_RETRY_REPEATED);
        }
        bool may_be_forgotten = first != find_stored(judging, intent, state, false);
        return tells_events(verdict, &judging->findings[first]) ||
               (may_be_forgotten && event_id_is_none(verdict->first));
    }
    return verdict->outcome != OUTCOME_CONFLICT || verdict->version == judging->versions[state];
}

static void take_stored(struct judging *judging, uint32_t index)
{
    const struct operation *operation = &judging->operations[index];
    const struct finding *finding = &judging->findings[index];
    uint32_t before = judging->stored_count;
    bool is_numbered = operation->intent.expect != EXPECT_NO_NUMBER;
    enum produce_outcome outcome = outcome_at(judging, &operation->intent, before);
    judging->stored[judging->stored_count++] = index;
    judging->versions[before + 1] = judging->versions[before] + (is_numbered ? finding->count : 0);
    judging->states[index] = before + 1;
    if (finding->number != (is_numbered ? judging->versions[before] + 1 : 0)) {
        complain(judging, index, "has a wrong number in the log", before);
    } else if (outcome == OUTCOME_REPEATED) {
        complain(judging, index, "is stored although its key or sequence was stored before",
                 before);
    } else if (outcome != OUTCOME_STORED) {
        complain(judging, index, "is stored against its conditions", before);
    } else if (operation_has_verdict(operation) &&
               (!tells_events(&operation->verdict, finding) ||
                !tells_producer(judging, operation, before + 1))) {
        complain(judging, index, "was told something else than the log has", before);
    }
}

// The operation comes after `floor`, and after its predecessors on its connection.
static void place(struct judging *judging, uint32_t index, uint32_t floor)
{
    const struct operation *operation = &judging->operations[index];
    uint32_t previous = operation->previous;
    while (previous != NO_OPERATION && !judging->is_placed[previous]) {
        previous = judging->operations[previous].previous;
    }
    if (previous != NO_OPERATION && judging->states[previous] > floor) {
        floor = judging->states[previous];
    }
    if (!event_id_is_none(judging->findings[index].first)) {
        judging->is_placed[index] = true;
        if (judging->states[index] <= floor) {
            complain(judging, index, "is in the log before an operation that preceded it", floor);
        }
        return;
    }
    if (!operation_has_verdict(operation)) {
        return;
    }
    bool is_lost =
        operation->kind == OPERATION_PRODUCE && operation->verdict.outcome == OUTCOME_STORED;
    uint32_t state = floor;
    while (!is_lost && state <= judging->stored_count && !fits(judging, operation, state)) {
        state++;
    }
    bool is_wrong = is_lost || state > judging->stored_count;
    const struct series_loss *loss = series_book_loss_during(&judging->world->series, operation);
    if (loss && is_wrong) {
        exception_note(judging->world,
                       loss->is_admitted ? EXCEPTION_MAJORITY_LOST : EXCEPTION_READ_CUT_OFF);
    } else if (is_lost) {
        complain(judging, index, "was acknowledged, and is not in the log", floor);
    } else if (is_wrong) {
        complain(judging, index, "has an answer that is wrong at any time after it was sent",
                 floor);
    } else if (!loss) { // during a loss, the answer may fit by chance
        judging->states[index] = state;
        judging->is_placed[index] = true;
    }
}

static void place_all(struct judging *judging)
{
    const struct operations *operations = &judging->world->operations;
    uint32_t answers = 0;
    uint32_t floor = 0;
    for (uint32_t i = 0; i < operations->count && !judging->world->violation.check; i++) {
        const struct operation *operation = &operations->items[i];
        for (; answers < operations->answered_count; answers++) {
            uint32_t done = operations->answered[answers];
            if (done >= i || operations->items[done].answered_at.ns > operation->sent_at.ns) {
                break;
            }
            // After "unknown", the request may still take effect.
            if (judging->is_placed[done] && operation_has_verdict(&operations->items[done]) &&
                judging->states[done] > floor) {
                floor = judging->states[done];
            }
        }
        if (operation->intent.name == judging->name && operation->kind != OPERATION_PLAIN) {
            place(judging, i, floor);
        }
    }
}

void check_linearizable(struct world *world, const struct finding *findings, const uint32_t *order,
                        uint32_t order_count)
{
    uint32_t count = world->operations.count;
    for (uint8_t name = 0; name < NAMES_COUNT; name++) {
        struct judging judging = {
            .world = world,
            .operations = world->operations.items,
            .findings = findings,
            .name = name,
            .stored = memory_new(order_count + 1, sizeof(uint32_t)),
            .versions = memory_new(order_count + 1, sizeof(uint64_t)),
            .states = memory_new(count + 1, sizeof(uint32_t)),
            .is_placed = memory_new(count + 1, sizeof(bool)),
        };
        for (uint32_t i = 0; i < order_count && !world->violation.check; i++) {
            if (judging.operations[order[i]].intent.name == name) {
                take_stored(&judging, order[i]);
            }
        }
        place_all(&judging);
        free(judging.stored);
        free(judging.versions);
        free(judging.states);
        free(judging.is_placed);
    }
}
