// The plots. Most leave the voters in different states, and then take away the only node that knows
// better: a slot is in the leader's log alone, and a bare majority has accepted it.
#include "server/session/node.h"
#include "storage/commit/commit.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/ambush_state.h"
#include "tests/simulation/faults/faults.h"
#include "tests/simulation/harness/memory.h"

enum {
    MS = 1000, // times are in microseconds
    WAIT = 1500 * MS,
    APPENDED = 1 * MS, // by then a leader with a sound disk has the chosen slot in its log
};

static unsigned between(struct ambush *ambush, unsigned low, unsigned high)
{
    return low + ambush_below(ambush, high - low);
}

static unsigned only(unsigned machine)
{
    return 1U << machine;
}

static unsigned first_of(unsigned set)
{
    return (unsigned)__builtin_ctz(set);
}

static struct machine *machine_at(const struct ambush *ambush, unsigned index)
{
    return ambush->world->machines[index];
}

static unsigned followers(const struct ambush *ambush)
{
    return ambush_voters(ambush) & ~only(ambush->target);
}

static bool has_slot(const struct peer_voting *message)
{
    return message->step == VOTING_ACCEPT && message->slot.length > 0;
}

static void let_only_lucky_accept(struct ambush *ambush, unsigned lucky)
{
    ambush->lucky = lucky;
    ambush_lose(ambush, only(ambush->target), EVERYBODY, LOST_ACCEPT);
    ambush_spare(ambush, only(ambush->target), lucky, LOST_ACCEPT);
}

// The machine is about to send the first message of a new round.
static bool begins_round(struct ambush *ambush, unsigned from, const struct peer_voting *message)
{
    if (from != ambush->target || message->step != VOTING_ACCEPT ||
        message->serial == ambush->serial) {
        return false;
    }
    ambush->serial = message->serial;
    return true;
}

// --- A leader falls in the middle of its rounds ------------------------------------------------

static void strike_begin(struct ambush *ambush);

// The former leader may still think that it leads.
static void strike_visit_old(struct ambush *ambush)
{
    ambush_visit(ambush, ambush->target);
    if (ambush_chance(ambush, 50)) {
        ambush_read(ambush, ambush->target, RARE_READ_AT_FORMER_LEADER);
    }
    ambush_after(ambush, ambush_finish, between(ambush, 50, 600) * MS);
}

static void strike_visit_new(struct ambush *ambush)
{
    ambush_visit(ambush, first_of(ambush_pick(ambush, ~only(ambush->target), 1)));
    ambush_after(ambush, ambush_finish, WAIT);
    ambush->on_answer = strike_visit_old;
}

// The leader's clock runs away from all others, and its promises with it.
static void leap(struct ambush *ambush)
{
    struct machine *machine = machine_at(ambush, ambush->target);
    if (machine->is_up) {
        machine->store->commit->clock += ambush_chance(ambush, 50) ? 1000 : 2 * COUNTER_LEASE_STEP;
        world_trace(ambush->world, "leap", machine->index, machine->store->commit->clock, 0);
    }
}

// The leader still hears the others. Its own messages arrive late, before the links time out.
static void fall_silent(struct ambush *ambush)
{
    ambush_hold(ambush, ambush->target, EVERYBODY, true);
    leap(ambush);
    ambush_visit(ambush, ambush->target);
    ambush_after(ambush, ambush_finish, between(ambush, 1400, 1900) * MS);
}

static void strike_fall(struct ambush *ambush)
{
    unsigned kind = ambush_below(ambush, 20);
    unsigned company = ambush_pick(ambush, followers(ambush), ambush_majority(ambush) > 2);
    unsigned fallen = only(ambush->target) | (ambush_chance(ambush, 50) ? company : 0);
    ambush_mend(ambush);
    if (kind < 3) {
        fall_silent(ambush);
        return;
    }
    ambush_isolate(ambush, fallen, kind >= 10);
    if (kind >= 17) {
        ambush_crash(ambush, ambush->target, between(ambush, 1, 500));
    }
    if (ambush_chance(ambush, 40) || (ambush->lucky == 0 && ambush_chance(ambush, 50))) {
        strike_begin(ambush); // at the next leader; this one returns when that one falls
    } else {
        ambush_after(ambush, strike_visit_new, between(ambush, 1, 300) * MS);
    }
}

