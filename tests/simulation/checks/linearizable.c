// Each attempt has events of its own, so the final read tells which attempts were stored, and in
// which order. That leaves no search: the stored ones must obey the rules in this order, and every
// other answer must be right for one of the states between them. Operations are placed in the order
// of their sending, each at the earliest fitting state that is not before an operation that was
// answered earlier, or sent earlier on its connection. The earliest place constrains later
// operations least, so if it fails, no linearization exists.
//
// All namespaces share one order, and a produce is judged as a transaction of one part. There is no
// state inside a transaction, so a read that shows only some of its events fits nowhere. The rules
// below restate docs/event-sourcing.md, and share no code with the server's judge.
#include "tests/simulation/checks/linearizable.h"

#include <inttypes.h>
#include <stdlib.h>

#include "tests/simulation/harness/memory.h"

struct versions {
    uint64_t of[NAMES_COUNT];
};

// State N is that after the first N stored operations.
struct judging {
    struct world *world;
    const struct operation *operations;
    const struct finding *findings;
    const uint32_t *stored; // operations
    uint32_t stored_count;
    struct versions *versions;  // by state
    uint32_t *states;           // by operation: the state that it leaves
    bool *is_placed;            // by operation
    const struct judging *lost; // by loss
};

// The first part of an operation that cannot be done.
struct conflict {
    uint32_t part;
    uint64_t version; // with the events of the parts before it
};

static void complain(const struct judging *judging, uint32_t index, const char *what,
                     uint32_t state)
{
    static_assert(NAMES_NUMBERED == 3, "the text has each version");
    const uint64_t *versions = judging->versions[state].of + NAMES_PLAIN;
    const char *const *names = HISTORY_NAMES + NAMES_PLAIN;
    struct reason text;
    operation_describe(&judging->world->operations, index, &text);
    world_violation(judging->world, "linearizable",
                    "%s %s; then %s was at %" PRIu64 ", %s at %" PRIu64 " and %s at %" PRIu64,
                    text.text, what, names[0], versions[0], names[1], versions[1], names[2],
                    versions[2]);
}

// --- The rules ---------------------------------------------------------------------------------

