// The run goes in steps of POLL_MS. Each step applies the layout's faults, and finds the members
// that are well-connected at that moment. A probe's time counts only while these are a majority
// that includes its machines. Findings are collected until the end, so that the gaps are whole.
#include "tests/simulation/faults/sites.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "replication/series_status.h"
#include "server/cluster/cluster_state.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/clients/timer_client.h"
#include "tests/simulation/faults/layout.h"
#include "tests/simulation/faults/scenario.h"
#include "tests/simulation/harness/clean_stop.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/world_run.h"

enum {
    POLL_MS = 20,
    WARM_UP_MS = 1500,
    CHAIN_SETTLE_MS = 3000, // the missing links have died, and a leader has a majority
    BACKLOG_MS_MIN = 3000,
    HEALED_MS = 2000,    // the probes go on, because the end of a backlog must not hurt either
    STARTED_MS = 1000,   // with the target for a gap, a member serves 2 s after its start
    REDIAL_MS = 2000,    // a dial times out after 1 s, and the next one follows within 1 s
    DEAD_LINK_MS = 2000, // the others keep the links of a member that has lost its power
    STOP_MS_MAX = 3000,
    ARRIVAL_MS_MIN = 30000,
    FRAME_BYTES = 256 * KIB,
};

enum restart_step {
    RESTART_PLANNED,
    RESTART_RESIGNING,
    RESTART_STOPPING,
    RESTART_DOWN,
    RESTART_DONE,
};

struct restart {
    enum restart_step step;
    int64_t step_ms; // when it began
    int64_t back_ms; // from then on the member counts as present
};

struct pause {
    int64_t ms;
    int64_t bound_ms;
    int64_t ended_ms;
};

// Times count from the start of the imports.
struct course {
    struct world *world;
    struct account *account;
    struct gaps *gaps;
    struct layout layout;
    unsigned machines[SEATS_MAX]; // by seat, as are the other arrays
    int64_t start_ms;             // in the world's time
    int64_t now_ms;
    struct probe *probes[SEATS_MAX][PROBES_MEASURED];
    struct probe *imports[SEATS_MAX];
    struct restart restarts[RESTARTS_MAX];
    const struct machine *leader;
    unsigned far_leader;         // the seat of the last leader that was not near, as a set
    int64_t leader_lost_ms;      // the last time at which it was not well-connected
    int64_t leader_cut_ms;       // the last time at which that member was cut off or absent
    int64_t outsiders_ms;        // the last time at which any member was not
    int64_t outsider_cut_ms;     // the last time at which a far member was cut off or absent
    int64_t job_lost_ms;         // the last time at which a cut kept a relayed job's event away
    uint64_t skipped[SEATS_MAX]; // causes, in this life of the machine
    struct pause worst[SEATS_MAX][PROBES_MEASURED]; // by their share of the bound
    unsigned skipping;                              // seats that gave a cause up without an excuse
    unsigned guessing;                              // see watch_guesses
};

static struct machine *machine_at(const struct course *course, unsigned seat)
{
    return course->world->machines[course->machines[seat]];
}

static double seconds_of(const struct course *course, int64_t ms)
{
    return (double)(course->start_ms + ms) / 1000;
}

static void tell(const struct course *course, unsigned machine, const char *what)
{
    account_add(course->account, "  At %.2f s, m%u %s.\n", seconds_of(course, course->now_ms),
                machine, what);
}

// --- Lines ---------------------------------------------------------------------------------------

static unsigned first_of_site(const struct layout *layout, unsigned seat)
{
    return (unsigned)__builtin_ctz(layout_site_of(layout, seat));
}

static struct line *line_between(const struct course *course, unsigned a, unsigned b)
{
    const struct layout *layout = &course->layout;
    bool is_shared = layout->lines[a][b].is_shared;
    return &course->world->network.lines[is_shared ? first_of_site(layout, a) : a]
                                        [is_shared ? first_of_site(layout, b) : b];
}

static struct path *path_between(const struct course *course, unsigned a, unsigned b)
{
    return network_path(&course->world->network, course->machines[a], course->machines[b]);
}

