// The operator follows docs/recovery.md and docs/operations.md. Sets of machines are masks.
#include "tests/simulation/faults/reverts.h"

#include "server/session/node.h"
#include "storage/keys.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/clients/timer_client.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/ambush_state.h"
#include "tests/simulation/faults/scenario.h"
#include "tests/simulation/harness/world_run.h"

enum {
    POLL_MS = 20,
    ELECTION_MS = 4000,
    ALARM_MS = 5000,
    REFUSES_MS = 3000,
    OPERATE_MS = 30000,
    // Each start and each election may lease so many ids ahead of time.
    LEASE_MS = COUNTER_LEASE_STEP / COUNTERS_PER_MS_MAX + 1,
};

static struct machine *any_of(struct world *world, unsigned set)
{
    return world->machines[__builtin_ctz(ambush_pick(world->ambush, set, 1))];
}

static void start_soon(struct machine *machine)
{
    struct world *world = machine->world;
    schedule_set(&world->schedule, &machine->start,
                 world_after_ms(world, world_between(world, 1, 300)));
}

static bool is_operated(struct world *world)
{
    return admin_is_idle(world->admin);
}

static bool are_all_members(struct world *world)
{
    return scenario_are_all_well(world);
}

static void await(struct world *world, bool (*holds)(struct world *world), const char *what)
{
    if (world_pass_until(world, holds, OPERATE_MS, POLL_MS) < 0) {
        world_violation(world, "liveness", "%s after %d ms; the last answer was: %s", what,
                        OPERATE_MS, admin_last_answer(world->admin));
    }
}

// Empties the disks of this set, and retires their actors by force. The machines stay down.
static void give_up(struct world *world, unsigned set)
{
    unsigned asked = any_of(world, ~set)->index;
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        if (set >> i & 1) {
            admin_order_forced(world->admin, machine->identity.actor, asked);
            machine_crash(machine, true);
            world_trace(world, "wiped", i, machine->identity.actor, 0);
            machine_wipe(machine);
        }
    }
}

static void add_again(struct world *world, unsigned set)
{
    await(world, is_operated, "a retirement is not done");
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (set >> i & 1) {
            start_soon(world->machines[i]);
        }
    }
    await(world, are_all_members, "a machine is not a member");
}

// --- A fork ------------------------------------------------------------------------------------

static bool has_fork_alarm(const struct machine *machine)
{
    const char *code = alarm_code(ALARM_FORKED_STRAND);
    struct bytes alarms = buffer_bytes(&machine->node->cluster_alarms);
    return alarms.length > 0 && memmem(alarms.data, alarms.length, code, strlen(code));
}

// The machines that have the later history, or else the earlier one. A machine may have neither.
static unsigned holders_of(struct world *world, bool is_later)
{
    const struct series_fork *fork = &world->series.fork;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    unsigned set = 0;
    event_id_encode_key(fork->first, key);
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        struct buffer chunk = {0};
        bool has_later = false;
        if (disk_get(machine->log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk) == 0) {
            struct hash128 hash = chunk_hash(chunk.data);
            has_later = hash128_equal(&hash, &fork->hash);
        }
        buffer_deinit(&chunk);
        uint64_t held = version_vector_get(&machine->store->published.vector, fork->first.actor);
        set |= held > fork->common && has_later == is_later ? 1U << i : 0;
    }
    return set;
}

static bool is_probed(struct world *world)
{
    return !numbered_client_probe_trouble(world->numbered[0]);
}

static void check_fork_is_known(struct world *world)
{
    unsigned holders = holders_of(world, true) | holders_of(world, false);
    for (unsigned i = 0; i < world->machines_count; i++) {
        if ((holders >> i & 1) && !has_fork_alarm(world->machines[i])) {
            world_violation(world, "fork", "m%u has no alarm, %d ms after it met the other history",
                            i, ALARM_MS);
        }
    }
    unsigned asked = any_of(world, EVERYBODY)->index;
    numbered_client_probe(world->numbered[0], asked);
    if (world_pass_until(world, is_probed, REFUSES_MS, POLL_MS) >= 0) {
        world_violation(world, "fork",
                        "m%u takes a numbered produce although the series has forked", asked);
    }
}

static void recover_from_fork(struct world *world)
{
    unsigned dropped = holders_of(world, world_chance(world, 50));
    give_up(world, dropped);
    await(world, is_operated, "a retirement is not done");
    admin_order(world->admin, CLUSTER_RETIRE, world->series.fork.first.actor,
                any_of(world, ~dropped)->index);
    add_again(world, dropped);
    for (unsigned i = 0; i < world->machines_count; i++) {
        check_numbered_is_available_at(world->machines[i], NUMBERED_AVAILABLE_MS,
                                       "after the recovery from a fork");
    }
    for (unsigned i = 0; i < world->machines_count && !world->violation.check; i++) {
        if (has_fork_alarm(world->machines[i])) {
            world_violation(world, "fork", "m%u keeps its alarm after the recovery", i);
        }
    }
}

