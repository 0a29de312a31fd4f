// What must be true of every node once nothing happens any more: nothing on its disk is damaged,
// and its frontier has passed all that it holds. Nobody looks at either while it runs, because
// damage is found by the scrub, and promises go round once a second.
#include <inttypes.h>

#include "server/session/node.h"
#include "storage/disk/disk.h"
#include "storage/keys.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/world_run.h"

enum { POLL_MS = 20 };

// The first chunk that cannot be read; false: all can.
static bool find_damage(struct machine *machine, struct event_id *chunk_out)
{
    for (uint32_t actor = 1; actor < machine->held_capacity && machine->is_up; actor++) {
        const struct history_strand *strand = branch_strand(machine, (uint16_t)actor);
        for (uint32_t i = 0; i < machine->held[actor]; i++) {
            *chunk_out =
                (struct event_id){.counter = strand->chunks[i].first, .actor = (uint16_t)actor};
            if (!strand->chunks[i].is_lost && !check_chunk_is_sound(machine, *chunk_out)) {
                return true;
            }
        }
    }
    return false;
}

// What it holds beyond its frontier; false: nothing.
static bool find_unstable(const struct machine *machine, struct event_id *event_out)
{
    if (!machine->is_up || machine->branch) {
        return false;
    }
    const struct version_vector *vector = &machine->store->published.vector;
    uint64_t frontier = atomic_load(&machine->node->view.frontier);
    for (uint32_t i = 0; i < vector->count; i++) {
        if (vector->entries[i].counter > frontier) {
            *event_out = (struct event_id){.counter = vector->entries[i].counter,
                                           .actor = vector->entries[i].actor};
            return true;
        }
    }
    return false;
}

static bool is_mended(struct machine *machine, struct event_id *chunk_out)
{
    bool is_mended = !machine->is_rotten || !find_damage(machine, chunk_out);
    machine->is_rotten &= !is_mended; // from now on nothing is excused
    return is_mended;
}

bool check_are_mended(struct world *world)
{
    struct event_id ignored;
    bool are_mended = true;
    for (unsigned i = 0; i < world->machines_count && are_mended; i++) {
        are_mended = is_mended(world->machines[i], &ignored);
    }
    return are_mended;
}

void check_mending_failed(struct world *world, int64_t waited_ms)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct event_id chunk;
        if (!is_mended(world->machines[i], &chunk)) {
            world_violation(world, "damage",
                            "chunk %" PRIu64 ".%u is damaged on the disk of m%u, and not "
                            "mended %" PRId64 " ms after all was quiet, though others hold it",
                            chunk.counter, chunk.actor, i, waited_ms);
        }
    }
}

static bool is_all_stable(struct world *world)
{
    struct event_id ignored;
    bool is_stable = true;
    for (unsigned i = 0; i < world->machines_count && is_stable; i++) {
        is_stable = !find_unstable(world->machines[i], &ignored);
    }
    return is_stable;
}

static void report_unstable(struct world *world, int64_t waited_ms)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        struct event_id event;
        if (find_unstable(machine, &event)) {
            world_violation(world, "order",
                            "the frontier of m%u stands at %" PRIu64 " %" PRId64
                            " ms after all was quiet, and it holds event %" PRIu64
                            ".%u: readers in stable order wait for nothing",
                            i, (uint64_t)atomic_load(&machine->node->view.frontier), waited_ms,
                            event.counter, event.actor);
        }
    }
}

static uint64_t highest_counter(const struct world *world)
{
    uint64_t highest = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        if (!machine->is_up || machine->branch) {
            continue;
        }
        const struct version_vector *vector = &machine->store->published.vector;
        for (uint32_t k = 0; k < vector->count; k++) {
            highest = vector->entries[k].counter > highest ? vector->entries[k].counter : highest;
        }
    }
    return highest;
}

static bool have_frontiers_reached(const struct world *world, uint64_t counter)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        struct event_id ignored;
        if (find_unstable(machine, &ignored) &&
            atomic_load(&machine->node->view.frontier) < counter) {
            return false;
        }
    }
    return true;
}

enum { TIMER_ROUNDS_MAX = 10 };

// A frontier that moves can make subscriptions write checkpoints, and timers may still fire. So the
// events that exist now must be stable within the bound, and those that are written meanwhile
// within the next one.
bool check_becomes_stable(struct world *world, int64_t bound_ms)
{
    const int64_t rounds = world->options.timers ? TIMER_ROUNDS_MAX : 2;
    for (int64_t round = 1; round <= rounds && !world->violation.check; round++) {
        uint64_t highest = highest_counter(world);
        if (world_pass_until(world, is_all_stable, bound_ms, POLL_MS) >= 0) {
            return true;
        }
        if (round == rounds || !have_frontiers_reached(world, highest)) {
            report_unstable(world, round * bound_ms);
        }
    }
    return !world->violation.check;
}