// Returns the seats that this one never reaches.
static unsigned find_unreached(const struct layout *layout, unsigned seat)
{
    unsigned seats = 0;
    for (unsigned other = 0; other < layout->seats_count; other++) {
        seats |= (unsigned)(other != seat && layout->lines[seat][other].kbit == 0) << other;
    }
    return seats;
}

// Returns whether any line is missing.
static bool lay_lines(const struct course *course)
{
    const struct layout *layout = &course->layout;
    bool is_chain = false;
    for (unsigned a = 0; a < layout->seats_count; a++) {
        for (unsigned b = 0; b < layout->seats_count; b++) {
            const struct layout_line *line = &layout->lines[a][b];
            struct path *path = path_between(course, a, b);
            path->latency_ns += duration_ms(line->delay_ms).ns;
            path->is_blocked = a != b && line->kbit == 0;
            is_chain |= path->is_blocked;
            if (line->kbit > 0 && line->kbit < KBIT_UNLIMITED) {
                path->line = line_between(course, a, b);
                path->line->ns_per_kib = INT64_C(8) * KIB * 1000000 / line->kbit;
            }
        }
    }
    network_paths_changed(&course->world->network);
    return is_chain;
}

// A line that has returned carries nothing until a member has dialled, so `extra_ms` may be added.
static bool is_cut(const struct course *course, unsigned a, unsigned b, int64_t extra_ms)
{
    for (unsigned i = 0; i < course->layout.cuts_count; i++) {
        const struct layout_cut *cut = &course->layout.cuts[i];
        if (cut->until_ms[a][b] > 0 && course->now_ms >= cut->from_ms &&
            course->now_ms < cut->until_ms[a][b] + extra_ms) {
            return true;
        }
    }
    return false;
}

static void apply_cuts(const struct course *course)
{
    for (unsigned a = 0; a < course->layout.seats_count; a++) {
        for (unsigned b = 0; b < a; b++) {
            bool is_blocked = course->layout.lines[a][b].kbit == 0 || is_cut(course, a, b, 0);
            if (is_blocked != path_between(course, a, b)->is_blocked) {
                world_trace(course->world, "held", course->machines[a], course->machines[b],
                            is_blocked);
                path_between(course, a, b)->is_blocked = is_blocked;
                path_between(course, b, a)->is_blocked = is_blocked;
                network_paths_changed(&course->world->network);
            }
        }
    }
}

// Returns the seats that this one is cut off from, or has not dialled again yet.
static unsigned find_cut_off(const struct course *course, unsigned seat)
{
    unsigned seats = 0;
    for (unsigned other = 0; other < course->layout.seats_count; other++) {
        seats |= (unsigned)is_cut(course, seat, other, REDIAL_MS) << other;
    }
    return seats;
}

// Ordinary traffic counts too. It is a few percent of a line's rate.
static double count_crossings(const struct course *course)
{
    const struct layout *layout = &course->layout;
    double crossings = 0;
    for (unsigned b = 0; b < layout->seats_count; b++) {
        uint64_t lacked_bytes = 0;
        for (unsigned a = 0; a < layout->seats_count; a++) {
            lacked_bytes += layout->sites[a] != layout->sites[b] ? layout->import_bytes[a] : 0;
        }
        for (unsigned a = 0; lacked_bytes > 0 && a < layout->seats_count; a++) {
            double times = (double)line_between(course, a, b)->carried_bytes / (double)lacked_bytes;
            if (layout->lines[a][b].is_shared && times >= 1) {
                crossings = MAX(crossings, times);
            }
        }
    }
    return crossings;
}

// --- Restarts ------------------------------------------------------------------------------------

static unsigned find_absent(const struct course *course)
{
    unsigned seats = 0;
    for (unsigned i = 0; i < course->layout.restarts_count; i++) {
        const struct restart *restart = &course->restarts[i];
        bool is_absent = restart->step == RESTART_DONE ? course->now_ms < restart->back_ms
                                                       : restart->step != RESTART_PLANNED;
        seats |= (unsigned)is_absent << course->layout.restarts[i].seat;
    }
    return seats;
}

