// The course of a run: the cluster founds itself, a phase of faults under load, healing, then
// everybody must come to hold the same and every consumer to have it; at last a steady phase in
// which copies are counted.
#include "tests/simulation/harness/run.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "server/cluster/peer_state.h"
#include "tests/simulation/checks/check_devices.h"
#include "tests/simulation/checks/check_groups.h"
#include "tests/simulation/checks/check_serving.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/clients/consumer.h"
#include "tests/simulation/clients/devices.h"
#include "tests/simulation/clients/latest_reader.h"
#include "tests/simulation/clients/number_reader.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/clients/producer.h"
#include "tests/simulation/clients/reader.h"
#include "tests/simulation/clients/redis_clients.h"
#include "tests/simulation/clients/remover.h"
#include "tests/simulation/clients/timer_client.h"
#include "tests/simulation/clients/tokens.h"
#include "tests/simulation/dialogue/dialogue.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/ambush.h"
#include "tests/simulation/faults/departures.h"
#include "tests/simulation/faults/faults.h"
#include "tests/simulation/faults/long_faults.h"
#include "tests/simulation/faults/lost_range.h"
#include "tests/simulation/faults/pauses.h"
#include "tests/simulation/faults/restores.h"
#include "tests/simulation/faults/reverts.h"
#include "tests/simulation/faults/scenario.h"
#include "tests/simulation/faults/sealed_off.h"
#include "tests/simulation/faults/sick_member.h"
#include "tests/simulation/faults/sites.h"
#include "tests/simulation/faults/upgrade.h"
#include "tests/simulation/faults/upkeep.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/narration.h"
#include "tests/simulation/harness/world_run.h"

enum {
    FOUNDING_MS = 3000,
    CONVERGE_MS = 3500,
    LINKS_SETTLE_MS = 3000, // dead ones go, others take their place
    CONSUME_MS = 6000,
    OPERATE_MS = 30000,
    GROUPS_MS = 75000, // the longest pause, delay, or silence, of each attempt
    TOKENS_MS = 10000,
    MENDED_MS = 15000, // the scrub comes round, and finds the next damage behind what was mended
    MENDED_POLL_MS = 200,
    STABLE_MS = 4000,  // promises go round once a second, and not everybody has a link to everybody
    EXPIRED_MS = 8000, // keepers write removals until the last events have expired
    SMALL_LEAD_MS = 60000,
    POLL_MS = 20,
    LOOK_MS = 250,
};

static void look_at_groups(struct happening *happening)
{
    struct world *world = container_of(happening, struct world, look);
    check_groups_bounds(world);
    happening->happen = look_at_groups;
    schedule_set(&world->schedule, happening, world_after_ms(world, LOOK_MS));
}

static void start_producers(struct world *world)
{
    for (unsigned i = 0; i < world->producers_count; i++) {
        producer_start(world->producers[i]);
    }
    for (unsigned i = 0; i < world->numbered_count; i++) {
        numbered_client_start(world->numbered[i]);
    }
    number_reader_start(world->number_reader);
    latest_reader_start(world->latest_reader);
    redis_clients_start(world->redis);
    devices_start(world->devices);
    timer_client_start(world->timer_client);
}

static void start_all(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count - world->options.latecomers; i++) {
        schedule_set(&world->schedule, &world->machines[i]->start,
                     world_after_ms(world, world_between(world, 0, 300)));
    }
    start_producers(world);
    for (unsigned i = 0; i < world->consumers_count; i++) {
        consumer_start(world->consumers[i]);
    }
    if (world->options.scenario != SCENARIO_VOTING && !world->options.devices) {
        reader_start(world->reader);
    }
    tokens_start(world->tokens);
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        ledger_start(world->ledgers[i]);
    }
    if (world->ledgers_count > 0 || world->options.redis) {
        look_at_groups(&world->look);
    }
}

static void stop_producers(struct world *world)
{
    for (unsigned i = 0; i < world->producers_count; i++) {
        producer_stop(world->producers[i]);
    }
    for (unsigned i = 0; i < world->numbered_count; i++) {
        numbered_client_stop(world->numbered[i]);
    }
    number_reader_stop(world->number_reader);
    latest_reader_stop(world->latest_reader);
    redis_clients_stop(world->redis);
    devices_stop(world->devices);
    timer_client_stop(world->timer_client);
}

