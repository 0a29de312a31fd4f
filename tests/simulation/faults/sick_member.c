// The lines of the sick member are narrow, so that a backlog of a few megabytes takes many seconds.
// Each connection holds STREAM_WINDOW unsent bytes, as a socket with TCP_NOTSENT_LOWAT does. The
// run compresses nothing. Findings are collected until the end, so that the gaps are whole.
#include "tests/simulation/faults/sick_member.h"

#include <assert.h>
#include <sys/param.h>

#include "server/session/node.h"
#include "server/session/service_state.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/clients/timer_client.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/world_run.h"

enum {
    MACHINES_MAX = HOSTS_WITH_PATHS_MAX,
    FOUNDING_MS = 2000,
    WARM_UP_MS = 1000,
    AWAY_MS = 3000,      // the links have died by then
    UNKNOWING_MS = 1500, // a member cannot know of its backlog at once
    HEALED_MS = 3000,    // the probes go on, because the member's return must not hurt either
    POLL_MS = 20,
    LINE_NS_PER_KIB = 1024000, // 8 Mbit/s
    PRODUCE_BYTES = 64 * KIB,
    LARGE_PRODUCE_BYTES = 1 * MIB,
    BURST_BYTES = 6 * MIB, // it takes longer than cluster_timeout
    BURST_MS_MAX = 30000,
};

struct course {
    struct world *world;
    struct machine *sick;
    enum condition condition;
    int64_t duration_ms; // of the condition, or of the backlog on the slowest line
    bool has_clients;    // the sick member gets numbered requests
    struct probe *probes[MACHINES_MAX][PROBES_MEASURED]; // by the machine that gets their requests
    struct probe *import;
    struct probe *pair;
    struct instant backlog_known_at; // INSTANT_NEVER: there is no backlog
    struct reason overtaking;
};

// --- The members ---------------------------------------------------------------------------------

static struct machine *choose_sick(struct world *world)
{
    const struct machine *leader = timer_book_leader(world);
    unsigned steps = world->options.sickness.role == ROLE_LEADER
                         ? 0
                         : (unsigned)world_between(world, 1, world->machines_count);
    return world->machines[(leader->index + steps) % world->machines_count];
}

static unsigned next_healthy(const struct course *course, unsigned machine)
{
    unsigned next = (machine + 1) % course->world->machines_count;
    return next == course->sick->index ? (next + 1) % course->world->machines_count : next;
}

static unsigned any_healthy(const struct course *course)
{
    struct world *world = course->world;
    return next_healthy(course, (unsigned)world_between(world, 0, world->machines_count));
}

static void start_probes(struct course *course)
{
    struct world *world = course->world;
    for (unsigned i = 0; i < world->machines_count; i++) {
        bool is_sick = i == course->sick->index;
        for (enum probe_kind kind = 0; kind < PROBES_MEASURED; kind++) {
            const struct probe_config config = {.kind = kind,
                                                .machine = i,
                                                .other = is_sick ? PROBE_NO_MACHINE
                                                                 : next_healthy(course, i)};
            if (!is_sick || (course->has_clients && kind != PROBE_TAIL && kind != PROBE_WORKER)) {
                course->probes[i][kind] = probe_new(world, config);
            }
        }
    }
    for (unsigned i = 0; !course->has_clients && i < world->numbered_count; i++) {
        numbered_client_stop(world->numbered[i]);
    }
    if (!course->has_clients) {
        timer_client_stop(world->timer_client);
    }
}

static void reset_gaps(struct course *course)
{
    for (unsigned i = 0; i < course->world->machines_count; i++) {
        for (unsigned kind = 0; i != course->sick->index && kind < PROBES_MEASURED; kind++) {
            probe_reset_gap(course->probes[i][kind]);
        }
    }
}