static void start_again(struct course *course, const struct layout_restart *plan,
                        struct restart *restart)
{
    unsigned unheard = find_unreached(&course->layout, plan->seat) |
                       find_cut_off(course, plan->seat) |
                       (find_absent(course) & ~(1u << plan->seat));
    int64_t linked_ms = plan->kind == STOP_POWER_LOSS ? plan->at_ms + DEAD_LINK_MS : 0;
    restart->back_ms = MAX(course->now_ms, linked_ms) + STARTED_MS +
                       (unheard != 0 ? course->world->options.start_wait_ms : 0);
    course->skipped[plan->seat] = 0;
    machine_start(machine_at(course, plan->seat));
    tell(course, course->machines[plan->seat], "starts");
}

static void tell_probes(const struct course *course, unsigned machine)
{
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        for (unsigned kind = 0; kind <= PROBES_MEASURED; kind++) {
            struct probe *probe =
                kind < PROBES_MEASURED ? course->probes[seat][kind] : course->imports[seat];
            if (probe) {
                probe_note_power_loss(probe, machine);
            }
        }
    }
}

// Returns the next step, or the same.
static enum restart_step step_restart(struct course *course, const struct layout_restart *plan,
                                      struct restart *restart)
{
    static const char *const STOPS[] = {"is told to stop", "crashes", "loses its power"};
    struct machine *machine = machine_at(course, plan->seat);
    int64_t waited_ms = course->now_ms - restart->step_ms;
    switch (restart->step) {
    case RESTART_PLANNED:
        if (course->now_ms < plan->at_ms) {
            break;
        }
        tell(course, machine->index, STOPS[plan->kind]);
        if (plan->kind == STOP_CLEAN) {
            return RESTART_RESIGNING;
        }
        machine_crash(machine, plan->kind == STOP_CRASH);
        if (plan->kind == STOP_POWER_LOSS) {
            tell_probes(course, machine->index);
        }
        return RESTART_DOWN;
    case RESTART_RESIGNING:
        if (!clean_stop_resign(machine) && waited_ms < CLEAN_STOP_RESIGN_MS) {
            break;
        }
        clean_stop_begin(machine);
        return RESTART_STOPPING;
    case RESTART_STOPPING:
        if (!clean_stop_end(machine) && waited_ms < STOP_MS_MAX) {
            break;
        }
        machine_crash(machine, true);
        return RESTART_DOWN;
    case RESTART_DOWN:
        if (waited_ms < plan->down_ms) {
            break;
        }
        start_again(course, plan, restart);
        return RESTART_DONE;
    case RESTART_DONE:
        break;
    }
    return restart->step;
}

static void apply_restarts(struct course *course)
{
    for (unsigned i = 0; i < course->layout.restarts_count; i++) {
        struct restart *restart = &course->restarts[i];
        enum restart_step step = step_restart(course, &course->layout.restarts[i], restart);
        restart->step_ms = step != restart->step ? course->now_ms : restart->step_ms;
        restart->step = step;
    }
}

// --- Clients -------------------------------------------------------------------------------------

// Returns the seat at which a probe of this seat awaits its event.
static unsigned listener_of(const struct layout *layout, unsigned seat)
{
    unsigned other = seat;
    while (seats_have(layout->near, seat)) {
        other = (other + 1) % layout->seats_count;
        if (seats_have(layout->near, other)) {
            break;
        }
    }
    return other;
}

static bool is_untroubled(const struct layout *layout, unsigned seat)
{
    bool restarts = false;
    for (unsigned i = 0; i < layout->restarts_count; i++) {
        restarts |= layout->restarts[i].seat == seat;
    }
    return seats_have(layout->near, seat) && !restarts;
}

