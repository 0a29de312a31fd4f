// The means of the plots. Besides the faults of machines and paths, single messages can be lost:
// voters drop messages themselves when they are busy, so voting must tolerate that. A link that
// has lost chunks is cut when the plot ends, because TCP cannot go on after a gap either.
#include "tests/simulation/faults/ambush_state.h"

#include <stdlib.h>

#include "proto/wire/peer_wire.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/harness/memory.h"

enum { RANDOM_SALT = 0xa3b05 };

// --- Steps -------------------------------------------------------------------------------------

static void on_next(struct happening *happening)
{
    struct ambush *ambush = container_of(happening, struct ambush, next);
    ambush->listener = NULL;
    ambush->on_answer = NULL;
    ambush->step(ambush);
}

void ambush_listen(struct ambush *ambush, plot_listener *listener, plot_step *step, int64_t us)
{
    ambush->listener = listener;
    ambush->on_answer = NULL;
    ambush->step = step;
    schedule_set(&ambush->world->schedule, &ambush->next, world_after(ambush->world, us * 1000));
}

void ambush_after(struct ambush *ambush, plot_step *step, int64_t us)
{
    ambush_listen(ambush, NULL, step, us);
}

void ambush_finish(struct ambush *ambush)
{
    unsigned pause_ms = ambush->world->options.scenario == SCENARIO_VOTING ? 700 : 6000;
    ambush_mend(ambush);
    snapshot_free(ambush->snapshot);
    ambush->snapshot = NULL;
    ambush_after(ambush, ambush_begin_plot, 1000LL * ambush_below(ambush, pause_ms));
}

void ambush_see_message(struct ambush *ambush, unsigned from, unsigned to,
                        const struct peer_voting *message)
{
    if (message->step == VOTING_ACCEPT) {
        ambush->leader = from;
    }
    if (ambush->listener) {
        ambush->listener(ambush, from, message);
    }
}

void ambush_see_answer(struct ambush *ambush, const struct operation *operation)
{
    if (ambush->on_answer && operation->verdict.outcome == OUTCOME_STORED) {
        ambush->answered = operation->machine;
        ambush->name = operation->intent.name;
        ambush_after(ambush, ambush->on_answer, 0);
    }
}

// --- Sets of machines --------------------------------------------------------------------------

unsigned ambush_voters(const struct ambush *ambush)
{
    const struct world *world = ambush->world;
    const struct term_event *term = series_book_newest(&world->series);
    unsigned set = 0;
    for (unsigned i = 0; term && i < world->machines_count; i++) {
        set |= voters_find(&term->voters, world->machines[i]->identity.actor) ? 1U << i : 0;
    }
    return set;
}

unsigned ambush_majority(const struct ambush *ambush)
{
    const struct term_event *term = series_book_newest(&ambush->world->series);
    return term ? voters_majority(&term->voters) : 1;
}

unsigned ambush_pick(struct ambush *ambush, unsigned set, unsigned count)
{
    set &= (1U << ambush->world->machines_count) - 1;
    while ((unsigned)__builtin_popcount(set) > count) {
        set &= ~(1U << ambush_below(ambush, ambush->world->machines_count));
    }
    return set;
}

// --- Lost messages -----------------------------------------------------------------------------

static void set_lost(struct ambush *ambush, unsigned senders, unsigned receivers, unsigned clear,
                     unsigned set)
{
    for (unsigned from = 0; from < ambush->world->machines_count; from++) {
        for (unsigned to = 0; (senders >> from & 1) && to < ambush->world->machines_count; to++) {
            if (receivers >> to & 1) {
                ambush->lost[from][to] = (uint8_t)((ambush->lost[from][to] & ~clear) | set);
            }
        }
    }
}

void ambush_lose(struct ambush *ambush, unsigned senders, unsigned receivers, unsigned kinds)
{
    set_lost(ambush, senders, receivers, 0, kinds);
}

void ambush_spare(struct ambush *ambush, unsigned senders, unsigned receivers, unsigned kinds)
{
    set_lost(ambush, senders, receivers, kinds, 0);
}

bool ambush_screens(const struct ambush *ambush, unsigned from, unsigned to)
{
    return from < HOSTS_WITH_PATHS_MAX && to < HOSTS_WITH_PATHS_MAX && ambush->lost[from][to] != 0;
}

