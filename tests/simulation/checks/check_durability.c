// What was acknowledged is on every machine. A machine that lost its disk may have taken with it
// what only it held: that is excused unless more nodes were promised.
#include <inttypes.h>

#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/harness/machine.h"

static bool has_on_disk(const struct machine *machine, struct event_id id)
{
    uint32_t held = id.actor < machine->held_capacity ? machine->held[id.actor] : 0;
    return held > 0 && branch_strand(machine, id.actor)->chunks[held - 1].last >= id.counter;
}

void check_durability_lose_disk(const struct machine *machine)
{
    const struct history *history = &machine->world->history;
    for (uint32_t i = 0; i < history->produces_count; i++) {
        struct history_produce *produce = &history->produces[i];
        produce->lost_copies += has_on_disk(machine, produce->first) ||
                                has_on_disk(machine, history_id_now(history, produce->first));
    }
}

// A disk that was lost before the produce was sent had no copy of it.
static bool is_excused(const struct world *world, const struct history_produce *produce)
{
    return world->machines[produce->machine]->disk_life > produce->disk_life &&
           produce->nodes_durable <= produce->lost_copies &&
           produce->nodes_durable <= machines_lost_disks(world) - produce->lost_disks;
}

// Removed events after a seal are not stored again, so a produce there ends with its last survivor.
static uint32_t count_due(const struct history *history, const struct history_produce *produce)
{
    uint32_t count = produce->count;
    if (produce->state != PRODUCE_ACKED || produce->told.actor >= history->strands_count) {
        return count;
    }
    const struct history_strand *strand = history->strands[produce->told.actor];
    while (strand && strand->is_sealed && produce->told.counter > strand->seal && count > 0 &&
           produce_is_removed_at(produce, count - 1)) {
        count--;
    }
    return count;
}

// A vector also covers events that were lost or given up. check_rescue.c judges branches.
static bool is_held(const struct machine *machine, struct event_id id)
{
    return branch_lacks(machine, id) ||
           (version_vector_covers(&machine->store->published.vector, id) &&
            !history_is_lost(&machine->world->history, id));
}

// That scenario loses no disk, and checks that the nodes give up only the damaged range.
static bool is_given_up_as_damaged(const struct world *world, struct event_id id)
{
    return world->options.scenario == SCENARIO_LOST && history_is_lost(&world->history, id);
}

void check_durability(struct world *world)
{
    const struct history *history = &world->history;
    for (uint32_t i = 0; i < history->produces_count; i++) {
        const struct history_produce *produce = &history->produces[i];
        uint32_t count = count_due(history, produce);
        struct event_id told = {.counter = produce->told.counter + count - 1,
                                .actor = produce->told.actor};
        struct event_id last = history_id_now(history, told);
        // check_numbered.c judges the produces that went through a leader.
        bool is_due = produce->state == PRODUCE_ACKED && !produce->is_judged && count > 0;
        for (unsigned m = 0; m < world->machines_count && is_due; m++) {
            if (produce->is_on_branch || is_held(world->machines[m], last)) {
                continue;
            }
            if (is_given_up_as_damaged(world, last)) {
                exception_note(world, EXCEPTION_ALL_COPIES_DAMAGED);
            } else if (is_excused(world, produce)) {
                exception_note(world, EXCEPTION_ALL_COPIES_LOST);
            } else {
                world_violation(
                    world, "durability",
                    "produce %u, acknowledged as %" PRIu64 ".%u on %u nodes, is not on m%u", i,
                    produce->told.counter, produce->told.actor, produce->nodes_durable, m);
                return;
            }
        }
    }
}
