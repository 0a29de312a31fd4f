// A backup is made of a member, and restored after a while; other faults go on meanwhile.
#include "tests/simulation/faults/restores.h"

#include <stdlib.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/clients/consumer.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/backup.h"
#include "tests/simulation/harness/memory.h"

enum {
    TRY_AGAIN_MS = 200,
    BEGINS_MS = 8000, // at the latest
    KEPT_MS = 5000,   // a backup, at the most
    // Each start may lease so many ids ahead of time.
    LEASE_MS = COUNTER_LEASE_STEP / COUNTERS_PER_MS_MAX + 1,
};

struct restores {
    struct world *world;
    struct happening next;
    void (*step)(struct restores *restores);
    struct backup backup;
};

static void next_step(struct restores *restores, void (*step)(struct restores *), int64_t ms)
{
    restores->step = step;
    schedule_set(&restores->world->schedule, &restores->next, world_after_ms(restores->world, ms));
}

static void on_next(struct happening *happening)
{
    struct restores *restores = container_of(happening, struct restores, next);
    restores->step(restores);
}

static struct machine *any_machine(struct world *world)
{
    return world->machines[random_below(&world->random, world->machines_count)];
}

static bool is_member(const struct machine *machine)
{
    return machine->is_up && joining_is_member(machine->service->cluster->replica);
}

static void start_within(struct machine *machine, int64_t ms_min, int64_t ms_max)
{
    struct world *world = machine->world;
    schedule_set(&world->schedule, &machine->start,
                 world_after_ms(world, world_between(world, ms_min, ms_max)));
}

static void lose_directory(struct machine *machine)
{
    struct world *world = machine->world;
    machine_crash(machine, world_chance(world, 50));
    schedule_clear(&world->schedule, &machine->start);
    world_trace(world, "wiped", machine->index, machine->identity.actor, 0);
    machine_wipe(machine);
}

// --- In the place of a lost member -------------------------------------------------------------

static void replace_member(struct restores *restores)
{
    struct world *world = restores->world;
    struct machine *machine = any_machine(world);
    if (machine->index == 0 || !is_member(machine) || !admin_is_idle(world->admin) ||
        check_is_only_member(world, machine)) {
        next_step(restores, replace_member, TRY_AGAIN_MS);
        return;
    }
    admin_order(world->admin, CLUSTER_RETIRE, machine->identity.actor, UINT32_MAX);
    lose_directory(machine);
    backup_restore(&restores->backup, machine, true);
    start_within(machine, 1, 3000);
}

// --- When all are lost -------------------------------------------------------------------------

static void found_anew(struct restores *restores)
{
    struct world *world = restores->world;
    struct machine *founder = any_machine(world);
    int64_t leased_ms = 0;
    if (!admin_is_idle(world->admin)) {
        next_step(restores, found_anew, TRY_AGAIN_MS);
        return;
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        leased_ms += (int64_t)machine->life * LEASE_MS;
        lose_directory(machine);
        start_within(machine, 1, 3000);
        for (unsigned k = 0; k < world->consumers_count; k++) {
            consumer_leave(world->consumers[k], i); // no lost event is on its way any more
        }
    }
    for (uint32_t actor = 1; actor < world->history.strands_count; actor++) {
        history_lose_rest(&world->history, (uint16_t)actor,
                          backup_holds(&restores->backup, (uint16_t)actor));
    }
    world->clusters++;
    backup_restore(&restores->backup, founder, false);
    start_within(founder, leased_ms, leased_ms + 1000);
}

// --- Beside a cluster that lives ---------------------------------------------------------------

static void try_backup(struct restores *restores)
{
    struct world *world = restores->world;
    world->trial = machine_new(world, world->machines_count);
    world->trial->is_trial = true;
    backup_restore(&restores->backup, world->trial, false);
    start_within(world->trial, 1, 1000);
}

// --- Life --------------------------------------------------------------------------------------

static void make_backup(struct restores *restores)
{
    static void (*const RESTORE[SCENARIOS])(struct restores *) = {
        [SCENARIO_REPLACE] = replace_member,
        [SCENARIO_ANEW] = found_anew,
        [SCENARIO_TRIAL] = try_backup,
    };
    struct world *world = restores->world;
    struct machine *machine = any_machine(world);
    if (!is_member(machine) || machine->store->published.ordinal == 0) {
        next_step(restores, make_backup, TRY_AGAIN_MS);
        return;
    }
    backup_take(machine, &restores->backup);
    next_step(restores, RESTORE[world->options.scenario], world_between(world, 1, KEPT_MS));
}

struct restores *restores_new(struct world *world)
{
    struct restores *restores = memory_new(1, sizeof *restores);
    restores->world = world;
    restores->next.happen = on_next;
    return restores;
}

void restores_free(struct restores *restores)
{
    schedule_clear(&restores->world->schedule, &restores->next);
    backup_deinit(&restores->backup);
    free(restores);
}

void restores_start(struct restores *restores)
{
    enum scenario_kind scenario = restores->world->options.scenario;
    if (scenario == SCENARIO_REPLACE || scenario == SCENARIO_ANEW || scenario == SCENARIO_TRIAL) {
        next_step(restores, make_backup, world_between(restores->world, 1, BEGINS_MS));
    }
}

void restores_end(struct restores *restores)
{
    schedule_clear(&restores->world->schedule, &restores->next);
}