static void start_probes(struct course *course)
{
    struct world *world = course->world;
    const struct layout *layout = &course->layout;
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        unsigned other = listener_of(layout, seat);
        bool is_near = seats_have(layout->near, seat);
        for (enum probe_kind kind = 0; kind < PROBES_MEASURED; kind++) {
            const struct probe_config config = {
                .kind = kind,
                .machine = course->machines[seat],
                .other =
                    is_near || kind == PROBE_WORKER ? course->machines[other] : PROBE_NO_MACHINE,
                .may_lose_other = !is_untroubled(layout, other),
            };
            if (is_near || layout->far_kinds >> kind & 1) {
                course->probes[seat][kind] = probe_new(world, config);
            }
        }
    }
    if (!(layout->far_kinds >> PROBE_NUMBERED & 1)) { // these clients go to any member
        for (unsigned i = 0; i < world->numbered_count; i++) {
            numbered_client_stop(world->numbered[i]);
        }
        timer_client_stop(world->timer_client);
    }
}

static void start_imports(struct course *course)
{
    const struct layout *layout = &course->layout;
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        const struct probe_config config = {
            .kind = PROBE_IMPORT,
            .machine = course->machines[seat],
            .produce_bytes = layout->produce_bytes,
            .produces = layout->import_bytes[seat] / layout->produce_bytes,
        };
        course->imports[seat] = config.produces > 0 ? probe_new(course->world, config) : NULL;
        for (unsigned kind = 0; seats_have(layout->near, seat) && kind < PROBES_MEASURED; kind++) {
            probe_reset_gap(course->probes[seat][kind]);
        }
        for (unsigned other = 0; other < layout->seats_count; other++) {
            line_between(course, seat, other)->carried_bytes = 0;
        }
    }
}

static void free_probes(struct course *course)
{
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        for (unsigned kind = 0; kind < PROBES_MEASURED; kind++) {
            probe_free(course->probes[seat][kind]);
        }
        probe_free(course->imports[seat]);
    }
}

static bool are_imports_everywhere(const struct course *course)
{
    for (unsigned a = 0; a < course->layout.seats_count; a++) {
        for (unsigned b = 0; course->imports[a] && b < course->layout.seats_count; b++) {
            const struct machine *machine = machine_at(course, b);
            struct event_id end = probe_import_end(course->imports[a]);
            if (event_id_is_none(end) || !machine->is_up ||
                !version_vector_covers(&machine->store->published.vector, end)) {
                return false;
            }
        }
    }
    return true;
}

// Whether an import has all its answers, and the imports have not arrived.
static bool has_backlog(const struct course *course)
{
    bool is_answered = false;
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        const struct probe *import = course->imports[seat];
        is_answered |= import && !event_id_is_none(probe_import_end(import));
    }
    return is_answered && !are_imports_everywhere(course);
}

// --- The judge -----------------------------------------------------------------------------------

// On a narrow line, a member that returns first fetches what it has missed.
static int64_t catch_up_ms(const struct course *course, int64_t absent_ms)
{
    const struct layout *layout = &course->layout;
    return layout_slowest_kbit(layout, layout->near) < KBIT_UNLIMITED / SEATS_MAX ? absent_ms / 2
                                                                                  : 0;
}

// Seven members have five voters, so a majority of the members may have only two.
static bool have_most_voters(const struct course *course, unsigned seats)
{
    struct series_status series = {0};
    uint32_t count = 0;
    replica_series(machine_at(course, (unsigned)__builtin_ctz(seats))->service->cluster->replica,
                   &series);
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        for (uint32_t i = 0; seats_have(seats, seat) && i < series.voters.count; i++) {
            count += series.voters.items[i].actor == machine_at(course, seat)->identity.actor;
        }
    }
    return 2 * count > series.voters.count;
}

// Returns the seats that are a well-connected majority now, or 0.
static unsigned find_judged(const struct course *course)
{
    const struct layout *layout = &course->layout;
    unsigned seats = layout->near & ~find_absent(course);
    for (const struct layout_cut *cut = layout->cuts; cut < layout->cuts + layout->cuts_count;
         cut++) {
        int64_t until_ms = 0;
        for (unsigned a = 0; a < layout->seats_count; a++) {
            for (unsigned b = 0; seats_have(layout->near, a) && b < layout->seats_count; b++) {
                until_ms = MAX(until_ms, seats_have(layout->near, b) ? cut->until_ms[a][b] : 0);
            }
        }
        int64_t absent_ms = until_ms + REDIAL_MS - cut->from_ms;
        if (until_ms > 0 && course->now_ms >= cut->from_ms &&
            course->now_ms < cut->from_ms + absent_ms + catch_up_ms(course, absent_ms)) {
            seats &= layout_is_majority(layout, seats & cut->side) ? cut->side : ~cut->side;
        }
    }
    return layout_is_majority(layout, seats) && have_most_voters(course, seats) ? seats : 0;
}