static struct gaps end_probes(struct course *course)
{
    struct gaps gaps = {0};
    for (unsigned i = 0; i < course->world->machines_count; i++) {
        for (unsigned kind = 0; kind < PROBES_MEASURED; kind++) {
            if (i != course->sick->index) {
                gaps.ms[kind] = MAX(gaps.ms[kind], probe_gap_ms(course->probes[i][kind]));
            }
            probe_free(course->probes[i][kind]);
        }
    }
    probe_free(course->import);
    probe_free(course->pair);
    return gaps;
}

// --- Lines ---------------------------------------------------------------------------------------

static void set_line(struct world *world, unsigned a, unsigned b, struct path path)
{
    *network_path(&world->network, a, b) = *network_path(&world->network, b, a) = path;
    network_paths_changed(&world->network);
}

static void set_sick_lines(const struct course *course, struct path path)
{
    for (unsigned i = 0; i < course->world->machines_count; i++) {
        if (i != course->sick->index) {
            set_line(course->world, course->sick->index, i, path);
        }
    }
}

static struct path line_of(const struct world *world, int64_t ns_per_kib)
{
    struct path path = world->network.sound;
    path.ns_per_kib = ns_per_kib;
    return path;
}

static void cut_off(const struct course *course)
{
    struct path path = course->world->network.sound;
    path.is_blocked = true;
    set_sick_lines(course, path);
}

// The healthy members' lines stay faster than the backlog arrives.
static void narrow_healthy_lines(const struct course *course)
{
    struct world *world = course->world;
    for (unsigned a = 0; a < world->machines_count; a++) {
        for (unsigned b = 0; b < a; b++) {
            if (a != course->sick->index && b != course->sick->index) {
                set_line(world, a, b, line_of(world, LINE_NS_PER_KIB / 4));
            }
        }
    }
}

// --- Backlogs ------------------------------------------------------------------------------------

static void start_import(struct course *course, unsigned machine, int64_t ns_per_kib)
{
    uint32_t produce_bytes =
        course->condition == CONDITION_FETCH_LARGE ? LARGE_PRODUCE_BYTES : PRODUCE_BYTES;
    int64_t bytes = duration_ms(course->duration_ms).ns / ns_per_kib * KIB;
    const struct probe_config config = {.kind = PROBE_IMPORT,
                                        .machine = machine,
                                        .produce_bytes = produce_bytes,
                                        .produces = (uint32_t)(bytes / produce_bytes)};
    course->import = probe_new(course->world, config);
}

// The gaps of a member's absence have their own rows, so only those after its return count.
static void import_while_away(struct course *course, unsigned machine)
{
    struct world *world = course->world;
    start_import(course, machine, LINE_NS_PER_KIB);
    world_pass(world, AWAY_MS);
    for (int64_t ms = 0; ms < course->duration_ms; ms += POLL_MS) {
        if (!event_id_is_none(probe_import_end(course->import)) || !world_pass(world, POLL_MS)) {
            break;
        }
    }
    reset_gaps(course);
}

static bool is_import_everywhere(const struct course *course)
{
    struct event_id end = probe_import_end(course->import);
    bool is_everywhere = !event_id_is_none(end);
    for (unsigned i = 0; is_everywhere && i < course->world->machines_count; i++) {
        is_everywhere =
            version_vector_covers(&course->world->machines[i]->store->published.vector, end);
    }
    return is_everywhere;
}

static void await_backlog(struct course *course)
{
    struct world *world = course->world;
    int64_t backlog_ms = 0; // between the import's last answer and its arrival
    course->backlog_known_at = world_after_ms(world, UNKNOWING_MS);
    for (int64_t ms = 0; world_pass(world, POLL_MS) && !is_import_everywhere(course);
         ms += POLL_MS) {
        backlog_ms += event_id_is_none(probe_import_end(course->import)) ? 0 : POLL_MS;
        if (ms > 3 * course->duration_ms) {
            world_violation(world, "gaps", "a backlog of %d s has not arrived after %d s",
                            (int)(course->duration_ms / 1000), (int)(ms / 1000));
        }
        if (ms == UNKNOWING_MS && condition_sends(course->condition)) {
            course->pair =
                probe_new(world, (struct probe_config){.kind = PROBE_PAIR,
                                                       .machine = course->sick->index,
                                                       .other = any_healthy(course),
                                                       .is_direct = !course->has_clients});
        }
        if (course->pair && course->overtaking.text[0] == '\0') {
            (void)probe_is_overtaken(course->pair, &course->overtaking);
        }
    }
    if (backlog_ms < course->duration_ms / 4) {
        world_violation(world, "simulator", "an import of %d s leaves a backlog of only %d ms",
                        (int)(course->duration_ms / 1000), (int)backlog_ms);
    }
}

