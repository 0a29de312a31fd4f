// The first numbered client only probes meanwhile. The other clients go on at a slower pace, so
// that minutes cost little.
#include "tests/simulation/faults/long_faults.h"

#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/voting_watch.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/ambush_state.h"
#include "tests/simulation/faults/scenario.h"
#include "tests/simulation/harness/world_run.h"

enum {
    SLOWER_PACE = 12,
    CUT_PACE_MS = 12000, // a longer cut has no more work than one of this length
    SLOW_CLOCK_MS = 300000,
    SLOW_SERVICE_MS = 120000, // a seal, an election and a slot, at seconds for each sync
};

// The leader in most runs.
static struct machine *choose_machine(struct world *world)
{
    const struct term_event *term = series_book_newest(&world->series);
    bool wants_leader = term && world_chance(world, 60);
    for (unsigned i = 0; wants_leader && i < world->machines_count; i++) {
        if (world->machines[i]->identity.actor == term->leader) {
            return world->machines[i];
        }
    }
    return world->machines[random_below(&world->random, world->machines_count)];
}

static void restart(struct machine *machine)
{
    struct world *world = machine->world;
    machine_crash(machine, world_chance(world, 50));
    schedule_set(&world->schedule, &machine->start,
                 world_after_ms(world, world_between(world, 1, 2000)));
}

// The voters of the newest TERM whose machines have drawn another incarnation, as after a restore.
static struct voters outdated_voters(const struct world *world)
{
    const struct term_event *term = series_book_newest(&world->series);
    struct voters outdated = {0};
    for (unsigned i = 0; term && i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        const struct voter *voter = voters_find(&term->voters, machine->identity.actor);
        if (voter && machine->is_up && voter->incarnation != voting_watch_incarnation(machine)) {
            (void)voters_put(&outdated, *voter);
        }
    }
    return outdated;
}

// The set of the machines whose outdated incarnations no TERM has replaced yet.
static unsigned still_outdated(const struct world *world, const struct voters *outdated)
{
    const struct term_event *term = series_book_newest(&world->series);
    unsigned set = 0;
    for (unsigned i = 0; term && i < world->machines_count; i++) {
        const struct voter *old = voters_find(outdated, world->machines[i]->identity.actor);
        const struct voter *now = old ? voters_find(&term->voters, old->actor) : NULL;
        set |= now && now->incarnation == old->incarnation ? 1U << i : 0;
    }
    return set;
}

// If the other voters are a majority without those in the set `voteless`, every other machine must
// take numbered produces.
static void check_others_serve(const struct machine *machine, unsigned voteless, const char *when)
{
    struct world *world = machine->world;
    unsigned others = ambush_voters(world->ambush) & ~(1U << machine->index) & ~voteless;
    if ((unsigned)__builtin_popcount(others) < ambush_majority(world->ambush)) {
        return;
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (i != machine->index) {
            check_numbered_is_available_at(world->machines[i], NUMBERED_AVAILABLE_MS, when);
        }
    }
}

// --- Slow syncs --------------------------------------------------------------------------------

// The simulator's tiny cache of rows lets a leader take about three requests in a round. If rounds
// last seconds, the clients send more than that, and the queue at the leader grows without end.
static void enlarge_caches(struct world *world)
{
    world->has_large_caches = true;
    for (unsigned i = 0; i < world->machines_count; i++) {
        machine_size_leader_cache(world->machines[i]);
    }
}

static void run_slow_disk(struct world *world)
{
    enlarge_caches(world);
    struct voters outdated = outdated_voters(world);
    struct machine *machine = choose_machine(world);
    machine_slow_syncs(machine, world_between(world, 2000, 20000));
    world_pass(world, world_between(world, 1000, 8000));
    if (world_chance(world, 30)) {
        restart(machine);
    }
    check_others_serve(machine, still_outdated(world, &outdated),
                       "while another machine syncs slowly");
    world_note(world, RARE_ONE_DISK_SLOW);
}