static void strike_choose_lucky(struct ambush *ambush)
{
    unsigned count = ambush_majority(ambush) - 1;
    count -= count > 0 && ambush->rounds == 0 && ambush_chance(ambush, 30);
    let_only_lucky_accept(ambush, ambush_pick(ambush, followers(ambush), count));
}

static void strike_hear(struct ambush *ambush, unsigned from, const struct peer_voting *message)
{
    bool is_lucky_vote = message->step == VOTING_VOTE && (ambush->lucky >> from & 1);
    if (is_lucky_vote && ambush->crashes_voter && ambush->rounds == 0) {
        ambush->crashes_voter = false;
        ambush_crash(ambush, from, between(ambush, 1, 50));
    }
    if (!begins_round(ambush, from, message)) {
        return;
    }
    if (ambush->rounds == 0) {
        ambush_lose(ambush, only(from), EVERYBODY, LOST_ACCEPT | LOST_CHUNKS);
        ambush_after(ambush, strike_fall, ambush_chance(ambush, 85) ? APPENDED : 0);
        return;
    }
    ambush->rounds -= has_slot(message);
    if (ambush_chance(ambush, 50)) {
        strike_choose_lucky(ambush);
    }
}

static void strike_hear_first(struct ambush *ambush, unsigned from,
                              const struct peer_voting *message)
{
    if (!has_slot(message)) {
        return;
    }
    ambush->target = from;
    ambush->serial = message->serial;
    ambush->rounds = ambush_chance(ambush, 65) ? 0 : between(ambush, 1, 4);
    ambush->crashes_voter = ambush_chance(ambush, 25);
    strike_choose_lucky(ambush);
    if (ambush->rounds > 0) {
        ambush_lose(ambush, EVERYBODY, EVERYBODY, LOST_CHUNKS);
    }
    ambush_listen(ambush, strike_hear, strike_fall, (80 + 250 * ambush->rounds) * MS);
}

static void strike_begin(struct ambush *ambush)
{
    ambush_listen(ambush, strike_hear_first, ambush_finish, WAIT);
}

// The votes of one voter arrive when later rounds have begun.
static void strike_with_late_votes(struct ambush *ambush)
{
    unsigned late = ambush_pick(ambush, followers(ambush), 1);
    struct path *path = network_path(&ambush->world->network, first_of(late), ambush->target);
    path->latency_ns = (int64_t)between(ambush, 40, 120) * 1000000;
    world_trace(ambush->world, "slow path", first_of(late), ambush->target,
                (uint64_t)path->latency_ns);
    ambush_visit(ambush, ambush->target);
    ambush_after(ambush, strike_begin, 5 * MS);
}

// The next leader finds its index behind its log.
static void strike_with_slow_indexes(struct ambush *ambush)
{
    for (unsigned i = 0; i < ambush->world->machines_count; i++) {
        if (i != ambush->target) {
            machine_stall_index(machine_at(ambush, i), between(ambush, 500, 1200));
        }
    }
    ambush_visit(ambush, ambush->target);
    ambush_after(ambush, strike_begin, 5 * MS);
}

// --- A candidate lags behind -------------------------------------------------------------------

// Only a voter without the slot stands, and the voters that accepted the slot do not hear it.
static void lagging_restart(struct ambush *ambush)
{
    unsigned candidate = ambush_pick(ambush, followers(ambush) & ~ambush->lucky, 1);
    ambush_lose(ambush, EVERYBODY, EVERYBODY, LOST_PREPARE);
    ambush_spare(ambush, candidate, ~ambush->lucky, LOST_PREPARE);
    ambush_lose(ambush, EVERYBODY, only(ambush->target), LOST_ACCEPT);
    ambush_crash(ambush, ambush->target, 1);
    ambush_after(ambush, ambush_finish, between(ambush, 700, 1200) * MS);
}