static bool is_operated(struct world *world)
{
    bool is_anybody_leaving = !upkeep_is_idle(world->upkeep);
    for (unsigned i = 0; i < world->machines_count; i++) {
        is_anybody_leaving |= world->machines[i]->is_leaving;
    }
    return admin_is_idle(world->admin) && !is_anybody_leaving && !world->is_recovering;
}

// What the operator must do for the cluster is done.
static bool come_to_order(struct world *world)
{
    if (world_pass_until(world, is_operated, OPERATE_MS, POLL_MS) < 0) {
        world_violation(world, "liveness", "a command is not done after %d ms: %s", OPERATE_MS,
                        admin_last_answer(world->admin));
    }
    return !world->violation.check;
}

// A founder that has admitted nobody yet waits at each start for its peers, which might know more
// of it than its disk does.
static bool is_founder_alone(const struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        const struct replica *replica = machine->is_up ? machine->service->cluster->replica : NULL;
        bool is_member = replica && joining_is_member(replica); // who joins counts itself already
        unsigned active = 0;
        for (uint32_t k = 0; is_member && k < replica_members_count(replica); k++) {
            struct replica_member member;
            replica_member_at(replica, k, &member);
            active += member.state == MEMBER_ACTIVE;
        }
        if (active > 1) {
            return false;
        }
    }
    return true;
}

// The only member that is left, because the disks of the others are gone, waits at each start for
// those that it cannot know to be gone; before that it neither retires them nor tells newcomers
// that it is alone. A copy cannot answer for its original, even before it knows that it is a copy.
static bool is_only_member(const struct world *world)
{
    unsigned members = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        const struct replica *replica = machine->is_up ? machine->service->cluster->replica : NULL;
        members += replica && joining_is_member(replica) && !replica->starting.is_copy &&
                   !machine->is_restored;
    }
    return members <= 1;
}

// Before a member stores events again, it reads all that came after the seal. With short reads
// that takes a step of up to a millisecond for every few events.
static bool is_reissuing_slowly(const struct world *world)
{
    for (unsigned i = 0; world->options.short_reads && i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        if (machine->is_up && machine->service->cluster->reissue.is_running) {
            return true;
        }
    }
    return false;
}

// A connection that was cut silently in its handshake is a fault until the dialer's timeout.
// Returns how much longer that takes than finding a dead link.
static int64_t cut_handshake_ms(const struct world *world)
{
    int64_t longest_ms = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        int64_t began_ns =
            world->machines[i]->is_up ? sockets_cut_handshake_ns(world->machines[i]) : 0;
        int64_t ms =
            PEER_HANDSHAKE_MS - LINK_DEAD_MS - (world->schedule.now.ns - began_ns) / 1000000;
        longest_ms = began_ns > 0 && ms > longest_ms ? ms : longest_ms;
    }
    return longest_ms;
}

// Everybody must come to hold the same.
static bool converge(struct world *world, int64_t *converged_ms_out)
{
    bool waits = is_founder_alone(world) || is_only_member(world);
    int64_t bound_ms = CONVERGE_MS + cut_handshake_ms(world) +
                       (int64_t)(world->history.events / 20) +
                       (waits ? world->options.start_wait_ms : 0) +
                       (world->options.damage ? MENDED_MS : 0); // what is damaged is not sent on
    *converged_ms_out = world_pass_until(world, check_is_converged, bound_ms, POLL_MS);
    if (*converged_ms_out < 0 && is_reissuing_slowly(world)) {
        int64_t more_ms = (int64_t)world->history.events / 2;
        int64_t ms = world_pass_until(world, check_is_converged, more_ms, POLL_MS);
        *converged_ms_out = ms < 0 ? ms : bound_ms + ms;
        bound_ms += more_ms;
    }
    if (*converged_ms_out < 0) {
        check_convergence_failed(world, bound_ms);
    }
    return !world->violation.check;
}

// Everything that groups are to have is acknowledged, and everybody holds their checkpoints.
static bool bring_groups_to_rest(struct world *world)
{
    int64_t ms = GROUPS_MS + (int64_t)(world->history.events / 20);
    int64_t again_ms;
    if (world->options.redis && !redis_clients_drain(world->redis)) {
        return false;
    }
    if (world_pass_until(world, check_groups_are_done, ms, POLL_MS) < 0) {
        check_groups_failed(world, ms);
        return false;
    }
    return (world->ledgers_count == 0 && !world->options.redis) || converge(world, &again_ms);
}

