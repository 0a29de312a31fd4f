// One fault after the other, several at once; each is taken back after its time, or at the end.
#include "tests/simulation/faults/faults.h"

#include <stdlib.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "server/session/node.h"
#include "storage/commit/commit.h"
#include "storage/keys.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/clients/consumer.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/hostile.h"
#include "tests/simulation/faults/scenario.h"
#include "tests/simulation/faults/upkeep.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { NS_PER_MS = 1000000, BACKUP_MS = 1500, SLOW_COMMIT_NS = 60 * NS_PER_MS };

struct faults {
    struct world *world;
    struct happening next;
    struct happening mend_paths;
    struct snapshot *snapshot; // of one machine, to be put back later
    unsigned snapshot_machine;
    bool is_snapshot_lone;     // it knows of no other member
    struct instant restore_at; // not before
    bool was_restored;
    bool was_cloned;
    unsigned clone; // while there is one; UINT32_MAX: none
    struct happening end_clone;
    bool was_poisoned;
    unsigned poisoned; // while there is one; UINT32_MAX: none
    struct happening end_poison;
    struct hostile *hostile;
};

static struct machine *any_machine(struct world *world)
{
    return world->machines[random_below(&world->random, world->machines_count)];
}

static void on_mend_paths(struct happening *happening)
{
    struct faults *faults = container_of(happening, struct faults, mend_paths);
    world_trace(faults->world, "paths are sound", 0, 0, 0);
    scenario_mend_paths(faults->world);
}

static void mend_paths_later(struct faults *faults, int64_t ms_max)
{
    struct world *world = faults->world;
    schedule_set(&world->schedule, &faults->mend_paths,
                 world_after_ms(world, world_between(world, 50, ms_max)));
}

static void block_across(struct world *world, uint64_t side, bool is_one_way)
{
    world_trace(world, "partition", side & 0xffff, is_one_way, 0);
    for (unsigned a = 0; a < world->machines_count; a++) {
        for (unsigned b = 0; b < world->machines_count; b++) {
            bool is_across = ((side >> a) & 1) > ((side >> b) & 1);
            if (is_across && a != b) {
                network_path(&world->network, a, b)->is_blocked = true;
                network_path(&world->network, b, a)->is_blocked |= !is_one_way;
            }
        }
    }
    network_paths_changed(&world->network);
}

// Either two sides, or one machine alone, or single directions.
static void fault_partition(struct faults *faults)
{
    struct world *world = faults->world;
    uint64_t side = random_u64(&world->random);
    bool is_one_way = world_chance(world, 30);
    if (world_chance(world, 40)) {
        side = (uint64_t)1 << random_below(&world->random, world->machines_count);
    }
    block_across(world, side, is_one_way);
    mend_paths_later(faults, world_chance(world, 30) ? 8000 : 2500);
}

// Two newcomers ask for an actor at the same time, on the two sides of a partition.
static bool fault_rival_joins(struct faults *faults)
{
    const uint64_t EVERY_SECOND = 0x5555;
    struct world *world = faults->world;
    unsigned founders = world->machines_count - world->options.latecomers;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        bool is_ready = i < founders
                            ? machine->is_up && atomic_load(&machine->node->view.may_produce)
                            : machine->life == 0 && !happening_is_set(&machine->start);
        if (!is_ready) {
            return false;
        }
    }
    block_across(world, EVERY_SECOND, false);
    for (unsigned i = founders; i < world->machines_count; i++) {
        schedule_set(&world->schedule, &world->machines[i]->start, world->schedule.now);
    }
    mend_paths_later(faults, 8000);
    return true;
}

void faults_slow_commits(struct faults *faults)
{
    struct world *world = faults->world;
    world_trace(world, "slow commits", 0, 0, 0);
    for (unsigned i = 0; i < world->machines_count; i++) {
        world->machines[i]->commit_ns = SLOW_COMMIT_NS;
    }
}