static void lagging_hear(struct ambush *ambush, unsigned from, const struct peer_voting *message)
{
    if (!begins_round(ambush, from, message)) {
        return;
    }
    if (ambush->lucky != 0) {
        ambush_lose(ambush, only(from), EVERYBODY, LOST_ACCEPT);
        ambush_after(ambush, lagging_restart, APPENDED);
    } else if (has_slot(message)) {
        let_only_lucky_accept(ambush,
                              ambush_pick(ambush, followers(ambush), ambush_majority(ambush) - 1));
        ambush_lose(ambush, EVERYBODY, EVERYBODY, LOST_CHUNKS);
    }
}

static void lagging_begin(struct ambush *ambush)
{
    ambush_listen(ambush, lagging_hear, ambush_finish, WAIT);
    ambush_visit(ambush, ambush->target);
}

// --- An old ACCEPT arrives after a new one -----------------------------------------------------
// Of three voters, the leader crashes before it has recorded its slot, whose ACCEPT is delayed on
// the way to `other`. The third voter is elected without `other`, gets its own slot chosen with it,
// and falls. Then the old ACCEPT arrives.

static unsigned third(const struct ambush *ambush)
{
    return followers(ambush) & ~only(ambush->other);
}

static void delayed_fall(struct ambush *ambush)
{
    ambush_mend(ambush);
    ambush_isolate(ambush, third(ambush), true);
    ambush_after(ambush, ambush_finish, WAIT);
}

static void delayed_release(struct ambush *ambush)
{
    ambush_spare(ambush, only(ambush->target), EVERYBODY, LOST_ACCEPT);
    ambush_hold(ambush, ambush->target, only(ambush->other), false);
    ambush_after(ambush, delayed_fall, APPENDED);
}

static void delayed_hear_new(struct ambush *ambush, unsigned from,
                             const struct peer_voting *message)
{
    if (message->step != VOTING_ACCEPT || from == ambush->target) {
        return;
    }
    if (ambush->serial == 0) {
        ambush->serial = message->serial;
    } else if (message->serial != ambush->serial) {
        ambush_lose(ambush, only(from), EVERYBODY, LOST_ACCEPT);
        ambush_after(ambush, delayed_release, APPENDED);
    }
}

static void delayed_hear_old(struct ambush *ambush, unsigned from,
                             const struct peer_voting *message)
{
    if (from != ambush->target || !has_slot(message)) {
        return;
    }
    ambush_hold(ambush, from, only(ambush->other), true);
    ambush_hold(ambush, ambush->other, only(from), true); // or it would learn of the crash
    ambush_lose(ambush, EVERYBODY, EVERYBODY, LOST_PREPARE);
    ambush_spare(ambush, third(ambush), only(from), LOST_PREPARE);
    ambush_lose(ambush, EVERYBODY, EVERYBODY, LOST_ACCEPT);
    ambush_spare(ambush, third(ambush), only(ambush->other), LOST_ACCEPT);
    ambush_crash(ambush, from, 1);
    ambush->serial = 0;
    ambush_listen(ambush, delayed_hear_new, ambush_finish, WAIT);
}

static void delayed_begin(struct ambush *ambush)
{
    ambush->other = first_of(ambush_pick(ambush, followers(ambush), 1));
    ambush_listen(ambush, delayed_hear_old, ambush_finish, WAIT);
    ambush_visit(ambush, ambush->target);
}

// --- A crash right after an answer -------------------------------------------------------------

static void answered_read(struct ambush *ambush)
{
    unsigned machine =
        ambush_chance(ambush, 50) ? ambush->answered : first_of(ambush_pick(ambush, EVERYBODY, 1));
    ambush_read(ambush, machine, RARE_READ_AFTER_RESTART);
    ambush_after(ambush, ambush_chance(ambush, 60) ? answered_read : ambush_finish, 100 * MS);
}