// The events of a clock that was a little ahead expire later by that lead. Those of a clock that
// was far ahead outlive the run.
static int64_t expiry_bound_ms(const struct world *world)
{
    int64_t lead_ms = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        int64_t ahead_ms = world->machines[i]->sweeping.ahead_ms;
        lead_ms = ahead_ms > lead_ms && ahead_ms <= SMALL_LEAD_MS ? ahead_ms : lead_ms;
    }
    return EXPIRED_MS + lead_ms;
}

static bool is_any_down(const struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (!world->machines[i]->is_up) {
            return true;
        }
    }
    return false;
}

static bool has_stored_again(const struct machine *machine)
{
    const struct alarm_set *set = replica_alarms(machine->service->cluster->replica);
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->alarms[i].kind == ALARM_STORED_AGAIN) {
            return true;
        }
    }
    return false;
}

// The operator restarts a rescued node early if its refusal of numbered produces says so. Outside
// the fork scenario its alarm is reason enough, because none may remain there. A node that was
// still joining when a torn series was sealed may be asked for a restart too.
static bool restart_for_voters(struct world *world)
{
    int64_t converged_ms;
    bool has_restarted = false;
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        struct reason why = {0};
        if (!machine->is_up) {
            continue;
        }
        replica_series_why_not(machine->service->cluster->replica, &why);
        bool is_rescued =
            machine->branch && (world->options.scenario != SCENARIO_FORK ||
                                strstr(why.text, "restart it, as the alarm forked_strand says"));
        bool has_leftovers = machine->was_new_at_tear &&
                             strstr(why.text, "the alarm stored_again") &&
                             has_stored_again(machine);
        machine->was_new_at_tear &= !has_leftovers;
        if (is_rescued || has_leftovers) {
            machine_crash(machine, true);
            machine_start(machine);
            has_restarted = true;
        }
    }
    return !has_restarted || (world_pass(world, LINKS_SETTLE_MS) && converge(world, &converged_ms));
}

// Everybody must come to hold the same, and every consumer to have it.
static bool come_to_rest(struct world *world, int64_t *converged_ms_out)
{
    int64_t again_ms;
    int64_t consume_ms = CONSUME_MS + (int64_t)(world->history.events / 20);
    stop_producers(world);
    for (unsigned i = 0; i < world->consumers_count; i++) {
        consumer_settle(world->consumers[i]);
    }
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        ledger_settle(world->ledgers[i]);
    }
    if (!converge(world, converged_ms_out) || !come_to_order(world) ||
        !converge(world, &again_ms)) {
        return false;
    }
    admin_give_up_tails(world->admin, world->machines[0], 0);
    if (!come_to_order(world) || !restart_for_voters(world)) {
        return false;
    }
    check_voters_are_chosen(world);
    check_numbered_is_available(world);
    if (!timers_await_firings(world) || !converge(world, &again_ms)) {
        return false;
    }
    if (world_pass_until(world, check_consumers_are_done, consume_ms, POLL_MS) < 0) {
        check_consumers_failed(world, consume_ms);
        return false;
    }
    if (!bring_groups_to_rest(world) || (world->options.devices && !serving_come_to_rest(world))) {
        return false;
    }
    if (world_pass_until(world, check_tokens_are_tried, TOKENS_MS, POLL_MS) < 0) {
        check_tokens_failed(world, TOKENS_MS);
        return false;
    }
    // In a large cluster who starts waits in full before it promises: it has no links to all.
    int64_t stable_ms =
        STABLE_MS + (world->machines_count > LINKS_FULL_MESH ? world->options.start_wait_ms : 0) +
        (world->options.forgets ? expiry_bound_ms(world) : 0);
    if (!check_becomes_stable(world, stable_ms)) {
        return false;
    }
    if (world_pass_until(world, check_are_mended, MENDED_MS, MENDED_POLL_MS) < 0) {
        check_mending_failed(world, MENDED_MS);
        return false;
    }
    if (is_any_down(world) && !converge(world, &again_ms)) {
        return false;
    }
    check_durability(world);
    check_rescue(world);
    return !world->violation.check;
}

static bool has_founder_admitted(struct world *world)
{
    return world->machines_count == 1 || !is_founder_alone(world);
}

// Until the restart that its alarm asks for, a rescued node enforces no policy and no time to live,
// and lacks the removals in the others' history of its former actor.
static bool restart_rescued(struct world *world)
{
    int64_t converged_ms;
    bool removes =
        world->options.policies || world->options.ttls || world->removals.removals_count > 0;
    bool has_restarted = false;
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        if (machine->branch && machine->is_up && removes) {
            machine_crash(machine, true);
            machine_start(machine);
            has_restarted = true;
        }
    }
    return !has_restarted ||
           (world_pass(world, LINKS_SETTLE_MS) && come_to_rest(world, &converged_ms));
}

