// The machine of a member that has left gets an empty disk and joins again: all that its old disk
// held must be on the others by then. The same goes for one that is well and is retired by another.
// Or the disk of the one that lost its power is lost, too, and the operator retires it: what was
// acknowledged for two nodes is on another, which may be paused.
#include "tests/simulation/faults/pauses.h"

#include <stdlib.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    NS_PER_MS = 1000000,
    PAUSED_MS_MAX = 10000,
    TRY_AGAIN_MS = 300,
    LEFT_POLL_MS = 20,
    RETIRED_MS = 1500, // by then the others hold what a retired member left
    LEAVING_COMMIT_NS = 60 * NS_PER_MS
};

struct pauses {
    struct world *world;
    struct happening next;
    void (*step)(struct pauses *pauses);
    struct machine *machines[3]; // the first two are paused, the power of the third is cut
    unsigned turn;               // whose it is to be paused alone
    struct happening left;
    struct machine *leaving; // NULL: nobody does
    int64_t hold_ms;         // its disk, when it has left
    bool has_left;           // once is enough
    bool is_done;            // nobody is asked any more
};

static void next_step(struct pauses *pauses, void (*step)(struct pauses *), int64_t ms)
{
    pauses->step = step;
    schedule_set(&pauses->world->schedule, &pauses->next, world_after_ms(pauses->world, ms));
}

static void on_next(struct happening *happening)
{
    struct pauses *pauses = container_of(happening, struct pauses, next);
    pauses->step(pauses);
}

static void start_within(struct world *world, struct machine *machine, int64_t ms)
{
    schedule_set(&world->schedule, &machine->start,
                 world_after(world, world_between(world, NS_PER_MS, ms * NS_PER_MS)));
}

// --- A member leaves ---------------------------------------------------------------------------

static void on_left(struct happening *happening)
{
    struct pauses *pauses = container_of(happening, struct pauses, left);
    struct world *world = pauses->world;
    struct machine *machine = pauses->leaving;
    if (!admin_is_idle(world->admin)) {
        schedule_set(&world->schedule, happening, world_after_ms(world, LEFT_POLL_MS));
        return;
    }
    if (!pauses->is_done) {
        pauses->is_done = true;
        schedule_set(&world->schedule, happening, world_after_ms(world, pauses->hold_ms));
        return;
    }
    world_trace(world, "has left", machine->index, machine->identity.actor, 0);
    schedule_clear(&world->schedule, &machine->start);
    machine_crash(machine, false);
    machine_wipe(machine);
    start_within(world, machine, 500);
    pauses->leaving = NULL;
    machine->is_leaving = false;
}

static void lose(struct pauses *pauses, struct machine *machine)
{
    struct world *world = pauses->world;
    uint16_t actor = machine->identity.actor;
    world_trace(world, "wiped", machine->index, actor, 0);
    machine_wipe(machine);
    machine->has_lost_events = true;
    admin_order(world->admin, CLUSTER_RETIRE, actor, UINT32_MAX);
}

// `hold_ms`: how long its disk is kept when it is done.
static void take_out(struct pauses *pauses, struct machine *machine, int64_t hold_ms)
{
    struct world *world = pauses->world;
    pauses->has_left = true;
    pauses->leaving = machine;
    pauses->hold_ms = hold_ms;
    machine->is_leaving = true;
    machine->commit_ns = LEAVING_COMMIT_NS; // much is accepted, and not durable yet
    schedule_set(&world->schedule, &pauses->left, world_after_ms(world, LEFT_POLL_MS));
}

// Whether all others have a link to it, over which it can be asked.
static bool is_linked(const struct world *world, const struct machine *machine)
{
    bool is_linked = true;
    for (unsigned i = 0; i < world->machines_count && is_linked; i++) {
        const struct replica *replica = world->machines[i]->service->cluster->replica;
        is_linked = i == machine->index;
        for (uint32_t k = 0; k < replica->links_count && !is_linked; k++) {
            const struct link *link = &replica->links[k];
            is_linked = link->actor == machine->identity.actor && !link->is_ended;
        }
    }
    return is_linked;
}

// Nobody is paused meanwhile. False: not now.
static bool retire_one(struct pauses *pauses)
{
    struct world *world = pauses->world;
    struct machine *machine = world->machines[world_between(world, 1, world->machines_count)];
    if (pauses->has_left || !is_linked(world, machine) || world_chance(world, 60)) {
        return false;
    }
    world_trace(world, "retires", machine->index, machine->identity.actor, 0);
    admin_order(world->admin, CLUSTER_RETIRE, machine->identity.actor, UINT32_MAX);
    take_out(pauses, machine, RETIRED_MS);
    return true;
}