static bool is_same_producer(const struct intent *a, const struct intent *b)
{
    return a->producer_kind != PRODUCER_NONE && a->producer_kind == b->producer_kind &&
           a->producer == b->producer && a->name == b->name;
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

static void apply_part(const struct part *part, struct versions *versions)
{
    versions->of[part->name] += part->kind == PART_APPEND ? part->count : 0;
}

static bool find_conflict(struct parts parts, struct versions versions,
                          struct conflict *conflict_out)
{
    for (uint32_t i = 0; i < parts.count; i++) {
        const struct part *part = &parts.items[i];
        uint64_t version = versions.of[part->name];
        if ((part->expect == EXPECT_EXISTS && version == 0) ||
            (part->expect == EXPECT_VERSION && version != part->number)) {
            *conflict_out = (struct conflict){.part = i, .version = version};
            return true;
        }
        apply_part(part, &versions);
    }
    return false;
}

// The key or producer is checked first.
static enum produce_outcome outcome_at(const struct judging *judging,
                                       const struct operation *operation, uint32_t state,
                                       struct conflict *conflict_out)
{
    const struct intent *intent = &operation->intent;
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
    return find_conflict(operation->parts, judging->versions[state], conflict_out)
               ? OUTCOME_CONFLICT
               : OUTCOME_STORED;
}

// --- Answers -----------------------------------------------------------------------------------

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

// Whether the verdict describes the events of `stored`, which is this operation or its original.
static bool tells_events(const struct judging *judging, const struct operation *operation,
                         uint32_t stored)
{
    const struct produce_verdict *verdict = &operation->verdict;
    const struct finding *finding = &judging->findings[stored];
    const struct event_number number = finding->events[0].known.number;
    if (event_id_compare(verdict->first, finding->events[0].id) != 0 ||
        verdict->number != number.number) {
        return false;
    }
    bool is_repeat = verdict->outcome == OUTCOME_REPEATED;
    if (operation->is_transaction) {
        return is_repeat || verdict->count == finding->count;
    }
    // The key of a transaction is remembered with its first event alone.
    uint32_t count = judging->operations[stored].is_transaction ? 1 : finding->count;
    return verdict->count == count && (number.number == 0 || verdict->time_ms == number.time_ms);
}

// Whether a transaction that began in this state was told the right result for each part.
static bool tells_parts(const struct judging *judging, const struct operation *operation,
                        uint32_t state)
{
    struct versions versions = judging->versions[state];
    struct event_id next = operation->verdict.first;
    for (uint32_t i = 0; operation->is_transaction && i < operation->parts.count; i++) {
        const struct part *part = &operation->parts.items[i];
        uint64_t number = part->kind == PART_APPEND ? versions.of[part->name] + 1 : 0;
        apply_part(part, &versions);
        if (part->told.number != number ||
            event_id_compare(part->told.first, part->count > 0 ? next : (struct event_id){0}) !=
                0 ||
            part->told.version != (part_has_version(part) ? versions.of[part->name] : 0)) {
            return false;
        }
        next.counter += part->count;
    }
    return true;
}

// --- Trims -------------------------------------------------------------------------------------

static const struct history_event *look_up(const struct judging *judging,
                                           const struct found_event *event)
{
    const struct history_event *known = history_find(&judging->world->history, event->id);
    assert(known);
    return known;
}

// Counts the events of a namespace with a number up to `last` that no removal had taken by then.
static uint64_t count_left(const struct judging *judging, uint8_t name, uint64_t last,
                           struct instant at)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < judging->stored_count; i++) {
        const struct finding *finding = &judging->findings[judging->stored[i]];
        for (uint32_t k = 0; k < finding->count; k++) {
            const struct history_event *event = &finding->events[k].known;
            if (event->name == name && event->number.number > 0 && event->number.number <= last) {
                count += !history_event_is_removed_by(look_up(judging, &finding->events[k]), at);
            }
        }
    }
    return count;
}

// Whether the trims of an operation that began in this state were done by then. That they have
// taken no more is checked in removal_causes.c.
static bool has_trimmed(const struct judging *judging, struct parts parts, uint32_t state,
                        struct instant at)
{
    struct versions versions = judging->versions[state];
    for (uint32_t index = 0; index < parts.count; index++) {
        const struct part *part = &parts.items[index];
        apply_part(part, &versions);
        if (!part_kind_is_trim(part->kind)) {
            continue;
        }
        uint64_t last = versions.of[part->name];
        if (part->kind == PART_TRIM_BEFORE && part->number <= last) {
            last = part->number - 1;
        }
        uint64_t left_max = part->kind == PART_TRIM_KEEP ? part->number : 0;
        if (count_left(judging, part->name, last, at) > left_max) {
            return false;
        }
    }
    return true;
}

// --- Operations that stored events -------------------------------------------------------------

static bool has_right_numbers(struct parts parts, struct versions versions,
                              const struct finding *finding)
{
    const struct found_event *event = finding->events;
    for (uint32_t index = 0; index < parts.count; index++) {
        const struct part *part = &parts.items[index];
        for (uint32_t i = 0; i < part->count; i++, event++) {
            uint64_t number = part->kind == PART_APPEND ? ++versions.of[part->name] : 0;
            if (event->known.number.number != number) {
                return false;
            }
        }
    }
    return true;
}

