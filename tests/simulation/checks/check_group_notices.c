// A notice needs a removal that takes an event which the subscription had not finished. The group
// counts removed events as done, so its later checkpoints prove nothing. An event is therefore
// finished only by the start, by a checkpoint that is older than the removal, or by a checkpoint
// that the coordinator had before the consumer attached.
//
// The opposite is checked in the coordinator's memory, because a notice for a worker may never be
// fetched.

#include "tests/simulation/checks/check_group_notices.h"

#include <inttypes.h>

#include "server/cluster/cluster_state.h"
#include "server/durable/groups_state.h"
#include "tests/simulation/checks/check_notices.h"
#include "tests/simulation/checks/names.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

#define OWED_NS ((int64_t)15000000000) // an undisturbed coordinator gives its notice within this

// Each value is a better reason for a notice than the earlier ones.
enum verdict {
    VERDICT_NEEDLESS,
    VERDICT_CHECKPOINT_LATE,
    VERDICT_DUE,
};

// One notice, on the assumption that it came from this machine and generation.
struct hearing {
    struct ledger *ledger;
    unsigned machine;
    const struct ledger_record *generation;
    int64_t since_ns;
    uint32_t names; // a bit for each name that the notice and the subscription share
    uint32_t flags;
};

// Sets `done` to the start, and the checkpoints that the machine has read before `read_ns` or that
// were written before `written_ns`.
static void find_finished(const struct hearing *hearing, int64_t read_ns, int64_t written_ns,
                          struct position *done)
{
    const struct ledger *ledger = hearing->ledger;
    const struct ledger_view *view = &ledger->views[hearing->machine];
    bool has_lagged = view->unread_ns != 0 || view->lagged_ns > read_ns - LEDGER_KNOWN_NS;
    position_clear(done);
    memory_must(position_cover(done, &hearing->generation->position.vector));
    for (uint32_t i = 0; i < ledger->checkpoints.count; i++) {
        const struct ledger_record *record = &ledger->checkpoints.items[i];
        if (event_id_compare(record->generation, hearing->generation->id) == 0 &&
            (record->at_ns < written_ns ||
             (!has_lagged &&
              ledger_is_held(ledger, record, hearing->machine, read_ns - LEDGER_KNOWN_NS)))) {
            memory_must(position_merge(done, &record->position));
        }
    }
}

static bool reaches_beyond(const struct position *position, const struct position *done)
{
    for (uint32_t i = 0; i < position_spans_count(position); i++) {
        const struct done_range span = position_span(position, i);
        bool is_done;
        if (position_run(done, span.actor, span.first, span.last, &is_done) <=
                span.last - span.first ||
            !is_done) {
            return true;
        }
    }
    return false;
}

static bool takes_unfinished(const struct hearing *hearing, const struct known_removal *known,
                             const struct position *done)
{
    const struct history *history = &hearing->ledger->world->history;
    for (uint16_t actor = 1; actor < history->strands_count; actor++) {
        const struct history_strand *strand = history->strands[actor];
        uint64_t passed = version_vector_get(&done->vector, actor);
        for (uint32_t i = strand ? history_event_above(strand, passed) : 0;
             strand && i < strand->events_count; i++) {
            struct history_event event = strand->events[i];
            event.name = event.name_at_issue;
            if ((hearing->names >> event.name & 1) && known_removal_takes(known, actor, &event) &&
                !position_is_done(done, (struct event_id){event.counter, actor})) {
                return true;
            }
        }
    }
    return false;
}

static bool is_cause(const struct hearing *hearing, const struct known_removal *known,
                     const struct position *done)
{
    return reaches_beyond(&known->removal.position, done) &&
           (known->is_loss || (hearing->flags & GONE_MAYBE) ||
            takes_unfinished(hearing, known, done));
}

static enum verdict judge_removal(const struct hearing *hearing, const struct known_removal *known)
{
    bool is_meant = known->is_loss
                        ? hearing->flags & (GONE_LOST | GONE_MAYBE)
                        : (known->names & hearing->names) || known_removal_is_of_root(known);
    if (!is_meant || known->removal.is_behind_seals ||
        position_is_done(&known->finished_by, hearing->generation->id)) {
        return VERDICT_NEEDLESS;
    }
    struct position done = {0};
    enum verdict verdict = VERDICT_NEEDLESS;
    find_finished(hearing, hearing->since_ns, known->at_ns, &done);
    if (is_cause(hearing, known, &done)) {
        verdict = VERDICT_DUE;
    } else {
        find_finished(hearing, known->at_ns, 0, &done);
        verdict = is_cause(hearing, known, &done) ? VERDICT_CHECKPOINT_LATE : verdict;
    }
    position_deinit(&done);
    return verdict;
}

