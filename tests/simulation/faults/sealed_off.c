// The victim is cut off from the others, alone or with its witnesses, until it has accepted some
// events. The history checks that no event is stored again twice. The machines converge only when
// each event after the seal is stored again, or removed.
#include "tests/simulation/faults/sealed_off.h"

#include <stdlib.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/clients/group_operator.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/backup.h"
#include "tests/simulation/faults/scenario.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { POLL_MS = 50, BEGINS_MS = 4000, PARTED_MS_MAX = 3000, APART_MS_MAX = 10000 };

struct sealed_off {
    struct world *world;
    struct happening next;
    void (*step)(struct sealed_off *sealed);
    struct machine *victim;
    struct machine *retirer; // is on the other side
    uint64_t side;           // a bit for the victim, and for each witness
    uint16_t actor;
    uint64_t kept; // the witnesses or the backup have the strand up to this counter
    struct instant apart_until;
    bool do_restart;
};

static void next_step(struct sealed_off *sealed, void (*step)(struct sealed_off *), int64_t ms)
{
    sealed->step = step;
    schedule_set(&sealed->world->schedule, &sealed->next, world_after_ms(sealed->world, ms));
}

static void on_next(struct happening *happening)
{
    struct sealed_off *sealed = container_of(happening, struct sealed_off, next);
    sealed->step(sealed);
}

static bool is_forced(const struct sealed_off *sealed)
{
    return sealed->world->options.scenario == SCENARIO_FORCED;
}

static void start_within(struct machine *machine, int64_t ms)
{
    struct world *world = machine->world;
    schedule_hasten(&world->schedule, &machine->start,
                    world_after_ms(world, world_between(world, 1, ms)));
}

// --- After the seal ------------------------------------------------------------------------------

static void count_leftovers(const struct sealed_off *sealed)
{
    struct world *world = sealed->world;
    const struct history_strand *strand = history_strand(&world->history, sealed->actor);
    for (uint32_t i = history_event_above(strand, strand->seal);
         i < strand->events_count && strand->events[i].counter <= sealed->kept; i++) {
        const struct history_event *event = &strand->events[i];
        if (event->name != NAME_SYSTEM && event->now.actor != 0) {
            world_note(world, is_forced(sealed) ? RARE_FORCED_LEFTOVERS : RARE_BACKUP_AHEAD);
        } else if (event->name != NAME_SYSTEM && event->removed_ns > 0) {
            world_note(world, RARE_LEFTOVER_REMOVED);
        }
    }
}

// The alarm stored_again asks for a restart, which some operators put off for good.
static void await_reissue(struct sealed_off *sealed)
{
    struct world *world = sealed->world;
    uint64_t seal = history_strand(&world->history, sealed->actor)->seal;
    bool is_done = true;
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        if (!machine->is_up) {
            is_done = false;
            continue;
        }
        if (version_vector_get(&machine->store->published.vector, sealed->actor) <= seal) {
            continue;
        }
        const struct replica *replica = machine->service->cluster->replica;
        bool is_stored = strand_limit_of(replica, sealed->actor, LIMIT_GIVEN_UP);
        is_done &= is_stored && !sealed->do_restart;
        if (is_stored && sealed->do_restart && !happening_is_set(&machine->crash)) {
            machine_crash(machine, true);
            start_within(machine, 200);
        }
    }
    if (!is_done) {
        next_step(sealed, await_reissue, world_between(world, POLL_MS, 1000));
        return;
    }
    count_leftovers(sealed);
    world->is_recovering = false;
}

static void meet(struct sealed_off *sealed)
{
    struct world *world = sealed->world;
    world_trace(world, "paths are sound", 0, 0, 0);
    scenario_mend_paths(world);
    if (!sealed->victim->is_up) {
        start_within(sealed->victim, 1000);
    }
    sealed->do_restart = world_chance(world, 70);
    next_step(sealed, await_reissue, POLL_MS);
}

static void stay_apart(struct sealed_off *sealed)
{
    struct world *world = sealed->world;
    bool is_over = world->is_calm || instant_reached(sealed->apart_until, world->schedule.now);
    next_step(sealed, is_over ? meet : stay_apart, POLL_MS);
}

// Two witnesses learn of the seal while they cannot reach each other.
static void meet_apart(struct sealed_off *sealed)
{
    struct world *world = sealed->world;
    unsigned first = (sealed->victim->index + 1) % world->machines_count;
    unsigned second = (first + 1) % world->machines_count;
    if (world->is_calm || !(sealed->side >> second & 1) || world_chance(world, 40)) {
        meet(sealed);
        return;
    }
    world_trace(world, "paths are sound", 0, 0, 0);
    scenario_mend_paths(world);
    network_path(&world->network, first, second)->is_blocked = true;
    network_path(&world->network, second, first)->is_blocked = true;
    network_paths_changed(&world->network);
    sealed->apart_until = world_after_ms(world, world_between(world, 1000, APART_MS_MAX));
    next_step(sealed, stay_apart, POLL_MS);
}