static void answered_crash(struct ambush *ambush)
{
    struct world *world = ambush->world;
    unsigned set = only(ambush->answered) | (ambush_chance(ambush, 50) ? ambush_voters(ambush) : 0);
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = machine_at(ambush, i);
        if ((set >> i & 1) && machine->is_up) {
            machine_crash(machine, ambush_chance(ambush, 30));
            schedule_set(&world->schedule, &machine->start,
                         world_after_ms(world, between(ambush, 1, 200)));
        }
    }
    ambush_after(ambush, answered_read, between(ambush, 20, 300) * MS);
}

static void answered_begin(struct ambush *ambush)
{
    ambush_after(ambush, ambush_finish, WAIT);
    ambush->on_answer = answered_crash;
}

// --- A read at a node that lacks the last answer's events --------------------------------------

static void behind_read(struct ambush *ambush)
{
    ambush_read(ambush, ambush->other, RARE_READ_AT_LAGGING_NODE);
    // The leader may fall during the read's round.
    if (ambush_chance(ambush, 30)) {
        ambush_after(ambush, strike_fall, ambush_below(ambush, APPENDED));
    } else {
        ambush_after(ambush, ambush_finish, between(ambush, 5, 200) * MS);
    }
}

// Either the node's log or its index lags behind.
static void behind_begin(struct ambush *ambush)
{
    ambush->other = first_of(ambush_pick(ambush, ~only(ambush->target), 1));
    if (ambush_chance(ambush, 30)) {
        machine_stall_index(machine_at(ambush, ambush->other), between(ambush, 100, 600));
    } else {
        ambush_lose(ambush, EVERYBODY, only(ambush->other), LOST_ACCEPT | LOST_CHUNKS);
    }
    ambush_after(ambush, ambush_finish, WAIT);
    ambush->on_answer = behind_read;
    ambush_visit(ambush, ambush->target);
}

// --- A voter restarts between its promise and the old leader's ACCEPT --------------------------

static void promised_hear(struct ambush *ambush, unsigned from, const struct peer_voting *message)
{
    if (message->step == VOTING_VOTE && (message->flags & VOTING_GRANTED) && ambush->serial != 0) {
        world_note(ambush->world, RARE_CRASH_AFTER_PROMISE);
        ambush_crash(ambush, from, 1);
        ambush_hold(ambush, ambush->target, EVERYBODY, false);
        ambush_after(ambush, strike_visit_old, between(ambush, 2, 100) * MS);
    }
    if (message->step == VOTING_PREPARE) {
        ambush->serial = message->serial;
    }
}

// The followers lose their links to the leader, which does not notice it.
static void promised_begin(struct ambush *ambush)
{
    ambush_isolate(ambush, only(ambush->target), false);
    ambush_listen(ambush, promised_hear, ambush_finish, WAIT);
}

// --- The power fails while the voters write a slot ---------------------------------------------

static void outage_hear(struct ambush *ambush, unsigned from, const struct peer_voting *message)
{
    if (has_slot(message)) {
        ambush->answered = from;
        ambush_after(ambush, answered_crash, ambush_below(ambush, APPENDED));
    }
}

static void outage_begin(struct ambush *ambush)
{
    ambush_listen(ambush, outage_hear, ambush_finish, WAIT);
    ambush_visit(ambush, ambush->target);
}

// --- The leader's clock is wrong by years ------------------------------------------------------

static void misdated_begin(struct ambush *ambush)
{
    const int64_t YEARS_MS = 10LL * 365 * 24 * 3600 * 1000;
    bool is_ahead = ambush_chance(ambush, 50);
    world_trace(ambush->world, "wrong clock", ambush->target, is_ahead ? YEARS_MS / 3600000 : 0,
                !is_ahead);
    world_note(ambush->world, RARE_LEADER_CLOCK_WRONG);
    machine_set_clock(machine_at(ambush, ambush->target), is_ahead ? YEARS_MS : -YEARS_MS);
    ambush_visit(ambush, ambush->target);
    ambush_after(ambush, strike_begin, 5 * MS);
}

// --- The operator seals a series that is in use ------------------------------------------------

static void sealed_visit(struct ambush *ambush)
{
    bool goes_on = --ambush->rounds > 0 && !admin_is_idle(ambush->world->admin);
    ambush_visit(ambush, ambush->target);
    ambush_after(ambush, goes_on ? sealed_visit : ambush_finish, 100 * MS);
}