bool ambush_drops(struct ambush *ambush, unsigned from, unsigned to, struct bytes message)
{
    unsigned kinds = ambush->lost[from][to];
    uint8_t kind = message.length >= 2 ? message.data[1] : 0;
    bool is_lost = kind == PEER_CHUNKS && (kinds & LOST_CHUNKS);
    if (is_lost) {
        ambush->starved[to] |= 1U << from;
        ambush->world->health.machines[from].apart_ns[to] = ambush->world->schedule.now.ns;
    }
    if (kind == PEER_VOTING) {
        struct peer_scratch scratch = {0};
        struct peer_message decoded;
        struct reason reason;
        memory_must(peer_decode(message, &scratch, &decoded, &reason));
        is_lost = kinds >> decoded.voting.step & 1;
        peer_scratch_deinit(&scratch);
    }
    if (is_lost) {
        world_trace(ambush->world, "dropped", from, to, kind);
    }
    return is_lost;
}

// --- Paths and machines ------------------------------------------------------------------------

void ambush_isolate(struct ambush *ambush, unsigned set, bool is_told)
{
    struct world *world = ambush->world;
    world_trace(world, "partition", set, false, 0);
    for (unsigned a = 0; a < world->machines_count; a++) {
        for (unsigned b = 0; (set >> a & 1) && b < world->machines_count; b++) {
            if (!(set >> b & 1)) {
                network_path(&world->network, a, b)->is_blocked = true;
                network_path(&world->network, b, a)->is_blocked = true;
                network_sever(&world->network, a, b, is_told);
            }
        }
    }
    network_paths_changed(&world->network);
}

void ambush_hold(struct ambush *ambush, unsigned from, unsigned receivers, bool is_held)
{
    struct world *world = ambush->world;
    for (unsigned to = 0; to < world->machines_count; to++) {
        struct path *path = network_path(&world->network, from, to);
        if (to != from && (receivers >> to & 1)) {
            path->is_blocked = is_held;
            path->blocked_until = world->schedule.now;
            world_trace(world, "held", from, to, is_held);
        }
    }
    network_paths_changed(&world->network);
}

void ambush_mend(struct ambush *ambush)
{
    struct world *world = ambush->world;
    memset(ambush->lost, 0, sizeof ambush->lost);
    for (unsigned to = 0; to < world->machines_count; to++) {
        for (unsigned from = 0; from < world->machines_count; from++) {
            if (from != to) {
                network_mend_path(&world->network, from, to);
            }
            if (ambush->starved[to] >> from & 1) {
                network_sever(&world->network, from, to, true);
            }
        }
        ambush->starved[to] = 0;
    }
    network_paths_changed(&world->network);
    world_trace(world, "paths are sound", 0, 0, 0);
}

void ambush_crash(struct ambush *ambush, unsigned index, int64_t down_ms)
{
    struct machine *machine = ambush->world->machines[index];
    if (machine->is_up && !happening_is_set(&machine->crash)) {
        machine->keeps_power = true;
        machine_plan_crash(machine, ambush->world->schedule.now, down_ms * 1000000);
    }
}

void ambush_visit(struct ambush *ambush, unsigned machine)
{
    struct world *world = ambush->world;
    numbered_client_visit(world->numbered[ambush_below(ambush, world->numbered_count)], machine);
}

void ambush_read(struct ambush *ambush, unsigned machine, enum rare situation)
{
    struct world *world = ambush->world;
    struct numbered_client *client = world->numbered[ambush_below(ambush, world->numbered_count)];
    if (numbered_client_read(client, machine, ambush->name)) {
        world_note(world, situation);
    }
}

// --- Life --------------------------------------------------------------------------------------

struct ambush *ambush_new(struct world *world)
{
    struct ambush *ambush = memory_new(1, sizeof *ambush);
    ambush->world = world;
    ambush->next.happen = on_next;
    ambush->name = NAMES_PLAIN;
    random_init(&ambush->random, world->options.seed ^ RANDOM_SALT);
    return ambush;
}

void ambush_free(struct ambush *ambush)
{
    schedule_clear(&ambush->world->schedule, &ambush->next);
    snapshot_free(ambush->snapshot);
    free(ambush);
}

void ambush_start(struct ambush *ambush)
{
    if (ambush->world->options.ambushes) {
        ambush_after(ambush, ambush_begin_plot, 0);
    }
}

void ambush_end(struct ambush *ambush)
{
    if (ambush->world->options.ambushes) {
        ambush_finish(ambush);
        schedule_clear(&ambush->world->schedule, &ambush->next);
    }
}