static void run_steady(struct world *world)
{
    int64_t converged_ms;
    if (world->options.scenario == SCENARIO_VOTING) { // these runs are to be cheap
        check_numbered(world);
        check_timers(world);
        redis_clients_check(world->redis);
        return;
    }
    // Empty logs have converged even while the founder still waits for its peers.
    (void)world_pass_until(world, has_founder_admitted, world->options.start_wait_ms, POLL_MS);
    world_pass(world, LINKS_SETTLE_MS);
    struct copies before = check_copies(world);
    start_producers(world);
    if (world_pass(world, world->options.steady_ms) && come_to_rest(world, &converged_ms)) {
        check_redundancy(world, before);
        check_availability(world);
        if (world->violation.check || !restart_rescued(world)) {
            return;
        }
        if (world->options.has_stream) {
            check_commits_are_shared(world);
        }
        check_swept(world);
        check_disks(world);
        upgrade_check_done(world);
        check_reading(world);
        check_numbered(world);
        check_timers(world);
        redis_clients_check(world->redis);
        check_space_returns(world);
    }
}

// Returns false if nothing more can be checked.
static bool run_long_fault(struct world *world)
{
    int64_t converged_ms;
    switch (world->options.long_fault) {
    case LONG_FAULT_NONE:
        return true;
    case LONG_FAULT_SLOW_DISK:
    case LONG_FAULT_SLOW_DISKS:
    case LONG_FAULT_FULL_DISK:
    case LONG_FAULT_CUT:
        start_producers(world);
        long_faults_run(world);
        break;
    case LONG_FAULT_UNNOTICED_REVERT:
        check_numbered(world); // the revert excuses nothing that came before it
        check_timers(world);
        reverts_run_unnoticed(world);
        break;
    case LONG_FAULT_LAST_MEMBER:
        check_numbered(world);
        check_timers(world);
        reverts_run_last_member(world);
        break;
    }
    return !world->violation.check && !world->series.is_forked &&
           come_to_rest(world, &converged_ms);
}

// In half of the runs producers stop before the faults do. What comes last is then hit by them too,
// and nothing follows that would make up for it. Not where a backup is put back: a node that has
// issued nothing since is what it was, and needs no operator.
static void run_faults(struct world *world, struct faults *faults)
{
    enum scenario_kind scenario = world->options.scenario;
    bool is_quiet = scenario != SCENARIO_ALONE && scenario != SCENARIO_FORK &&
                    scenario != SCENARIO_VOTING && !world->options.old_disks &&
                    world_chance(world, 50);
    int64_t quiet_ms = is_quiet ? world_between(world, 2000, 8000) : 0;
    if (world_pass(world, world->options.faults_ms - quiet_ms) && is_quiet) {
        stop_producers(world);
        if (world->ledgers_count > 0 && scenario == SCENARIO_NONE) {
            faults_slow_commits(faults);
        }
        world_pass(world, quiet_ms);
    }
}

static void run_course(struct world *world, struct run_result *result)
{
    int64_t converged_ms = -1;
    struct faults *faults = faults_new(world);
    struct scenario *scenario = scenario_new(world);
    struct pauses *pauses = pauses_new(world);
    struct restores *restores = restores_new(world);
    struct lost_range *lost_range = lost_range_new(world);
    struct sealed_off *sealed_off = sealed_off_new(world);
    struct departures *departures = departures_new(world);
    int64_t founding_ms = world->options.scenario == SCENARIO_VOTING ? 1000 : FOUNDING_MS;
    start_all(world);
    if (world_pass(world, world_between(world, 0, founding_ms))) {
        faults_start(faults);
        scenario_start(scenario);
        upgrade_start(world);
        upkeep_start(world->upkeep);
        pauses_start(pauses);
        restores_start(restores);
        lost_range_start(lost_range);
        sealed_off_start(sealed_off);
        departures_start(departures);
        ambush_start(world->ambush);
        remover_start(world->remover);
        run_faults(world, faults);
    }
    ambush_end(world->ambush);
    remover_end(world->remover);
    upgrade_end(world);
    upkeep_end(world->upkeep);
    scenario_end(scenario);
    pauses_end(pauses);
    restores_end(restores);
    faults_end(faults);
    world_trace(world, "healed", 0, 0, 0);
    if (world->options.mixed_timeouts) { // the bounds that follow assume the default timeouts
        world_pass(world, cluster_timeout_scale_ms(MIXED_TIMEOUT_MS_MAX, PEER_HANDSHAKE_MS) -
                              PEER_HANDSHAKE_MS);
    }
    world->is_calm = true;
    departures_finish(departures);
    bool goes_on =
        !world->lone || (world_pass(world, CONVERGE_MS) && !check_is_without_member(world));
    if (goes_on && !world->violation.check && come_to_rest(world, &converged_ms) &&
        run_long_fault(world)) {
        result->converged_s = (double)converged_ms / 1000;
        run_steady(world);
    }
    scenario_free(scenario);
    pauses_free(pauses);
    restores_free(restores);
    lost_range_free(lost_range);
    sealed_off_free(sealed_off);
    departures_free(departures);
    faults_free(faults);
}