// The member that seals is far away, so the others are fenced for a while.
static void sealed_begin(struct ambush *ambush)
{
    struct world *world = ambush->world;
    unsigned far = ambush_pick(ambush, ~only(ambush->target), 1);
    unsigned asked = far != 0 ? first_of(far) : ambush->target;
    for (unsigned to = 0; to < world->machines_count; to++) {
        if (to != asked) {
            network_path(&world->network, asked, to)->latency_ns = 150 * 1000000LL;
        }
    }
    admin_order(world->admin, CLUSTER_RETIRE, series_book_newest(&world->series)->id.actor, asked);
    ambush->rounds = 20;
    ambush_after(ambush, sealed_visit, 200 * MS);
}

// --- Two leaders, with one voter between them --------------------------------------------------

static void bridged_leap(struct ambush *ambush)
{
    ambush_hold(ambush, ambush->target, EVERYBODY, true);
    leap(ambush);
    ambush_after(ambush, ambush_finish, WAIT);
}

// The old leader can get the new leader's slots from `other`, and hears nothing of the election.
static void bridged_open(struct ambush *ambush)
{
    ambush_hold(ambush, ambush->target, only(ambush->other), false);
    ambush_after(ambush, bridged_leap, 200 * MS);
}

static void bridged_hear(struct ambush *ambush, unsigned from, const struct peer_voting *message)
{
    if (from != ambush->target && message->step == VOTING_ACCEPT) {
        ambush_after(ambush, bridged_open, 10 * MS);
    }
}

static void bridged_begin(struct ambush *ambush)
{
    struct world *world = ambush->world;
    ambush->other = first_of(ambush_pick(ambush, followers(ambush), 1));
    unsigned rival = first_of(third(ambush));
    ambush_hold(ambush, ambush->target, EVERYBODY, true);
    network_sever(&world->network, ambush->target, rival, true);
    ambush_lose(ambush, only(ambush->other), EVERYBODY, LOST_PREPARE);
    for (unsigned i = 0; i < world->numbered_count; i++) {
        numbered_client_visit(world->numbered[i], rival);
    }
    ambush_listen(ambush, bridged_hear, ambush_finish, WAIT + 300 * MS);
}

// --- Several voters are added at once ----------------------------------------------------------
// The old followers accept the TERM that adds them, and hear nothing after it. The leader has one
// more slot chosen, by the new voters, and falls. Only the old followers may stand.

static unsigned unstarted(const struct ambush *ambush)
{
    unsigned set = 0;
    for (unsigned i = 0; i < ambush->world->machines_count; i++) {
        const struct machine *machine = machine_at(ambush, i);
        set |= machine->life == 0 && !happening_is_set(&machine->start) ? only(i) : 0;
    }
    return set;
}

static void growth_fall(struct ambush *ambush)
{
    ambush_spare(ambush, EVERYBODY, EVERYBODY, LOST_ACCEPT);
    ambush_lose(ambush, ambush->lucky, EVERYBODY, LOST_PREPARE);
    ambush_isolate(ambush, only(ambush->target), true);
    ambush_after(ambush, ambush_finish, WAIT);
}

static void growth_hear(struct ambush *ambush, unsigned from, const struct peer_voting *message)
{
    struct chunk_header header;
    if (!begins_round(ambush, from, message)) {
        return;
    }
    if (ambush->stage == GROWTH_BEFORE && has_slot(message)) {
        memory_must(chunk_header_parse(message->slot, &header));
        ambush->stage = header.flags & CHUNK_HAS_SYSTEM ? GROWTH_TERM : GROWTH_BEFORE;
    } else if (ambush->stage == GROWTH_TERM) {
        ambush_lose(ambush, EVERYBODY, ~ambush->lucky, LOST_ACCEPT | LOST_CHUNKS);
        ambush->stage = GROWTH_CHANGED;
    } else if (ambush->stage == GROWTH_CHANGED && has_slot(message)) {
        ambush->stage = GROWTH_SLOT;
    } else if (ambush->stage == GROWTH_SLOT) {
        ambush_lose(ambush, only(from), EVERYBODY, LOST_ACCEPT | LOST_CHUNKS);
        ambush_after(ambush, growth_fall, APPENDED);
    }
}