static bool are_all_lines_up(const struct course *course)
{
    unsigned troubled = find_absent(course);
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        troubled |= find_cut_off(course, seat);
    }
    return troubled == 0;
}

static void watch_causes(struct course *course)
{
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        const struct machine *machine = machine_at(course, seat);
        uint64_t skipped =
            machine->is_up ? atomic_load(&machine->service->counters->metrics.causes_skipped) : 0;
        if (skipped <= course->skipped[seat]) {
            continue;
        }
        bool is_wrong = are_all_lines_up(course);
        if (is_wrong ? !seats_have(course->skipping, seat) : course->skipped[seat] == 0) {
            tell(course, machine->index,
                 is_wrong ? "gives a cause up, although all lines are up" : "gives a cause up");
        }
        course->skipping |= (unsigned)is_wrong << seat;
        course->skipped[seat] = skipped;
    }
}

static bool is_held_nearby(const struct course *course, struct event_id id)
{
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        const struct machine *machine = machine_at(course, seat);
        if (seats_have(course->layout.near, seat) && machine->is_up &&
            version_vector_covers(&machine->store->published.vector, id)) {
            return true;
        }
    }
    return false;
}

// A job can overtake its event just before the writer is cut off or stops.
static bool has_lost_job(const struct course *course, unsigned seat)
{
    const struct machine *machine = machine_at(course, seat);
    unsigned gone = find_cut_off(course, seat) | find_absent(course);
    for (unsigned other = 0; machine->is_up && other < course->layout.seats_count; other++) {
        uint16_t actor = machine_at(course, other)->identity.actor;
        uint64_t job = version_vector_get(&machine->service->node->causes.relayed, actor);
        if (job > 0 && (seats_have(gone, other) || find_cut_off(course, other) != 0) &&
            !is_held_nearby(course, (struct event_id){job, actor})) {
            return true;
        }
    }
    return false;
}

// A member that starts after a crash, and lacks an answer, cannot know which jobs it had relayed.
// So its new events follow all that the others reported, which may be the end of a backlog.
static void watch_guesses(struct course *course)
{
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        const struct machine *machine = machine_at(course, seat);
        if (!machine->is_up || !atomic_load(&machine->node->causes.has_overtaken)) {
            course->guessing &= ~(1U << seat);
        } else if (!machine->service->cluster->causes.knows_relayed) {
            course->guessing |= 1U << seat;
        }
    }
}

// Returns the leader's seat as a set, which is empty if there is no leader.
static unsigned watch_leader(struct course *course)
{
    const struct machine *leader = timer_book_leader(course->world);
    unsigned seats = 0;
    if (leader && leader != course->leader) {
        tell(course, leader->index, "leads");
    }
    course->leader = leader;
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        seats |= (unsigned)(machine_at(course, seat) == leader) << seat;
    }
    return seats;
}

// A leader that still reaches a majority stays, and nobody relays requests to it. Returns the seats
// that then have no leader, whatever the backlog.
static unsigned find_leaderless(const struct course *course, unsigned leader)
{
    if (leader == 0) {
        return 0;
    }
    unsigned seat = (unsigned)__builtin_ctz(leader);
    unsigned seats = find_unreached(&course->layout, seat) | find_cut_off(course, seat);
    return layout_is_majority(&course->layout, layout_all(&course->layout) & ~seats) ? seats : 0;
}