// Either history may become the longer one.
static void produce_some(struct world *world, unsigned set)
{
    for (int64_t count = world_between(world, 1, 5); count > 0; count--) {
        numbered_client_probe(world->numbered[0], any_of(world, set)->index);
        (void)world_pass_until(world, is_probed, ELECTION_MS, POLL_MS);
    }
}

// A bare majority stores events. Then one of its voters forgets them, and meets the absent voters.
void reverts_run_unnoticed(struct world *world)
{
    struct ambush *ambush = world->ambush;
    unsigned voters = ambush_voters(ambush);
    if (__builtin_popcount(voters) < 3) {
        return;
    }
    unsigned present = ambush_pick(ambush, voters, ambush_majority(ambush));
    struct machine *victim = any_of(world, present);
    unsigned witnesses = present & ~(1U << victim->index);
    machine_crash(victim, true);
    struct snapshot *snapshot = machine_snapshot(victim);
    machine_start(victim);
    produce_some(world, 1U << victim->index);
    ambush_isolate(ambush, ~present, true);
    produce_some(world, present);

    machine_crash(victim, true);
    snapshot->identity = victim->identity; // as in a snapshot of the running machine
    machine_restore(victim, snapshot);
    victim->may_have_lost = world->series.may_fork = true;
    world_trace(world, "went back", victim->index, victim->identity.actor, 0);
    ambush_mend(ambush);
    if (world_chance(world, 80)) {
        ambush_isolate(ambush, witnesses, true);
    }
    machine_start(victim);
    produce_some(world, ~witnesses);
    ambush_mend(ambush);
    if (!world_pass(world, ALARM_MS) || !world->series.is_forked) {
        world->series.may_fork = false;
        return;
    }
    world_note(world, RARE_SERIES_FORKED);
    exception_note(world, EXCEPTION_VOTER_REVERTED);
    check_fork_is_known(world);
    if (!world->violation.check) {
        recover_from_fork(world);
    }
}

// --- No member has kept running ----------------------------------------------------------------

static void run_clients(struct world *world, int64_t ms)
{
    for (unsigned i = 0; i < world->numbered_count; i++) {
        numbered_client_start(world->numbered[i]);
    }
    timer_client_start(world->timer_client);
    world_pass(world, ms);
}

static void lose_what_nobody_holds(struct world *world)
{
    for (uint32_t actor = 1; actor < world->history.strands_count; actor++) {
        uint32_t held = 0;
        for (unsigned i = 0; i < world->machines_count; i++) {
            const struct machine *machine = world->machines[i];
            if (actor < machine->held_capacity && machine->held[actor] > held) {
                held = machine->held[actor];
            }
        }
        history_lose_rest(&world->history, (uint16_t)actor, held);
    }
}

static bool does_last_member_produce(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (world->machines[i]->is_last) {
            return false;
        }
    }
    return true;
}

// The operator was wrong: the other members return with their data, and must follow the jump.
static void start_one_as_last(struct world *world)
{
    struct machine *last = any_of(world, EVERYBODY);
    for (unsigned i = 0; i < world->machines_count; i++) {
        machine_crash(world->machines[i], true);
        schedule_clear(&world->schedule, &world->machines[i]->start);
    }
    world_trace(world, "the last member", last->index, 0, 0);
    last->is_last = true;
    machine_start(last);
    await(world, does_last_member_produce, "the last member accepts no events");
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (world->machines[i] != last) {
            start_soon(world->machines[i]);
        }
    }
    await(world, are_all_members, "a machine is not a member");
    run_clients(world, 1000);
}

static void restore_last_members(struct world *world)
{
    struct snapshot *snapshots[HOSTS_WITH_PATHS_MAX] = {0};
    bool is_backup = world_chance(world, 50);
    unsigned kept = ambush_pick(world->ambush, EVERYBODY, is_backup ? 1 : world->machines_count);
    run_clients(world, world_between(world, 300, 1000));
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (kept >> i & 1) {
            machine_crash(world->machines[i], true);
            snapshots[i] = machine_snapshot(world->machines[i]);
            start_soon(world->machines[i]);
        }
    }
    world_pass(world, world_between(world, 300, 3000));

    int64_t leases = world->series.terms_count;
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        leases += machine->life;
        if (snapshots[i]) {
            machine_crash(machine, true);
            machine_restore(machine, snapshots[i]);
            machine->may_have_lost = machine->is_last = true;
            machine->is_restored = is_backup;
            world_trace(world, "restored", i, 0, 0);
        }
    }
    give_up(world, ~kept);
    lose_what_nobody_holds(world);
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (kept >> i & 1) {
            schedule_set(&world->schedule, &world->machines[i]->start,
                         world_after_ms(world, leases * LEASE_MS + world_between(world, 0, 1500)));
        }
    }
    world_pass(world, leases * LEASE_MS);
    add_again(world, ~kept);
    world_note(world, RARE_LAST_MEMBER);
    world_pass(world, 1000);
}

void reverts_run_last_member(struct world *world)
{
    if (world_chance(world, 33)) {
        start_one_as_last(world);
    } else {
        restore_last_members(world);
    }
}