// A seal may take a reset back.
static bool was_replaced(const struct hearing *hearing)
{
    struct history *history = &hearing->ledger->world->history;
    const struct ledger_record *known =
        ledger_generation(hearing->ledger, hearing->machine, hearing->since_ns - LEDGER_GRACE_NS);
    return known && known->kind == SUBSCRIPTION_RESET &&
           !history_strand(history, known->id.actor)->is_sealed &&
           event_id_compare(hearing->generation->id, known->id) < 0;
}

static enum verdict judge_machine(struct hearing hearing)
{
    const struct ledger *ledger = hearing.ledger;
    const struct removal_book *book = &ledger->world->removals;
    enum verdict best = VERDICT_NEEDLESS;
    for (uint32_t i = ledger->changes.count; i-- > 0;) {
        hearing.generation = &ledger->changes.items[i];
        if (hearing.generation->kind == SUBSCRIPTION_DELETED || was_replaced(&hearing)) {
            continue;
        }
        for (uint32_t k = book->removals_count; best != VERDICT_DUE && k-- > 0;) {
            enum verdict verdict = judge_removal(&hearing, &book->removals[k]);
            best = verdict > best ? verdict : best;
        }
    }
    return best;
}

static bool may_have_had_holes(struct world *world, unsigned machine)
{
    const struct removal_book *book = &world->removals;
    bool has_holes = removal_book_may_have_skipped(book, machine) ||
                     notices_lacks_sealed_removal(world, machine);
    for (uint32_t i = 0; !has_holes && i < book->removals_count; i++) {
        has_holes = book->removals[i].is_after_hole[machine];
    }
    return has_holes;
}

void group_notices_check(struct ledger *ledger, unsigned coordinator, int64_t since_ns,
                         const struct gone_notice *notice)
{
    struct world *world = ledger->world;
    struct hearing hearing = {.ledger = ledger, .since_ns = since_ns, .flags = notice->flags};
    uint32_t named =
        notice->flags & (GONE_MAYBE | GONE_SEVERAL) ? UINT32_MAX : names_of_notice(notice->names);
    hearing.names = wanted_names(&ledger->wanted) & named;
    enum verdict best = VERDICT_NEEDLESS;
    bool has_holes = false;
    for (unsigned i = 0; best != VERDICT_DUE && i < world->machines_count; i++) {
        if (coordinator == COORDINATOR_UNKNOWN || coordinator == i) {
            hearing.machine = i;
            enum verdict verdict = judge_machine(hearing);
            best = verdict > best ? verdict : best;
            has_holes |= (notice->flags & GONE_MAYBE) && may_have_had_holes(world, i);
        }
    }
    if (best == VERDICT_DUE) {
        world_note(world, RARE_GROUP_TOLD);
    } else if (has_holes) {
        exception_note(world, EXCEPTION_GROUP_AT_HOLES);
    } else if (best == VERDICT_CHECKPOINT_LATE) {
        exception_note(world, EXCEPTION_GROUP_CHECKPOINT_LATE);
    } else {
        world_violation(world, "notice",
                        "a consumer of %s is told of \"%.*s\" with the flags %u, but no removal "
                        "takes an unfinished event",
                        ledger->name, (int)notice->names.length, (const char *)notice->names.data,
                        notice->flags);
    }
}

// --- Owed notices --------------------------------------------------------------------------------

void group_notices_check_removal(struct ledger *ledger, const struct known_removal *known)
{
    struct position done = {0};
    for (uint32_t i = 0; i < ledger->changes.count; i++) {
        const struct hearing hearing = {.ledger = ledger, .generation = &ledger->changes.items[i]};
        if (!position_is_done(&known->finished_by, hearing.generation->id)) {
            continue;
        }
        find_finished(&hearing, 0, INT64_MAX, &done);
        if (reaches_beyond(&known->removal.position, &done)) {
            world_violation(ledger->world, "notice",
                            "the removal %" PRIu64 ".%u wrongly says that %s has finished it",
                            known->id.counter, known->id.actor, ledger->name);
        }
    }
    position_deinit(&done);
}