// Judges the operation that leads from this state to the next one.
static void take_stored(struct judging *judging, uint32_t state)
{
    uint32_t index = judging->stored[state];
    const struct operation *operation = &judging->operations[index];
    const struct finding *finding = &judging->findings[index];
    struct conflict conflict;
    enum produce_outcome outcome = outcome_at(judging, operation, state, &conflict);
    judging->versions[state + 1] = judging->versions[state];
    for (uint32_t i = 0; i < operation->parts.count; i++) {
        apply_part(&operation->parts.items[i], &judging->versions[state + 1]);
    }
    judging->states[index] = state + 1;
    if (!has_right_numbers(operation->parts, judging->versions[state], finding)) {
        complain(judging, index, "has a wrong number in the log", state);
    } else if (outcome == OUTCOME_REPEATED) {
        complain(judging, index, "is stored although its key or sequence was stored before", state);
    } else if (outcome != OUTCOME_STORED) {
        complain(judging, index, "is stored against its conditions", state);
    } else if (operation_has_verdict(operation) &&
               (!tells_events(judging, operation, index) ||
                !tells_parts(judging, operation, state) ||
                !tells_producer(judging, operation, state + 1))) {
        complain(judging, index, "was told something else than the log has", state);
    } else if (operation->is_transaction &&
               !has_trimmed(judging, operation->parts, state,
                            history_stored_at(&judging->world->history, finding->events[0].id))) {
        complain(judging, index, "is stored without all of its trims in its slot", state);
    }
}

// --- Operations that stored no events ----------------------------------------------------------

static bool fits_repeat(const struct judging *judging, const struct operation *operation,
                        uint32_t state)
{
    uint32_t first = find_stored(judging, &operation->intent, state, true);
    if (!operation_has_verdict(&judging->operations[first])) {
        world_note(judging->world,
                   operation->is_transaction ? RARE_TRANSACTION_REPEATED : RARE_RETRY_REPEATED);
    }
    bool may_be_forgotten = first != find_stored(judging, &operation->intent, state, false);
    return tells_events(judging, operation, first) ||
           (may_be_forgotten && event_id_is_none(operation->verdict.first));
}

// Whether a produce, a transaction or a read of a version can have happened in this state.
static bool fits(const struct judging *judging, const struct operation *operation, uint32_t state)
{
    const struct produce_verdict *verdict = &operation->verdict;
    struct conflict conflict = {0};
    if (operation->kind == OPERATION_READ) {
        return verdict->version == judging->versions[state].of[operation->intent.name] &&
               tells_producer(judging, operation, state);
    }
    if (outcome_at(judging, operation, state, &conflict) != verdict->outcome ||
        !tells_producer(judging, operation, state)) {
        return false;
    }
    switch (verdict->outcome) {
    case OUTCOME_STORED: // it has only conditions and trims
        return event_id_is_none(verdict->first) && tells_parts(judging, operation, state) &&
               has_trimmed(judging, operation->parts, state, operation->answered_at);
    case OUTCOME_REPEATED:
        return fits_repeat(judging, operation, state);
    case OUTCOME_CONFLICT:
        return verdict->version == conflict.version && operation->failed_part == conflict.part;
    case OUTCOME_STALE_EPOCH:
    case OUTCOME_SEQUENCE_GAP:
        break;
    }
    return true;
}

static bool is_missing_from_scan(const struct judging *judging, const struct operation *operation,
                                 const struct found_event *event)
{
    struct history_event known = *look_up(judging, event);
    known.name = event->known.name; // the history forgets the names of lost events
    return scan_lacks(operation->scan, operation->answered_at, event->id.actor, &known);
}

// A scan fits each state that has all of its events, and no event that it lacks. Returns the first
// of those from `floor` on, or a state after the last one.
static uint32_t find_state_of_scan(const struct judging *judging, const struct operation *operation,
                                   uint32_t floor)
{
    const struct scan *scan = operation->scan;
    uint32_t shown = 0; // of its events, so many are in the state
    uint32_t state = 0;
    for (; state < floor || shown < scan->ids_count; state++) {
        if (state == judging->stored_count) {
            return state + 1;
        }
        const struct finding *finding = &judging->findings[judging->stored[state]];
        for (const struct found_event *event = finding->events;
             event < finding->events + finding->count; event++) {
            if (shown < scan->ids_count && event_id_compare(event->id, scan->ids[shown]) == 0) {
                shown++;
            } else if (event_id_compare(event->id, scan->from) >= 0 &&
                       is_missing_from_scan(judging, operation, event)) {
                return judging->stored_count + 1;
            }
        }
    }
    return state;
}