// The members must still begin a series and elect a leader, and clients must get its answers.
static void run_slow_disks(struct world *world)
{
    enlarge_caches(world);
    int64_t ms = world_between(world, 2000, 5000);
    for (unsigned i = 0; i < world->machines_count; i++) {
        machine_slow_syncs(world->machines[i], ms);
    }
    const struct term_event *term = series_book_newest(&world->series);
    if (term && world_chance(world, 40)) {
        admin_order(world->admin, CLUSTER_RETIRE, term->id.actor, UINT32_MAX);
    }
    world_pass(world, world_between(world, 1000, 8000));
    restart(choose_machine(world));
    if (ambush_voters(world->ambush) != 0) {
        check_numbered_is_available_at(choose_machine(world), SLOW_SERVICE_MS,
                                       "while all machines sync slowly");
    }
    world_note(world, RARE_ALL_DISKS_SLOW);
}

// --- A full disk -------------------------------------------------------------------------------

static uint64_t newest_term_counter(const struct world *world)
{
    const struct term_event *term = series_book_newest(&world->series);
    return term ? term->id.counter : 0;
}

// A machine with a torn log may have forgotten its votes, so only a later TERM makes it a voter
// again. The voter with the full disk cannot store that TERM.
static void run_full_disk(struct world *world)
{
    struct voters outdated = outdated_voters(world);
    struct machine *machine = choose_machine(world);
    bool are_all_full = world_chance(world, 25);
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (are_all_full || i == machine->index) {
            machine_fill_disk(world->machines[i], 0);
        }
    }
    unsigned torn = 0;
    uint64_t torn_in_term = 0;
    for (unsigned minute = 0; minute < 2 && !world->violation.check; minute++) {
        world_pass(world, world_between(world, 60000, 70000));
        if (world_chance(world, 40)) {
            struct machine *crashed = choose_machine(world);
            restart(crashed);
            if (crashed->has_torn_log) {
                torn = torn_in_term == newest_term_counter(world) ? torn : 0;
                torn |= 1U << crashed->index;
                torn_in_term = newest_term_counter(world);
            }
            world_pass(world, 2000);
        }
        torn = torn_in_term == newest_term_counter(world) ? torn : 0;
        if (!are_all_full) {
            check_others_serve(machine, torn | still_outdated(world, &outdated),
                               "while another machine has a full disk");
        }
    }
    world_note(world, RARE_FULL_FOR_MINUTES);
}

// --- A long cut --------------------------------------------------------------------------------

// The clock is set a while before the cut, and stays slow.
static void run_cut(struct world *world)
{
    unsigned cut_off = (unsigned)random_below(&world->random, world->machines_count);
    if (world_chance(world, 60)) {
        struct machine *slow = world->machines[random_below(&world->random, world->machines_count)];
        world_trace(world, "slow clock", slow->index, 0, 0);
        machine_set_clock(slow, -SLOW_CLOCK_MS);
    }
    world_pass(world, world_between(world, 3000, 6000));
    world_trace(world, "partition", 1U << cut_off, false, 0);
    for (unsigned i = 0; i < world->machines_count; i++) {
        network_path(&world->network, i, cut_off)->is_blocked = i != cut_off;
        network_path(&world->network, cut_off, i)->is_blocked = i != cut_off;
    }
    network_paths_changed(&world->network);
    world_pass(world, world->options.cut_ms);
    scenario_mend_paths(world);
}

// --- The course --------------------------------------------------------------------------------

static void heal(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        machine->commit_ns = QUICK_COMMIT_NS;
        machine_free_disk(machine);
        if (!machine->is_up) {
            schedule_set(&world->schedule, &machine->start, world->schedule.now);
        }
    }
    world_trace(world, "healed", 0, 0, 0);
}

void long_faults_run(struct world *world)
{
    struct options *options = &world->options;
    unsigned pace = options->long_fault == LONG_FAULT_FULL_DISK ? SLOWER_PACE : 2;
    if (options->long_fault == LONG_FAULT_CUT) {
        pace = 1 + (unsigned)(options->cut_ms / CUT_PACE_MS);
    }
    options->think_ms *= pace;
    options->device_think_ms *= pace;
    options->numbered_think_ms *= pace;
    if (world->numbered_count > 0) {
        numbered_client_stop(world->numbered[0]);
    }
    if (options->long_fault == LONG_FAULT_SLOW_DISK) {
        run_slow_disk(world);
    } else if (options->long_fault == LONG_FAULT_SLOW_DISKS) {
        run_slow_disks(world);
    } else if (options->long_fault == LONG_FAULT_CUT) {
        run_cut(world);
    } else {
        run_full_disk(world);
    }
    options->think_ms /= pace;
    options->device_think_ms /= pace;
    options->numbered_think_ms /= pace;
    heal(world);
}