static void note_gap(struct course *course, unsigned seat, enum probe_kind kind,
                     struct hardship hardship)
{
    struct pause gap = {.ms = probe_take_gap_ms(course->probes[seat][kind]),
                        .ended_ms = course->now_ms};
    struct pause *worst = &course->worst[seat][kind];
    int64_t began_ms = gap.ended_ms - gap.ms - POLL_MS;
    hardship.has_lost_leader = course->leader_lost_ms >= began_ms;
    hardship.has_cut_leader = course->leader_cut_ms >= began_ms;
    hardship.has_cut_outsider = course->outsider_cut_ms >= began_ms;
    hardship.has_lost_job = course->job_lost_ms >= began_ms;
    hardship.has_outsiders = course->outsiders_ms >= began_ms;
    gap.bound_ms = gap_bound_ms(kind, hardship);
    course->gaps->ms[kind] = MAX(course->gaps->ms[kind], gap.ms);
    course->gaps->is_exceeded[kind] |= gap.ms > gap.bound_ms;
    if (gap.ms * worst->bound_ms >= worst->ms * gap.bound_ms) {
        *worst = gap;
    }
}

static void watch_gaps(struct course *course)
{
    const struct layout *layout = &course->layout;
    watch_guesses(course);
    unsigned judged = find_judged(course);
    unsigned leader = watch_leader(course);
    unsigned leaderless = find_leaderless(course, leader);
    const struct hardship hardship = {
        .is_drawn = course->world->options.sickness.condition == CONDITION_DRAWN,
        .frame_ms = (int64_t)(MAX(FRAME_BYTES, layout->produce_bytes) + STREAM_WINDOW) * 8 /
                    layout_slowest_kbit(layout, layout_all(layout)),
    };
    course->leader_lost_ms = leader & judged ? course->leader_lost_ms : course->now_ms;
    course->far_leader = leader & ~layout->near ? leader : course->far_leader;
    if (course->far_leader != 0 &&
        ((course->far_leader & find_absent(course)) ||
         find_cut_off(course, (unsigned)__builtin_ctz(course->far_leader)))) {
        course->leader_cut_ms = course->now_ms;
    }
    course->outsiders_ms = judged == layout_all(layout) ? course->outsiders_ms : course->now_ms;
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        if (seats_have(layout->near, seat) && has_lost_job(course, seat)) {
            course->job_lost_ms = course->now_ms;
        }
        if (!seats_have(layout->near, seat) &&
            (seats_have(find_absent(course), seat) || find_cut_off(course, seat) != 0)) {
            course->outsider_cut_ms = course->now_ms;
        }
        for (enum probe_kind kind = 0; seats_have(layout->near, seat) && kind < PROBES_MEASURED;
             kind++) {
            unsigned seats = probe_kind_needs_leader(kind) ? judged & ~leaderless : judged;
            if (seats_have(seats & ~course->guessing, seat) &&
                (!probe_kind_listens(kind) || seats_have(seats, listener_of(layout, seat)))) {
                note_gap(course, seat, kind, hardship);
            } else {
                probe_reset_gap(course->probes[seat][kind]);
            }
        }
    }
}

// Tells the worst gap of each member if it exceeds its bound.
static void report_gaps(const struct course *course, enum probe_kind kind, struct reason *findings)
{
    bool is_exceeded = course->gaps->is_exceeded[kind];
    account_add(course->account, "  %-17s", probe_kind_name(kind));
    for (unsigned seat = 0; seat < course->layout.seats_count; seat++) {
        const struct pause *gap = &course->worst[seat][kind];
        if (gap->ms > gap->bound_ms) {
            account_add(course->account, " m%u %.2f to %.2f s (bound %.1f s);",
                        course->machines[seat], seconds_of(course, gap->ended_ms - gap->ms),
                        seconds_of(course, gap->ended_ms), (double)gap->bound_ms / 1000);
        }
    }
    account_add(course->account, " at most %.2f s\n", (double)course->gaps->ms[kind] / 1000);
    if (is_exceeded) {
        findings_add(findings, " A %s takes %" PRId64 " ms.", probe_kind_name(kind),
                     course->gaps->ms[kind]);
    }
}

static void judge(const struct course *course)
{
    const struct sickness sickness = course->world->options.sickness;
    struct reason findings = {0};
    if (course->skipping != 0) {
        findings_add(&findings, " A cause is given up while all lines are up.");
    }
    for (enum probe_kind kind = 0; course->layout.near != 0 && kind < PROBES_MEASURED; kind++) {
        report_gaps(course, kind, &findings);
    }
    if (findings.text[0] != '\0') {
        world_violation(course->world, "gaps", "A cluster of %u has a backlog (%s, %s).%s",
                        course->layout.seats_count, condition_name(sickness.condition),
                        role_name(sickness.role), findings.text);
    }
}