// Returns the first fitting state from `floor` on, or a state after the last one.
static uint32_t find_state(const struct judging *judging, const struct operation *operation,
                           uint32_t floor)
{
    if (operation->kind == OPERATION_SCAN) {
        return find_state_of_scan(judging, operation, floor);
    }
    uint32_t state = floor;
    while (state <= judging->stored_count && !fits(judging, operation, state)) {
        state++;
    }
    return state;
}

// --- The order ---------------------------------------------------------------------------------

static bool claims_events(const struct operation *operation)
{
    return operation->count > 0 && operation->verdict.outcome == OUTCOME_STORED;
}

// Whether the answer was right for a log whose end may be lost, and was lost later. That log shares
// the states up to `floor` with the final one.
static bool is_explained_by_loss(const struct judging *judging, uint32_t index, uint32_t floor)
{
    const struct operation *operation = &judging->operations[index];
    const struct series_book *book = &judging->world->series;
    for (uint32_t i = 0; i < book->losses_count; i++) {
        const struct series_loss *loss = &book->losses[i];
        const struct judging *lost = &judging->lost[i];
        bool is_allowed = loss->is_admitted || (operation_is_read(operation) &&
                                                series_book_has_forced_voter(book, loss->first));
        if (!is_allowed || !series_loss_overlaps(loss, operation)) {
            continue;
        }
        if (claims_events(operation) ? lost->states[index] > floor
                                     : find_state(lost, operation, floor) <= lost->stored_count) {
            exception_note(judging->world,
                           loss->is_admitted ? EXCEPTION_MAJORITY_LOST : EXCEPTION_READ_CUT_OFF);
            return true;
        }
    }
    return false;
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
    if (judging->findings[index].count > 0) {
        judging->is_placed[index] = true;
        if (judging->states[index] <= floor) {
            complain(judging, index, "is in the log before an operation that preceded it", floor);
        }
        return;
    }
    if (!operation_has_verdict(operation)) {
        return;
    }
    bool is_lost = claims_events(operation);
    uint32_t state = is_lost ? floor : find_state(judging, operation, floor);
    bool is_wrong = is_lost || state > judging->stored_count;
    const struct series_loss *loss = series_book_loss_during(&judging->world->series, operation);
    if (is_wrong && is_explained_by_loss(judging, index, floor)) {
        return;
    }
    if (is_lost) {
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
        if (operation_is_linearizable(operation)) {
            place(judging, i, floor);
        }
    }
}

// Judges the operations of the log, and notes the state after each.
static struct judging judge_log(struct world *world, const struct found_log *log)
{
    uint32_t count = world->operations.count;
    struct judging judging = {
        .world = world,
        .operations = world->operations.items,
        .findings = log->findings,
        .stored = log->order,
        .stored_count = log->order_count,
        .versions = memory_new(log->order_count + 1, sizeof(struct versions)),
        .states = memory_new(count + 1, sizeof(uint32_t)),
        .is_placed = memory_new(count + 1, sizeof(bool)),
    };
    for (uint32_t state = 0; state < log->order_count && !world->violation.check; state++) {
        take_stored(&judging, state);
    }
    return judging;
}

static void judging_deinit(struct judging *judging)
{
    free(judging->versions);
    free(judging->states);
    free(judging->is_placed);
}

void check_linearizable(struct world *world, const struct found_log *final,
                        const struct found_log *lost)
{
    uint32_t losses_count = world->series.losses_count;
    struct judging judging = judge_log(world, final);
    struct judging *judged = memory_new(losses_count + 1, sizeof *judged);
    for (uint32_t i = 0; i < losses_count; i++) {
        judged[i] = judge_log(world, &lost[i]);
    }
    judging.lost = judged;
    place_all(&judging);
    for (uint32_t i = 0; i < losses_count; i++) {
        judging_deinit(&judged[i]);
    }
    free(judged);
    judging_deinit(&judging);
}