static void fault_slow_path(struct faults *faults)
{
    struct world *world = faults->world;
    unsigned a = (unsigned)random_below(&world->random, world->machines_count);
    unsigned b = (unsigned)random_below(&world->random, world->machines_count);
    struct path *path = network_path(&world->network, a, b);
    if (a != b) {
        path->latency_ns = world_between(world, 1, 400) * NS_PER_MS;
        path->jitter_ns = path->latency_ns / 2;
        path->ns_per_kib = world_chance(world, 50) ? world_between(world, 10000, 10000000) : 0;
        world_trace(world, "slow path", a, b, (uint64_t)path->latency_ns);
        if (!happening_is_set(&faults->mend_paths)) {
            mend_paths_later(faults, 4000);
        }
    }
}

static void fault_cut(struct faults *faults)
{
    struct world *world = faults->world;
    struct connection *connection = network_any(&world->network, world_chance(world, 70));
    if (connection) {
        world_trace(world, "cut", 0, 0, 0);
        network_cut(connection);
    }
}

static int64_t down_ns(struct world *world)
{
    return world_between(world, 1, world_chance(world, 50) ? 100 : 3000) * NS_PER_MS;
}

static void fault_crash(struct faults *faults)
{
    struct world *world = faults->world;
    struct machine *machine = any_machine(world);
    if (machine->is_up && !happening_is_set(&machine->crash)) {
        machine->dies_at_save = world_chance(world, 10);
        any_machine(world)->dies_after_answer = world_chance(world, 30);
        struct instant at = world_after(world, world_between(world, 0, 50 * NS_PER_MS));
        machine_plan_crash(machine, at, down_ns(world));
    }
}

// The next write or sync fails, which ends the process; what it was to write may be there. Or a
// read fails, once.
static void fault_disk(struct faults *faults)
{
    struct world *world = faults->world;
    struct machine *machine = any_machine(world);
    enum disk_fault fault = (enum disk_fault)random_below(&world->random, 3);
    if (machine->is_up) {
        world_trace(world, "disk fault", machine->index, fault, 0);
        uint64_t times = 1 + random_below(&world->random, 3);
        bool is_sticky = world_chance(world, 50);
        disk_medium_fail(machine->log_medium, fault, times, is_sticky);
        machine->has_failed_read |= fault == DISK_FAULT_READ;
        machine->crashes_again = fault != DISK_FAULT_READ && world_chance(world, 40);
    }
}

void faults_wipe(struct machine *machine)
{
    struct world *world = machine->world;
    uint16_t actor = machine->identity.actor;
    struct uuid node = machine->identity.node;
    machine_crash(machine, true);
    world_trace(world, "wiped", machine->index, actor, 0);
    machine_wipe(machine);
    schedule_set(&world->schedule, &machine->start, world_after(world, down_ns(world)));
    if (actor != 0) {
        admin_retire_lost_node(world->admin, actor, node);
        admin_repeat_lost_retirements(world->admin);
    }
}

static void fault_wipe(struct faults *faults)
{
    struct machine *machine = any_machine(faults->world);
    // of two that are lost at once each is asked when the other is retired: that takes --force
    bool is_only = admin_is_idle(faults->world->admin);
    if (is_only && machine->is_up && machine->index != 0 && machine->disk_life == 0 &&
        !check_is_only_member(faults->world, machine)) {
        faults_wipe(machine);
    }
}

// Whether every member can be asked by every other, and nobody is about to go.
static bool is_sound(const struct faults *faults)
{
    const struct world *world = faults->world;
    bool is_sound = !happening_is_set(&faults->mend_paths) && admin_is_idle(world->admin);
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        is_sound &= machine->is_up && !happening_is_set(&machine->crash) &&
                    !machine_is_frozen(machine) && machine->identity.actor != 0 &&
                    machine->disk_life == 0;
    }
    return is_sound;
}

