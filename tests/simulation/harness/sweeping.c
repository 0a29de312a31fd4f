// The steps of a sweep lie some milliseconds apart, so that reads, commits and crashes come between
// them.
#include "tests/simulation/harness/sweeping.h"

#include "server/cluster/cluster_state.h"
#include "storage/commit/commit.h"
#include "storage/indexer/indexer_state.h"
#include "storage/removal/sweep_state.h"
#include "tests/simulation/checks/branch.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/harness/machine.h"

#define YEAR_MS ((uint64_t)365 * 24 * 3600 * 1000)

enum { STEP_NS_MAX = 3000000, IDLE_MS = 500, CENSUS_MS = 1000 };

static void step_soon(struct machine *machine)
{
    struct world *world = machine->world;
    schedule_hasten(&world->schedule, &machine->sweeping.step,
                    world_after(world, world_between(world, 1000, STEP_NS_MAX)));
}

static void check_no_damage(const struct machine *machine)
{
    const struct damage *damage = &machine->store->damage;
    if (damage->found > 0 && !machine->world->options.damage) {
        world_violation(machine->world, "damage", "m%u finds damage on a sound disk: %s",
                        machine->index, damage->last.text);
    }
}

static void on_step(struct happening *happening)
{
    struct machine *machine = container_of(happening, struct machine, sweeping.step);
    struct sweeping *sweeping = &machine->sweeping;
    struct world *world = machine->world;
    struct instant now = world->schedule.now;
    if (!machine->is_up) {
        return;
    }
    schedule_set(&world->schedule, happening, world_after_ms(world, IDLE_MS));
    machine->store->sweep->is_woken = false;
    if (machine_is_frozen(machine) || !instant_reached(sweeping->rests_until, now)) {
        return;
    }
    if (instant_reached(sweeping->census_due, now)) {
        sweeping->census_due = world_after_ms(world, CENSUS_MS);
        store_step_census(machine->store);
    }
    if (store_step_sweep(machine->store, (uint64_t)(now.ns / 1000000) + sweeping->skipped_ms)) {
        world_trace(world, "sweep", machine->index, machine->store->sweep_writes,
                    atomic_load(&machine->store->gone->pending_count));
        step_soon(machine);
    }
    check_no_damage(machine);
    machine_note_work(machine);
}

// The links to a node can outlast its disk, and keep the time that it has told.
static void note_node(struct sweeping *sweeping, const struct uuid *node)
{
    if (sweeping->ahead_ms > 0 && !uuid_equal(&sweeping->node, node)) {
        sweeping->former_node = sweeping->node;
    }
    sweeping->node = *node;
}

void sweeping_start(struct machine *machine)
{
    note_node(&machine->sweeping, &machine->identity.node);
    machine->sweeping.has_met_right_clock = false;
    machine->sweeping.unlinked_ns = machine->world->schedule.now.ns;
    if (!machine->world->options.forgets) {
        return;
    }
    if (atomic_load(&machine->store->gone->pending_count) > 0) {
        world_note(machine->world, RARE_START_WITH_PENDING);
    }
    machine->sweeping.is_rebuilding = false;
    machine->sweeping.step.happen = on_step;
    step_soon(machine);
}

// A clone has the same uuid as its original, and a link may lead to either.
static bool was_ever_ahead(const struct world *world, const struct uuid *node)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct sweeping *sweeping = &world->machines[i]->sweeping;
        if (sweeping->ahead_ms > 0 &&
            (uuid_equal(&sweeping->node, node) || uuid_equal(&sweeping->former_node, node))) {
            return true;
        }
    }
    return false;
}

static bool has_link_to_right_clock(const struct machine *machine)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(machine->service->cluster->replica, links);
    for (uint32_t i = 0; i < count; i++) {
        if (!was_ever_ahead(machine->world, &links[i].node)) {
            return true;
        }
    }
    return false;
}

static bool has_other_fast_clock(const struct machine *machine)
{
    const struct world *world = machine->world;
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (i != machine->index && world->machines[i]->sweeping.ahead_ms > 0) {
            return true;
        }
    }
    return false;
}

// After a restart without a member, the log's own timestamps can confirm a far jump. The records of
// sessions then expire like all other events, so the devices' checks have no meaning any more.
static void end_run_if_sessions_expire(struct machine *machine)
{
    struct world *world = machine->world;
    const uint64_t true_ms = world_true_ms(world, world->schedule.now);
    if (world->options.devices && machine->life != machine->sweeping.ahead_life &&
        machine->node->guarded_clock.wall_ms > true_ms + YEAR_MS) {
        exception_end_run(world, EXCEPTION_CLOCK_AHEAD);
    }
}

// With one fast clock, a single link since the start is enough. Two fast clocks confirm each other.
static void look_at_clock(struct machine *machine)
{
    struct sweeping *sweeping = &machine->sweeping;
    if (sweeping->has_met_right_clock && !has_other_fast_clock(machine)) {
        return;
    }
    if (has_link_to_right_clock(machine)) {
        sweeping->has_met_right_clock = true;
    } else if (sweeping->ahead_ms > 0) {
        sweeping->unconfirmed_ns = machine->world->schedule.now.ns;
        end_run_if_sessions_expire(machine);
    }
}

static void look_at_links(struct machine *machine)
{
    struct replica_link links[LINKS_MAX];
    if (replica_links(machine->service->cluster->replica, links) + 1 !=
        machine->world->machines_count) {
        machine->sweeping.unlinked_ns = machine->world->schedule.now.ns;
    }
}

void sweeping_look(struct machine *machine)
{
    struct sweeping *sweeping = &machine->sweeping;
    struct store *store = machine->store;
    if (machine->world->options.forgets || machine->world->options.timers) {
        look_at_clock(machine);
    }
    if (machine->world->options.timers) {
        look_at_links(machine);
    }
    if (!machine->world->options.forgets) {
        return;
    }
    if (!store->commit->queue.appends.first) {
        sweeping->queued_ns = 0;
    } else if (sweeping->queued_ns == 0) {
        sweeping->queued_ns = machine->world->schedule.now.ns;
    }
    if (store->sweep->is_woken) {
        store->sweep->is_woken = false;
        step_soon(machine);
    }
    if (sweeping->is_rebuilding && !store->indexer->rebuild.index &&
        !store->indexer->rebuild.has_failed) {
        world_note(machine->world, RARE_INDEX_SWAPPED);
    }
    if (index_emptied_count(store->index) > 0) {
        world_note(machine->world, RARE_NAME_EMPTIED);
    }
    sweeping->is_rebuilding = store->indexer->rebuild.index;
    branch_follow_rescue(machine);
    if (machine->branch && !machine->branch->is_saved && branch_is_saved(machine)) {
        check_rescue_of(machine);
        removal_book_release_branch(&machine->world->removals, machine);
    }
}

void machine_set_clock(struct machine *machine, int64_t offset_ms)
{
    struct sweeping *sweeping = &machine->sweeping;
    machine->wall_offset_ms = offset_ms;
    sweeping->set_ns = machine->world->schedule.now.ns;
    if (-offset_ms > sweeping->behind_ms) {
        sweeping->behind_ms = -offset_ms;
    }
    if (offset_ms > sweeping->ahead_ms) {
        sweeping->ahead_life = sweeping->ahead_ms == 0 ? machine->life : sweeping->ahead_life;
        sweeping->ahead_ms = offset_ms;
    }
}