static void run_sick(struct world *world, struct run_result *result)
{
    int64_t converged_ms;
    start_all(world);
    if (sick_member_await_cluster(world)) {
        if (condition_has_sites(world->options.sickness.condition)) {
            sites_run(world, &result->gaps, &result->account);
        } else {
            sick_member_run(world, &result->gaps);
        }
    }
    world->is_calm = true;
    if (!world->violation.check && come_to_rest(world, &converged_ms)) {
        result->converged_s = (double)converged_ms / 1000;
        check_reading(world);
        check_numbered(world);
        check_timers(world);
    }
}

static void run_world(const struct options *options, bool is_traced, struct run_result *result_out)
{
    struct world *world = world_new(options, is_traced);
    struct run_result result = {0};
    if (options->is_dialogue) {
        dialogue_run(world);
    } else if (options->has_sick_member) {
        run_sick(world, &result);
    } else {
        run_course(world, &result);
    }
    world->is_traced = world->options.story.is_told = false; // the rest is only tidied up
    result.is_violated = world->violation.check && !world->violation.is_excused;
    result.at_s = (double)world->violation.at.ns / 1e9;
    snprintf(result.check, sizeof result.check, "%s",
             world->violation.check ? world->violation.check : "");
    snprintf(result.text, sizeof result.text, "%s", world->violation.text);
    struct event_id asked = {.counter = options->story.counter, .actor = options->story.actor};
    result.story = story_of(world, asked.counter > 0 ? asked : id_in_text(world->violation.text));
    name_actors(world, result.actors, sizeof result.actors);
    result.trace = world->trace;
    result.seen = world->seen;
    result.exceptions = world->exceptions;
    result.virtual_s = (double)world->schedule.now.ns / 1e9;
    result.happenings = world->schedule.happened;
    result.events = world->history.events;
    result.acked = world->history.acked;
    result.bytes = world->network.bytes_between_hosts;
    *result_out = result;
    world_free(world);
}

void run_seed(const struct options *options, bool is_traced, struct run_result *result_out)
{
    run_world(options, is_traced, result_out);
    if (options->has_dialogue && !result_out->is_violated && options->story.counter == 0) {
        struct options dialogue;
        struct run_result result;
        options_from_seed(&dialogue, options->seed, 0, RUN_DIALOGUE);
        run_world(&dialogue, is_traced, &result);
        if (result.is_violated) {
            *result_out = result;
        }
    }
    result_out->probes = code_probes_collect();
}

// --- Apart -------------------------------------------------------------------------------------

void run_seed_apart(const struct options *options, struct run_result *result_out)
{
    int ends[2];
    struct run_result result = {.is_violated = true, .check = "assertion"};
    fflush(NULL);
    if (pipe(ends) != 0) {
        abort();
    }
    pid_t child = fork();
    if (child == 0) {
        signal(SIGABRT, SIG_DFL); // the parent says what happened
        signal(SIGSEGV, SIG_DFL);
        close(ends[0]);
        run_seed(options, false, &result);
        ssize_t written = write(ends[1], &result, sizeof result);
        _exit(written == (ssize_t)sizeof result ? 0 : 2);
    }
    close(ends[1]);
    if (child < 0 || read(ends[0], &result, sizeof result) != (ssize_t)sizeof result) {
        result = (struct run_result){.is_violated = true, .check = "assertion"};
        snprintf(result.text, sizeof result.text, "the process ended: an assertion failed");
    }
    close(ends[0]);
    waitpid(child, NULL, 0);
    *result_out = result;
}