// --- The course ----------------------------------------------------------------------------------

static bool step(struct course *course)
{
    apply_cuts(course);
    apply_restarts(course);
    bool is_well = world_pass(course->world, POLL_MS);
    course->now_ms += POLL_MS;
    watch_causes(course);
    watch_gaps(course);
    return is_well;
}

static bool are_faults_over(const struct course *course)
{
    bool are_over = are_all_lines_up(course);
    for (unsigned i = 0; i < course->layout.cuts_count; i++) {
        are_over &= course->now_ms >= course->layout.cuts[i].healed_ms;
    }
    for (unsigned i = 0; i < course->layout.restarts_count; i++) {
        are_over &= course->restarts[i].step == RESTART_DONE;
    }
    return are_over;
}

static void await_imports(struct course *course)
{
    const struct layout *layout = &course->layout;
    int64_t bytes = 0;
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        bytes += layout->import_bytes[seat];
    }
    int64_t bound_ms =
        ARRIVAL_MS_MIN + 3 * bytes * 8 / layout_slowest_kbit(layout, layout_all(layout));
    int64_t backlog_ms = 0;
    while (step(course) && !(are_imports_everywhere(course) && are_faults_over(course))) {
        backlog_ms += has_backlog(course) ? POLL_MS : 0;
        if (course->now_ms > bound_ms) {
            world_violation(course->world, "gaps", "a backlog has not arrived after %d s",
                            (int)(bound_ms / 1000));
        }
    }
    if (backlog_ms < BACKLOG_MS_MIN &&
        course->world->options.sickness.condition != CONDITION_DRAWN) {
        world_violation(course->world, "simulator", "the import leaves a backlog of only %d ms",
                        (int)backlog_ms);
    }
    course->gaps->crossings = count_crossings(course);
    if (!course->world->violation.check) {
        account_add(course->account, "  At %.2f s, all members have the imports.\n",
                    seconds_of(course, course->now_ms));
    }
    if (course->gaps->crossings > 0) {
        account_add(course->account, "  They have crossed a shared line %.2f times.\n",
                    course->gaps->crossings);
    }
}

void sites_run(struct world *world, struct gaps *gaps_out, struct account *account)
{
    struct course course = {.world = world,
                            .account = account,
                            .gaps = gaps_out,
                            .leader_lost_ms = INT64_MIN,
                            .leader_cut_ms = INT64_MIN,
                            .outsider_cut_ms = INT64_MIN,
                            .job_lost_ms = INT64_MIN,
                            .outsiders_ms = INT64_MIN};
    layout_draw(&world->options, &course.layout);
    unsigned count = world->machines_count;
    unsigned first = timer_book_leader(world)->index + count - course.layout.leader;
    for (unsigned seat = 0; seat < count; seat++) {
        course.machines[seat] = (first + seat) % count;
    }
    if (lay_lines(&course)) {
        world_pass(world, CHAIN_SETTLE_MS);
    }
    start_probes(&course);
    world_pass(world, WARM_UP_MS + world_between(world, 0, 500));
    course.start_ms = world->schedule.now.ns / 1000000;
    layout_describe(&course.layout, course.machines, course.start_ms, account);
    if (world->is_traced) {
        fputs(account->text, stdout);
    }
    for (unsigned seat = 0; seat < count; seat++) { // a chain has begun as a cut
        course.skipped[seat] =
            atomic_load(&machine_at(&course, seat)->service->counters->metrics.causes_skipped);
    }
    start_imports(&course);
    await_imports(&course);
    scenario_mend_paths(world);
    world_trace(world, "healed", 0, 0, 0);
    for (int64_t ms = 0; ms < HEALED_MS && world_pass(world, POLL_MS); ms += POLL_MS) {
        course.now_ms += POLL_MS;
        watch_causes(&course);
        watch_gaps(&course);
    }
    judge(&course);
    free_probes(&course);
}