static void start_soon(struct world *world, struct machine *machine)
{
    schedule_set(&world->schedule, &machine->start,
                 world_after_ms(world, world_between(world, 1, 200)));
}

// What came since the backup is gone, and whoever has got it goes on. The node knows nothing of it,
// and must not give these ids out again. Time passes: ids may be leased ahead of it by each start.
static void restore_alone(struct machine *machine)
{
    enum { LEASE_MS = COUNTER_LEASE_STEP / COUNTERS_PER_MS_MAX + 1 };
    struct world *world = machine->world;
    for (unsigned i = 0; i < world->consumers_count; i++) {
        consumer_leave(world->consumers[i], machine->index); // nothing is on its way any more
    }
    for (uint32_t actor = 1; actor < world->history.strands_count; actor++) { // series, too
        uint32_t held = actor < machine->held_capacity ? machine->held[actor] : 0;
        history_lose_rest(&world->history, (uint16_t)actor, held);
    }
    schedule_set(&world->schedule, &machine->start,
                 world_after_ms(world, (int64_t)(machine->life + 1) * LEASE_MS));
}

// It starts with nobody to ask, and waits for longer than it would for members that are silent.
static void leave_alone(struct faults *faults, const struct machine *machine)
{
    enum { ALONE_MS = 8000 };
    struct world *world = faults->world;
    world_trace(world, "partition", (uint64_t)1 << machine->index, false, 0);
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (i != machine->index) {
            network_path(&world->network, i, machine->index)->is_blocked = true;
            network_path(&world->network, machine->index, i)->is_blocked = true;
        }
    }
    network_paths_changed(&world->network);
    schedule_set(&world->schedule, &faults->mend_paths, world_after_ms(world, ALONE_MS));
}

// Whether another member knows of a start of this machine that the backup lacks.
static bool was_seen_since(const struct machine *machine, const struct snapshot *backup)
{
    const struct world *world = machine->world;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct replica *other = world->machines[i]->service->cluster->replica;
        if (i != machine->index &&
            starting_run_of(other, &machine->identity.node).number > backup->identity.run) {
            return true;
        }
    }
    return false;
}

// A backup is made, and put back later, when everybody is there to see it: what was issued
// meanwhile is known to the others, and the node may not issue any more under its old name.
static bool fault_old_disk(struct faults *faults)
{
    struct world *world = faults->world;
    if (faults->was_restored || !is_sound(faults)) {
        return false;
    }
    if (faults->snapshot && !instant_reached(faults->restore_at, world->schedule.now)) {
        return false; // a node that nobody has seen since is what it was, and nothing is to be
                      // rescued
    }
    if (!faults->snapshot) {
        struct machine *machine = any_machine(world);
        faults->is_snapshot_lone = check_is_only_member(world, machine);
        machine_crash(machine, true);
        faults->snapshot = machine_snapshot(machine);
        faults->snapshot_machine = machine->index;
        faults->restore_at = world_after_ms(world, BACKUP_MS);
        start_soon(world, machine);
        world_trace(world, "backup", machine->index, 0, 0);
        return false;
    }
    struct machine *machine = world->machines[faults->snapshot_machine];
    uint16_t actor = machine->identity.actor;
    bool is_alone = world->machines_count == 1;
    bool is_lone = !is_alone && check_is_only_member(world, machine);
    if (!is_alone && !is_lone && !was_seen_since(machine, faults->snapshot)) {
        return false;
    }
    world->lone = is_lone ? machine : NULL;
    machine_crash(machine, true);
    machine_restore(machine, faults->snapshot);
    machine->may_have_lost = true;
    machine->is_restored = true;
    machine->branch_actor = actor; // until it is rescued
    faults->snapshot = NULL;
    faults->was_restored = true;
    world_trace(world, "restored", machine->index, 0, 0);
    if (is_alone) {
        restore_alone(machine);
        return true;
    }
    start_soon(world, machine);
    // One that knows of nobody goes on by itself after start_wait.
    if (!world->lone && world_chance(world, 60) && !faults->is_snapshot_lone) {
        leave_alone(faults, machine);
    }
    if (machine->identity.actor == actor) {
        admin_order(world->admin, CLUSTER_RESCUE, 0, machine->index);
    } else { // it was another then, and becomes a third by itself
        admin_order(world->admin, CLUSTER_RETIRE, actor, UINT32_MAX);
    }
    return true;
}