static void remove_member(struct pauses *pauses)
{
    struct world *world = pauses->world;
    struct machine *machine = pauses->machines[world_between(world, 0, 3)];
    if (machine->index == 0 || pauses->has_left || world_chance(world, 20)) {
        return;
    }
    if (!machine->is_up && machine == pauses->machines[2]) {
        pauses->has_left = true;
        lose(pauses, machine);
        return;
    }
    world_trace(world, "leaves", machine->index, machine->identity.actor, 0);
    admin_order(world->admin, CLUSTER_LEAVE, machine->identity.actor, machine->index);
    take_out(pauses, machine, 0);
}

// --- The schedule ------------------------------------------------------------------------------

static void begin(struct pauses *pauses);

static void pause_in_turn(struct pauses *pauses)
{
    struct world *world = pauses->world;
    if (pauses->turn == 3) {
        next_step(pauses, begin, world_between(world, 100, 2000));
        return;
    }
    struct machine *machine = pauses->machines[pauses->turn++];
    int64_t ms = world_between(world, 50, world_chance(world, 50) ? 400 : 3000);
    world_trace(world, "pause", machine->index, (uint64_t)ms, 0);
    machine_freeze(machine, ms * NS_PER_MS);
    next_step(pauses, pause_in_turn, ms + world_between(world, 0, 100));
}

static void wake(struct pauses *pauses)
{
    struct world *world = pauses->world;
    world_trace(world, "wake", pauses->machines[0]->index, pauses->machines[1]->index, 0);
    machine_thaw(pauses->machines[0]);
    machine_thaw(pauses->machines[1]);
    start_within(world, pauses->machines[2], 1500);
    remove_member(pauses);
    pauses->turn = 0;
    next_step(pauses, pause_in_turn, world_between(world, 10, 1500));
}

static void cut_power(struct pauses *pauses)
{
    machine_crash(pauses->machines[2], false);
    next_step(pauses, wake, world_between(pauses->world, 1, 1500));
}

static void pause(struct pauses *pauses, struct machine *machine)
{
    world_trace(pauses->world, "pause", machine->index, 0, 0);
    machine_freeze(machine, (int64_t)PAUSED_MS_MAX * NS_PER_MS);
}

static void pause_all_but_two(struct pauses *pauses)
{
    struct world *world = pauses->world;
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        if (machine != pauses->machines[0] && machine != pauses->machines[1]) {
            pause(pauses, machine);
        }
    }
}

// What was acknowledged for two nodes is on no other.
static void cut_power_of_both(struct pauses *pauses)
{
    struct world *world = pauses->world;
    for (unsigned i = 0; i < 2; i++) {
        machine_crash(pauses->machines[i], false);
        start_within(world, pauses->machines[i], 1500);
    }
    world_trace(world, "wake", 0, 0, 0);
    for (unsigned i = 0; i < world->machines_count; i++) {
        machine_thaw(world->machines[i]);
    }
    remove_member(pauses);
    next_step(pauses, begin, world_between(world, 1500, 3000));
}

static bool are_all_members(const struct world *world)
{
    bool are_members = admin_is_idle(world->admin);
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        are_members &= machine->is_up && !machine_is_frozen(machine) &&
                       joining_is_member(machine->service->cluster->replica);
    }
    return are_members;
}

static void begin(struct pauses *pauses)
{
    struct world *world = pauses->world;
    if (pauses->leaving || !are_all_members(world)) {
        next_step(pauses, begin, TRY_AGAIN_MS);
        return;
    }
    if (retire_one(pauses)) {
        next_step(pauses, begin, TRY_AGAIN_MS);
        return;
    }
    unsigned first = (unsigned)random_below(&world->random, world->machines_count);
    unsigned step = world_chance(world, 50) ? 1 : world->machines_count - 1;
    for (unsigned i = 0; i < 3; i++) {
        pauses->machines[i] = world->machines[(first + i * step) % world->machines_count];
    }
    if (world_chance(world, 30)) {
        pause_all_but_two(pauses);
        next_step(pauses, cut_power_of_both, world_between(world, 1, 3000));
        return;
    }
    for (unsigned i = 0; i < 2; i++) {
        pause(pauses, pauses->machines[i]);
    }
    next_step(pauses, cut_power, world_between(world, 1, 3000));
}

// --- Life --------------------------------------------------------------------------------------

struct pauses *pauses_new(struct world *world)
{
    struct pauses *pauses = memory_new(1, sizeof *pauses);
    pauses->world = world;
    pauses->next.happen = on_next;
    pauses->left.happen = on_left;
    return pauses;
}

void pauses_free(struct pauses *pauses)
{
    schedule_clear(&pauses->world->schedule, &pauses->next);
    schedule_clear(&pauses->world->schedule, &pauses->left);
    free(pauses);
}

void pauses_start(struct pauses *pauses)
{
    // Some runs have no fault at all: what is judged must hold there first.
    if (pauses->world->options.scenario == SCENARIO_PAUSES && !world_chance(pauses->world, 15)) {
        next_step(pauses, begin, 1000);
    }
}

void pauses_end(struct pauses *pauses)
{
    schedule_clear(&pauses->world->schedule, &pauses->next);
}