static void run_send(struct course *course)
{
    struct world *world = course->world;
    unsigned sick = course->sick->index;
    if (world_chance(world, 50)) {
        narrow_healthy_lines(course);
    }
    if (course->condition == CONDITION_SEND_AFTER_CUT) {
        cut_off(course);
        import_while_away(course, sick);
    }
    set_sick_lines(course, line_of(world, LINE_NS_PER_KIB));
    if (course->condition == CONDITION_SEND_UNEVEN) {
        set_line(world, sick, any_healthy(course), line_of(world, 2 * LINE_NS_PER_KIB));
        start_import(course, sick, 2 * LINE_NS_PER_KIB);
    } else if (course->condition == CONDITION_SEND) {
        start_import(course, sick, LINE_NS_PER_KIB);
    }
    await_backlog(course);
}

static void run_fetch(struct course *course)
{
    set_sick_lines(course, line_of(course->world, LINE_NS_PER_KIB));
    if (course->condition == CONDITION_FETCH_AFTER_STOP) {
        machine_crash(course->sick, true);
        import_while_away(course, any_healthy(course));
        machine_start(course->sick);
    } else {
        start_import(course, any_healthy(course), LINE_NS_PER_KIB);
    }
    await_backlog(course);
}

// A burst with the default second copy outruns lines of 16 Mbit/s.
static void run_burst(struct course *course)
{
    struct world *world = course->world;
    uint32_t produce_bytes = world_chance(world, 50) ? LARGE_PRODUCE_BYTES : PRODUCE_BYTES;
    set_sick_lines(course, line_of(world, LINE_NS_PER_KIB / 2));
    course->import = probe_new(world, (struct probe_config){.kind = PROBE_IMPORT,
                                                            .machine = course->sick->index,
                                                            .produce_bytes = produce_bytes,
                                                            .produces = BURST_BYTES / produce_bytes,
                                                            .is_burst = true});
    for (int64_t ms = 0; world_pass(world, POLL_MS) && !is_import_everywhere(course);
         ms += POLL_MS) {
        if (ms > BURST_MS_MAX) {
            world_violation(world, "copies", "a burst has not arrived after %d ms", (int)ms);
        }
    }
    probe_free(course->import);
}

// --- The course ----------------------------------------------------------------------------------

static void run_condition(struct course *course)
{
    struct world *world = course->world;
    struct path slow = line_of(world, 8 * LINE_NS_PER_KIB);
    world_trace(world, "sick", course->sick->index, course->condition,
                (uint64_t)course->duration_ms);
    switch (course->condition) {
    case CONDITION_STOPPED:
        machine_crash(course->sick, world_chance(world, 50));
        break;
    case CONDITION_FROZEN:
        machine_freeze(course->sick, duration_ms(course->duration_ms).ns);
        break;
    case CONDITION_CUT_OFF:
        cut_off(course);
        break;
    case CONDITION_FULL:
        machine_fill_disk(course->sick, 0);
        break;
    case CONDITION_SLOW_SYNC:
        machine_slow_syncs(course->sick, world_between(world, 2000, 10000));
        break;
    case CONDITION_SLOW_LINE:
        slow.latency_ns = duration_ms(world_between(world, 20, 100)).ns;
        set_sick_lines(course, slow);
        break;
    case CONDITION_SEND:
    case CONDITION_SEND_UNEVEN:
    case CONDITION_SEND_AFTER_CUT:
        run_send(course);
        return;
    case CONDITION_FETCH:
    case CONDITION_FETCH_LARGE:
    case CONDITION_FETCH_AFTER_STOP:
        run_fetch(course);
        return;
    case CONDITION_NEIGHBOUR:
    case CONDITION_HEAL:
    case CONDITION_UNEVEN:
    case CONDITION_RESTART:
    case CONDITION_DRAWN:
        assert(!condition_has_sites(course->condition));
    }
    world_pass(world, course->duration_ms);
}