// A machine starts with a copy of another's disks, which runs as well; after a while the operator
// notices, and the copy is wiped.
static bool fault_clone(struct faults *faults)
{
    struct world *world = faults->world;
    struct machine *from = any_machine(world);
    struct machine *to = any_machine(world);
    if (faults->was_cloned || faults->was_restored || from == to || !is_sound(faults) ||
        check_is_only_member(world, to)) {
        return false;
    }
    uint16_t lost = to->identity.actor;
    machine_crash(from, true);
    machine_crash(to, true);
    machine_restore(to, machine_snapshot(from));
    removal_book_note_clone(&world->removals, from->index, to->index);
    to->may_have_lost = true;
    to->is_restored = true;
    faults->was_cloned = true;
    faults->clone = to->index;
    start_soon(world, from);
    schedule_set(&world->schedule, &to->start, world_after_ms(world, 1000));
    schedule_set(&world->schedule, &faults->end_clone, world_after_ms(world, 6000));
    world_trace(world, "cloned", from->index, to->index, 0);
    admin_order(world->admin, CLUSTER_RETIRE, lost, UINT32_MAX);
    return true;
}

// A clock goes wild, as if a bit of it had flipped: what is issued from then on comes from nowhere,
// and nobody may take it. Later the operator replaces the machine.
// The counters of a leader also enter its series, and those of a coordinator travel in its jobs.
static struct machine *choose_poisoned(struct world *world)
{
    const struct term_event *term = series_book_newest(&world->series);
    struct machine *any = any_machine(world);
    uint16_t actor = term ? term->leader : 0;
    if (world->ledgers_count > 0 && world_chance(world, 50)) {
        actor = ledger_route(world->ledgers[0], any->index).actor;
    }
    for (unsigned i = 1; actor != 0 && i < world->machines_count; i++) {
        if (world->machines[i]->identity.actor == actor) {
            return world->machines[i];
        }
    }
    return any;
}

static bool fault_poison(struct faults *faults)
{
    struct world *world = faults->world;
    struct machine *machine = choose_poisoned(world);
    bool is_only = check_is_only_member(world, machine); // its machine will be replaced
    if (faults->was_poisoned || faults->was_cloned || faults->was_restored || machine->index == 0 ||
        is_only || !is_sound(faults)) {
        return false;
    }
    world_trace(world, "poisoned", machine->index, machine->identity.actor, 0);
    faults->was_poisoned = true;
    faults->poisoned = machine->index;
    machine->is_poisoned = true;
    // To a node that starts with its clock ten years ahead, the log seems that much older.
    bool has_wrong_clocks = world->options.wrong_clock || world->options.clock_jumps;
    uint64_t jump = (uint64_t)1 << (has_wrong_clocks ? 54 : 50);
    machine->store->commit->clock += world->age_ms * COUNTERS_PER_MS_MAX + jump;
    schedule_set(&world->schedule, &faults->end_poison, world_after_ms(world, 4000));
    return true;
}

static void end_poison(struct faults *faults)
{
    if (faults->poisoned != UINT32_MAX) {
        struct machine *machine = faults->world->machines[faults->poisoned];
        faults->poisoned = UINT32_MAX;
        machine->is_poisoned = false;
        faults_wipe(machine);
    }
}

static void on_end_poison(struct happening *happening)
{
    end_poison(container_of(happening, struct faults, end_poison));
}