// A generation needs no notice of an event that was removed before it began.
static bool is_new_loss(const struct hearing *hearing, uint16_t actor,
                        const struct history_event *event)
{
    const struct removal_book *book = &hearing->ledger->world->removals;
    for (uint32_t i = 0; i < book->removals_count; i++) {
        const struct known_removal *known = &book->removals[i];
        if ((known->id.counter < hearing->generation->id.counter ||
             known->removal.is_behind_seals || known->is_loss) &&
            known_removal_takes(known, actor, event)) {
            return false;
        }
    }
    return true;
}

// Returns a removed event in `passed` that no consumer has got, or the none id.
static struct event_id find_skipped(const struct hearing *hearing, const struct position *passed)
{
    struct ledger *ledger = hearing->ledger;
    for (uint32_t i = 0; i < position_spans_count(passed); i++) {
        const struct done_range span = position_span(passed, i);
        const struct history_strand *strand = history_strand(&ledger->world->history, span.actor);
        for (uint32_t k = history_event_above(strand, span.first - 1);
             k < strand->events_count && strand->events[k].counter <= span.last; k++) {
            const struct history_event *event = &strand->events[k];
            if (event->removed_ns == 0 || !ledger_matches(ledger, event) ||
                (strand->is_sealed && event->counter > strand->seal)) {
                continue;
            }
            const struct ledger_item *item =
                ledger_item(ledger, (struct ledger_place){span.actor, k});
            if (item->given_ns == 0 && item->parked_ns == 0 &&
                is_new_loss(hearing, span.actor, event)) {
                return (struct event_id){event->counter, span.actor};
            }
        }
    }
    return (struct event_id){0};
}

void group_notices_take_checkpoint(struct ledger *ledger, const struct ledger_record *checkpoint)
{
    struct world *world = ledger->world;
    struct hearing hearing = {.ledger = ledger, .machine = COORDINATOR_UNKNOWN};
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        hearing.machine =
            machine->is_up && machine->identity.actor == checkpoint->id.actor ? i : hearing.machine;
    }
    for (uint32_t i = 0; i < ledger->changes.count; i++) {
        if (event_id_compare(ledger->changes.items[i].id, checkpoint->generation) == 0) {
            hearing.generation = &ledger->changes.items[i];
        }
    }
    if (world->removals.removals_count == 0 || hearing.machine == COORDINATOR_UNKNOWN ||
        !hearing.generation || ledger->views[hearing.machine].owed.since_ns != 0) {
        return;
    }
    struct position passed = {0};
    struct position before = {0};
    find_finished(&hearing, 0, checkpoint->at_ns, &before);
    memory_must(position_merge(&passed, &checkpoint->position));
    memory_must(position_keep(&passed, &before, false));
    const struct event_id skipped = find_skipped(&hearing, &passed);
    if (!event_id_is_none(skipped)) {
        ledger->views[hearing.machine].owed = (struct ledger_owed){
            .event = skipped,
            .generation = checkpoint->generation,
            .life = world->machines[hearing.machine]->life,
            .since_ns = checkpoint->at_ns,
        };
    }
    position_deinit(&passed);
    position_deinit(&before);
}

void group_notices_observe_turn(struct ledger *ledger, const struct machine *machine)
{
    struct ledger_owed *owed = &ledger->views[machine->index].owed;
    if (owed->since_ns == 0) {
        return;
    }
    const struct durable *durable =
        durable_find(machine->service->cluster->groups, bytes_of_text(ledger->name));
    if (owed->life != machine->life || !durable || !durable->hosting ||
        event_id_compare(durable->hosting->generation, owed->generation) != 0 ||
        durable->gone.notice.names.length > 0) {
        *owed = (struct ledger_owed){0};
        return;
    }
    int64_t since_ns = ledger->world->schedule.now.ns - OWED_NS;
    if (owed->since_ns < since_ns &&
        !ledger_is_disturbed(ledger->world, machine->index, since_ns)) {
        world_violation(ledger->world, "subscription",
                        "m%u has moved %s past the removed event %" PRIu64 ".%u without a notice",
                        machine->index, ledger->name, owed->event.counter, owed->event.actor);
    }
}