static void await_seal(struct sealed_off *sealed)
{
    if (admin_is_idle(sealed->world->admin)) {
        next_step(sealed, meet_apart, world_between(sealed->world, 0, 1500));
    } else {
        next_step(sealed, await_seal, POLL_MS);
    }
}

// --- Before the seal -----------------------------------------------------------------------------

static bool has_own_events(const struct sealed_off *sealed)
{
    const struct history_strand *strand = history_strand(&sealed->world->history, sealed->actor);
    const struct machine *retirer = sealed->retirer;
    uint32_t shared = sealed->actor < retirer->held_capacity ? retirer->held[sealed->actor] : 0;
    for (uint32_t i = shared < strand->chunks_count ? strand->chunks[shared].event_first
                                                    : strand->events_count;
         i < strand->events_count; i++) {
        if (strand->events[i].name != NAME_SYSTEM) {
            return true;
        }
    }
    return false;
}

static void lose_disk(struct sealed_off *sealed)
{
    struct world *world = sealed->world;
    struct machine *victim = sealed->victim;
    struct backup backup = {0};
    if (world->is_calm) {
        return;
    }
    if (!victim->is_up || !has_own_events(sealed)) {
        next_step(sealed, lose_disk, POLL_MS);
        return;
    }
    if (!is_forced(sealed)) {
        backup_take(victim, &backup);
    }
    machine_crash(victim, false);
    schedule_clear(&world->schedule, &victim->start);
    world_trace(world, "wiped", victim->index, sealed->actor, 0);
    machine_wipe(victim);
    if (is_forced(sealed)) {
        admin_order_forced(world->admin, sealed->actor, sealed->retirer->index);
    } else {
        admin_order(world->admin, CLUSTER_RETIRE, sealed->actor, UINT32_MAX);
        backup_restore(&backup, victim, true);
    }
    backup_deinit(&backup);
    const struct history_strand *strand = history_strand(&world->history, sealed->actor);
    sealed->kept = strand->chunks[strand->chunks_count - 1].last;
    world->is_recovering = true;
    next_step(sealed, await_seal, POLL_MS);
}

static void part(struct sealed_off *sealed)
{
    struct world *world = sealed->world;
    unsigned count = world->machines_count;
    if (world->is_calm) {
        return;
    }
    if (!scenario_are_all_well(world)) {
        next_step(sealed, part, POLL_MS);
        return;
    }
    unsigned victim = (unsigned)world_between(world, 1, count);
    unsigned witnesses =
        is_forced(sealed) ? (unsigned)world_between(world, 1, count > 3 ? 3 : 2) : 0;
    sealed->victim = world->machines[victim];
    sealed->retirer = world->machines[(victim + witnesses + 1) % count];
    sealed->actor = sealed->victim->identity.actor;
    for (unsigned i = 0; i <= witnesses; i++) {
        sealed->side |= (uint64_t)1 << (victim + i) % count;
    }
    world_trace(world, "partition", sealed->side, false, 0);
    for (unsigned a = 0; a < count; a++) {
        for (unsigned b = 0; b < count; b++) {
            network_path(&world->network, a, b)->is_blocked =
                (sealed->side >> a & 1) != (sealed->side >> b & 1);
        }
    }
    network_paths_changed(&world->network);
    for (unsigned i = 0; i < world->ledgers_count; i++) { // the seal takes these changes back
        group_operator_change_at(world->ledgers[i], victim);
    }
    next_step(sealed, lose_disk, world_between(world, 500, PARTED_MS_MAX));
}

// --- Life ----------------------------------------------------------------------------------------

struct sealed_off *sealed_off_new(struct world *world)
{
    struct sealed_off *sealed = memory_new(1, sizeof *sealed);
    sealed->world = world;
    sealed->next.happen = on_next;
    return sealed;
}

void sealed_off_free(struct sealed_off *sealed)
{
    schedule_clear(&sealed->world->schedule, &sealed->next);
    free(sealed);
}

void sealed_off_start(struct sealed_off *sealed)
{
    enum scenario_kind scenario = sealed->world->options.scenario;
    if (scenario == SCENARIO_FORCED || scenario == SCENARIO_AHEAD) {
        next_step(sealed, part, world_between(sealed->world, 1, BEGINS_MS));
    }
}