void faults_damage_chunk(struct machine *machine, struct event_id first)
{
    struct world *world = machine->world;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(first, key);
    machine->is_rotten = true;
    if (world->options.vanishing && world_chance(world, 40)) {
        world_trace(world, "vanished", machine->index, first.actor, first.counter);
        world_note(world, RARE_CHUNK_VANISHED);
        disk_medium_remove(machine->log_medium, LOG_CHUNKS, bytes_of(key, sizeof key));
        return;
    }
    world_trace(world, "damage", machine->index, first.actor, first.counter);
    disk_medium_flip(machine->log_medium, LOG_CHUNKS, bytes_of(key, sizeof key),
                     (size_t)random_below(&world->random, 640));
}

// Whether the start after a crash checks the strand down to this chunk.
static bool is_walked(const struct machine *machine, uint16_t actor, uint32_t chunk)
{
    const struct history_strand *strand = history_strand(&machine->world->history, actor);
    uint64_t bytes = (uint64_t)(strand->chunks_count - chunk) * CHUNK_HEADER_LENGTH;
    for (uint32_t i = strand->chunks[chunk].event_first; i < strand->events_count; i++) {
        bytes += strand->events[i].length;
    }
    return bytes < machine->world->options.walk_bytes / 2;
}

// Returns how many chunks of the strand another member has. A seal asks no newcomer.
static uint32_t count_shared_chunks(const struct machine *machine, uint16_t actor)
{
    const struct world *world = machine->world;
    uint32_t shared = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *other = world->machines[i];
        if (other != machine && other->identity.actor != 0 && actor < other->held_capacity &&
            other->held[actor] > shared) {
            shared = other->held[actor];
        }
    }
    return shared;
}

// The loss of these chunks needs `weir cluster lost`, which only SCENARIO_LOST runs.
static bool has_only_sealed_copy(const struct machine *machine, uint16_t actor)
{
    const struct history_strand *strand = history_strand(&machine->world->history, actor);
    uint32_t shared = count_shared_chunks(machine, actor);
    return strand->is_retired && shared < machine->held[actor] &&
           strand->chunks[shared].last <= strand->seal;
}

static void tear_only_copies(const struct machine *machine, uint16_t series)
{
    for (uint32_t chunk = count_shared_chunks(machine, series); chunk < machine->held[series];
         chunk++) {
        series_book_tear_chunk(&machine->world->series, machine->identity.actor, series, chunk);
    }
    for (unsigned i = 0; i < machine->world->machines_count; i++) {
        struct machine *other = machine->world->machines[i];
        other->was_new_at_tear |= other->identity.actor == 0;
    }
}

// The machine crashes, and a synced write of a peer's chunk is missing from its write-ahead log.
// The start cuts that strand off there, and relies on its clock. Returns whether this happened.
static bool tear_log(struct machine *machine, struct event_id first, uint32_t chunk)
{
    struct world *world = machine->world;
    const struct options *options = &world->options;
    struct chunk_place place;
    if (!options->vanishing || !options_have_crashes(options) || options->wrong_clock ||
        options->scenario != SCENARIO_NONE || first.actor == machine->identity.actor ||
        !is_walked(machine, first.actor, chunk) || !world_chance(world, 30) ||
        has_only_sealed_copy(machine, first.actor) ||
        strand_place_of(machine->store, first.actor, first.counter, &place) != 0) {
        return false;
    }
    uint8_t key[EVENT_ID_KEY_LENGTH];
    uint8_t arrival[ARRIVAL_KEY_LENGTH];
    event_id_encode_key(first, key);
    store_be64(arrival, place.record.ordinal);
    machine_crash(machine, true);
    world_trace(world, "vanished", machine->index, first.actor, first.counter);
    machine->is_rotten = true;
    disk_medium_remove(machine->log_medium, LOG_CHUNKS, bytes_of(key, sizeof key));
    disk_medium_remove(machine->log_medium, LOG_ARRIVALS, bytes_of(arrival, sizeof arrival));
    if (history_strand(&world->history, first.actor)->is_series) {
        tear_only_copies(machine, first.actor);
    }
    start_soon(world, machine);
    return true;
}