// A round stays open until all newcomers can vote.
static void growth_wait(struct ambush *ambush)
{
    bool are_able = true;
    for (unsigned i = 0; i < ambush->world->machines_count; i++) {
        const struct node *node = machine_at(ambush, i)->node;
        are_able &= node && atomic_load(&node->view.may_produce);
    }
    if (!are_able && --ambush->rounds > 0) {
        ambush_after(ambush, growth_wait, 100 * MS);
        return;
    }
    ambush_spare(ambush, EVERYBODY, EVERYBODY, LOST_VOTE);
    ambush->stage = GROWTH_BEFORE;
    ambush_listen(ambush, growth_hear, ambush_finish, WAIT);
}

static void growth_begin(struct ambush *ambush)
{
    struct world *world = ambush->world;
    ambush->lucky = unstarted(ambush);
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (ambush->lucky >> i & 1) {
            schedule_set(&world->schedule, &machine_at(ambush, i)->start, world->schedule.now);
        }
    }
    ambush_lose(ambush, EVERYBODY, only(ambush->target), LOST_VOTE);
    ambush_visit(ambush, ambush->target);
    ambush->rounds = 30;
    ambush_after(ambush, growth_wait, 100 * MS);
}

// --- A voter's disk goes back, and its node knows it -------------------------------------------

static uint32_t own_chunks(const uint32_t *held, uint32_t count, uint16_t actor)
{
    return actor < count ? held[actor] : 0;
}

// The log loses its newest writes, as when its last file is missing. The voters that lag behind
// could elect a leader with the node's help, while the old leader is not heard.
static void forgetful_restore(struct ambush *ambush)
{
    struct world *world = ambush->world;
    struct machine *machine = machine_at(ambush, ambush->other);
    struct snapshot *snapshot = ambush->snapshot;
    uint16_t actor = machine->identity.actor;
    machine_crash(machine, true);
    schedule_set(&world->schedule, &machine->start, world_after_ms(world, between(ambush, 1, 20)));
    // Without a member to ask, the node takes its next ids from its clock, which must be right.
    bool lacks_clock = world->options.clock_jumps && check_is_only_member(world, machine);
    // Losing plain events as well would need a rescue.
    if (!lacks_clock && history_strand(&world->history, actor)->chunks_count ==
                            own_chunks(snapshot->held, snapshot->held_count, actor)) {
        snapshot->identity = machine->identity;
        machine_restore(machine, snapshot);
        ambush->snapshot = NULL;
        machine->may_have_lost = true;
        // A node cannot notice a snapshot of its volume, so the operator tells it.
        machine->is_last = !world->options.clock_jumps && ambush_chance(ambush, 30);
        machine->is_restored = !machine->is_last;
        world_trace(world, "restored", machine->index, 0, 0);
    }
    ambush_crash(ambush, ambush->target, 1);
    ambush_spare(ambush, EVERYBODY, EVERYBODY, LOST_ACCEPT);
    ambush_lose(ambush, only(ambush->target), EVERYBODY, LOST_PREPARE | LOST_VOTE);
    ambush_after(ambush, ambush_finish, between(ambush, 900, 1500) * MS);
}

static void forgetful_starve(struct ambush *ambush)
{
    unsigned rest = followers(ambush) & ~only(ambush->other);
    unsigned count = ambush_majority(ambush) > 2 ? ambush_majority(ambush) - 2 : 0;
    let_only_lucky_accept(ambush, only(ambush->other) | ambush_pick(ambush, rest, count));
    ambush_lose(ambush, only(ambush->target), EVERYBODY, LOST_CHUNKS);
    ambush_lose(ambush, ambush->lucky, EVERYBODY, LOST_CHUNKS);
    ambush_after(ambush, ambush_finish, WAIT);
    ambush->on_answer = forgetful_restore;
    ambush_visit(ambush, ambush->target);
}