static void heal(struct course *course)
{
    struct world *world = course->world;
    for (unsigned a = 0; a < world->machines_count; a++) {
        for (unsigned b = 0; b < world->machines_count; b++) {
            network_mend_path(&world->network, a, b);
        }
    }
    network_paths_changed(&world->network);
    course->sick->commit_ns = QUICK_COMMIT_NS;
    machine_free_disk(course->sick);
    if (!course->sick->is_up) {
        machine_start(course->sick);
    }
    machine_want_turn(course->sick);
    world_trace(world, "healed", 0, 0, 0);
}

// A member with a backlog must refuse a numbered produce that it cannot answer in time.
static void check_refusals(const struct course *course, struct reason *findings)
{
    const struct world *world = course->world;
    for (uint32_t i = 0; i < world->operations.count; i++) {
        const struct operation *operation = &world->operations.items[i];
        if (operation->machine == course->sick->index && operation->count > 0 &&
            operation->sent_at.ns >= course->backlog_known_at.ns &&
            operation->error == WIRE_UNKNOWN_OUTCOME &&
            world->history.produces[operation->produce].stored > 0) {
            findings_add(findings,
                         " It stores operation %u of %.3f s, and answers unknown_outcome.", i,
                         (double)operation->sent_at.ns / 1e9);
            return;
        }
    }
}

// A member that cannot store, or hears nobody, may give causes up.
static void check_causes_kept(const struct course *course, struct reason *findings)
{
    for (unsigned i = 0; i < course->world->machines_count; i++) {
        const struct machine *machine = course->world->machines[i];
        if (machine->is_up && (machine != course->sick || course->import) &&
            atomic_load(&machine->service->counters->metrics.causes_skipped) > 0) {
            findings_add(findings, " m%u gives a cause up.", i);
        }
    }
}

bool sick_member_await_cluster(struct world *world)
{
    world_pass(world, FOUNDING_MS);
    for (unsigned i = 0; i < world->machines_count; i++) {
        check_numbered_is_available_at(world->machines[i], NUMBERED_AVAILABLE_MS, "at the start");
    }
    return world_pass(world, WARM_UP_MS);
}

void sick_member_run(struct world *world, struct gaps *gaps_out)
{
    const struct sickness sickness = world->options.sickness;
    assert(world->machines_count >= 3 && world->machines_count <= MACHINES_MAX);
    struct course course = {
        .world = world,
        .sick = choose_sick(world),
        .condition = sickness.condition,
        .backlog_known_at = INSTANT_NEVER,
    };
    course.duration_ms = world_between(world, 15000, 40000);
    course.has_clients = world_chance(world, 75);
    start_probes(&course);
    world_pass(world, WARM_UP_MS + world_between(world, 0, 500));
    reset_gaps(&course);
    run_condition(&course);
    heal(&course);
    world_pass(world, HEALED_MS);

    struct reason findings = {0};
    if (course.overtaking.text[0] != '\0') {
        findings_add(&findings, " %s.", course.overtaking.text);
    }
    check_refusals(&course, &findings);
    check_causes_kept(&course, &findings);
    *gaps_out = end_probes(&course);
    gaps_check(gaps_out, sickness, &findings);
    if (findings.text[0] != '\0') {
        world_violation(world, "gaps", "m%u of %u is sick (%s, %s).%s", course.sick->index,
                        world->machines_count, condition_name(sickness.condition),
                        role_name(sickness.role), findings.text);
    } else if (!course.import) {
        run_burst(&course);
        heal(&course);
    }
}