// A bit of a chunk flips, of which another machine has a copy. Often it is the last of its strand,
// which nothing behind it vouches for.
static void fault_damage(struct faults *faults)
{
    struct world *world = faults->world;
    unsigned index = world->machines_count - 1; // always the same one: no chunk rots everywhere
    struct machine *machine = world->machines[index];
    struct machine *other = world->machines[random_below(&world->random, index)];
    if (!upkeep_is_idle(world->upkeep)) {
        other = world->machines[0]; // it never leaves; a member that does takes its copy along
    }
    uint16_t actor = any_machine(world)->identity.actor;
    const struct term_event *term = series_book_newest(&world->series);
    if (term && (world->options.scenario == SCENARIO_VOTING || world_chance(world, 30))) {
        actor = term->id.actor;
    }
    if (!machine->is_up || actor == 0 || actor >= machine->held_capacity ||
        actor >= other->held_capacity) {
        return;
    }
    uint32_t held =
        machine->held[actor] < other->held[actor] ? machine->held[actor] : other->held[actor];
    if (held > 0) {
        const struct history_strand *strand = history_strand(&world->history, actor);
        uint32_t chunk =
            world_chance(world, 30) ? held - 1 : (uint32_t)random_below(&world->random, held);
        struct event_id id = {.counter = strand->chunks[chunk].first, .actor = actor};
        struct event_id first = check_find_chunk(machine, id);
        if (strand->is_series) {
            world_note(world, RARE_SERIES_DAMAGED);
        }
        if (!tear_log(machine, first, chunk)) {
            faults_damage_chunk(machine, first);
        }
    }
}

static void end_clone(struct faults *faults)
{
    if (faults->clone != UINT32_MAX) {
        struct machine *machine = faults->world->machines[faults->clone];
        faults->clone = UINT32_MAX;
        world_trace(faults->world, "clone ends", machine->index, 0, 0);
        machine_crash(machine, true);
        machine_wipe(machine);
        start_soon(faults->world, machine);
    }
}

static void on_end_clone(struct happening *happening)
{
    end_clone(container_of(happening, struct faults, end_clone));
}

static void fault_small(struct faults *faults, unsigned kind)
{
    struct world *world = faults->world;
    struct machine *machine = any_machine(world);
    if (kind == 0 && world->options.freezes && machine->is_up) {
        int64_t ms = world_between(world, 5, world_chance(world, 30) ? 6000 : 800);
        world_trace(world, "freeze", machine->index, (uint64_t)ms, 0);
        machine_freeze(machine, ms * NS_PER_MS);
    } else if (kind == 1 && world->options.slow_syncs) {
        machine_slow_syncs(machine, world_chance(world, 40) ? world_between(world, 1000, 6000) : 1);
    } else if (kind == 1 && world->options.slow_disks) {
        machine->commit_ns = world_chance(world, 50) ? QUICK_COMMIT_NS : SLOW_COMMIT_NS;
    } else if (kind == 2 && world->options.clock_jumps) {
        int64_t ms = world_between(world, -86400000, 86400000);
        // A leader that is less than a minute behind still stamps its slots by its own clock.
        bool is_small = world->options.timers && world->options.seed % 2 == 0 && ms < 0;
        machine_set_clock(machine, is_small ? ms / 1440 : ms);
    }
}