static void forgetful_begin(struct ambush *ambush)
{
    struct world *world = ambush->world;
    ambush->other = first_of(ambush_pick(ambush, followers(ambush), 1));
    struct machine *machine = machine_at(ambush, ambush->other);
    machine_crash(machine, true);
    ambush->snapshot = machine_snapshot(machine);
    world_trace(world, "backup", machine->index, 0, 0);
    schedule_set(&world->schedule, &machine->start, world_after_ms(world, 1));
    ambush_after(ambush, forgetful_starve, 400 * MS);
}

// --- The leader's disk is lost -----------------------------------------------------------------

static void wiped_wipe(struct ambush *ambush)
{
    struct machine *machine = machine_at(ambush, ambush->target);
    if (machine->is_up && !check_is_only_member(ambush->world, machine)) {
        ambush->has_lost_disk = true;
        faults_wipe(machine);
    }
    ambush_after(ambush, ambush_finish, 10 * MS);
}

static void wiped_hear(struct ambush *ambush, unsigned from, const struct peer_voting *message)
{
    if (!begins_round(ambush, from, message)) {
        return;
    }
    if (ambush->lucky != 0) {
        ambush_lose(ambush, only(from), EVERYBODY, LOST_ACCEPT | LOST_CHUNKS);
        ambush_after(ambush, wiped_wipe, 3 * APPENDED);
    } else if (has_slot(message)) {
        ambush->lucky = EVERYBODY;
    }
}

static void wiped_begin(struct ambush *ambush)
{
    ambush_listen(ambush, wiped_hear, ambush_finish, WAIT);
    ambush_visit(ambush, ambush->target);
}

// --- The choice --------------------------------------------------------------------------------

static bool are_all_settled(const struct ambush *ambush)
{
    const struct world *world = ambush->world;
    bool are_settled = admin_is_idle(world->admin);
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        are_settled &= machine->is_up && machine->identity.actor != 0 && !machine->is_restored &&
                       !machine->is_last;
    }
    return are_settled;
}

void ambush_begin_plot(struct ambush *ambush)
{
    ambush->target = ambush->leader;
    ambush->lucky = 0;
    ambush->serial = 0;
    unsigned others = (unsigned)__builtin_popcount(followers(ambush));
    bool is_short_run = ambush->world->options.scenario == SCENARIO_VOTING;
    bool may_seal = ambush_voters(ambush) != 0 && admin_is_idle(ambush->world->admin);
    bool may_lose =
        is_short_run && others > 0 && !ambush->world->options.damage && are_all_settled(ambush);
    const struct {
        plot_step *begin;
        unsigned weight;
    } plots[] = {
        {answered_begin, 2},
        {outage_begin, 1},
        {behind_begin, others > 0 ? 2 : 0},
        {promised_begin, others > 1 ? 1 : 0},
        {misdated_begin, others > 0 && is_short_run && ambush->world->options.clock_jumps ? 2 : 0},
        {strike_begin, others > 0 ? 8 : 0},
        {strike_with_late_votes, others > 1 ? 2 : 0},
        {strike_with_slow_indexes, others > 0 && is_short_run ? 1 : 0},
        {lagging_begin, others > 1 ? 2 : 0},
        {bridged_begin, others == 2 && is_short_run ? 2 : 0},
        {growth_begin, unstarted(ambush) != 0 && may_seal ? 10 : 0},
        {delayed_begin, others == 2 ? 2 : 0},
        {sealed_begin, may_seal ? 1 : 0},
        {forgetful_begin, may_lose ? 2 : 0},
        {wiped_begin, !may_lose || ambush->has_lost_disk ? 0
                      : others == 1                      ? 8
                                                         : 1},
    };
    unsigned total = 0;
    plot_step *begin = NULL;
    for (size_t i = 0; i < sizeof plots / sizeof *plots; i++) {
        total += plots[i].weight;
        begin = ambush_below(ambush, total) < plots[i].weight ? plots[i].begin : begin;
    }
    begin(ambush);
}