static void on_next(struct happening *happening)
{
    struct faults *faults = container_of(happening, struct faults, next);
    struct world *world = faults->world;
    const struct options *options = &world->options;
    uint64_t kind = random_below(&world->random, 100);
    int64_t pause_ms = world_between(world, 10, 700);
    if (options->latecomers > 0 && options->scenario == SCENARIO_NONE &&
        fault_rival_joins(faults)) {
        pause_ms = 2000;
    } else if ((options->old_disks && kind >= 60 && kind < 84 && fault_old_disk(faults)) ||
               (options->cloned_disks && kind >= 84 && kind < 90 && fault_clone(faults))) {
        pause_ms = 7000; // nothing else meanwhile
    } else if (options->poison && kind >= 90 && kind < 94 && fault_poison(faults)) {
        pause_ms = 5000;
    } else if (options->damage && options->scenario != SCENARIO_LOST && kind >= 86) {
        fault_damage(faults);
    } else if (options->hostile && kind >= 94) {
        hostile_connect(faults->hostile);
    } else if (kind < 20 && options->crashes) {
        fault_crash(faults);
    } else if (kind >= 20 && kind < 35 && options->partitions) {
        fault_partition(faults);
    } else if (kind >= 35 && kind < 55 && options->cuts) {
        fault_cut(faults);
    } else if (kind >= 55 && kind < 65 && options->slow_paths) {
        fault_slow_path(faults);
    } else if (kind >= 65 && kind < 75 && options->disk_faults) {
        fault_disk(faults);
    } else if (kind >= 75 && kind < 78 && options->wiped_disks) {
        fault_wipe(faults);
    } else {
        fault_small(faults, (unsigned)(kind % 3));
    }
    schedule_set(&world->schedule, happening, world_after_ms(world, pause_ms));
}

struct faults *faults_new(struct world *world)
{
    struct faults *faults = memory_new(1, sizeof *faults);
    faults->world = world;
    faults->next.happen = on_next;
    faults->mend_paths.happen = on_mend_paths;
    faults->end_clone.happen = on_end_clone;
    faults->clone = UINT32_MAX;
    faults->end_poison.happen = on_end_poison;
    faults->poisoned = UINT32_MAX;
    faults->hostile = hostile_new(world);
    return faults;
}

void faults_free(struct faults *faults)
{
    schedule_clear(&faults->world->schedule, &faults->next);
    schedule_clear(&faults->world->schedule, &faults->mend_paths);
    schedule_clear(&faults->world->schedule, &faults->end_clone);
    schedule_clear(&faults->world->schedule, &faults->end_poison);
    snapshot_free(faults->snapshot);
    hostile_free(faults->hostile);
    free(faults);
}

void faults_start(struct faults *faults)
{
    schedule_set(&faults->world->schedule, &faults->next, faults->world->schedule.now);
}

void faults_end(struct faults *faults)
{
    struct world *world = faults->world;
    schedule_clear(&world->schedule, &faults->next);
    schedule_clear(&world->schedule, &faults->mend_paths);
    schedule_clear(&world->schedule, &faults->end_clone);
    schedule_clear(&world->schedule, &faults->end_poison);
    end_clone(faults);
    end_poison(faults);
    scenario_mend_paths(world);
    // Groups must come to rest also where their last checkpoints take a while.
    int64_t commit_ns =
        world->ledgers_count > 0 && world_chance(world, 50) ? SLOW_COMMIT_NS : QUICK_COMMIT_NS;
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        machine_thaw(machine);
        machine->commit_ns = commit_ns;
        machine->gets_forged = false;
        machine->dies_at_save = false;
        machine->dies_after_answer = false;
        disk_medium_fail(machine->log_medium, DISK_FAULT_WRITE, 0, false);
        disk_medium_fail(machine->log_medium, DISK_FAULT_SYNC, 0, false);
        disk_medium_fail(machine->log_medium, DISK_FAULT_READ, 0, false);
        machine->crashes_again = false;
        if (happening_is_set(&machine->crash)) {
            machine_crash(machine, true);
        }
        if (!machine->is_up) {
            schedule_set(&world->schedule, &machine->start, world->schedule.now);
        }
    }
}
