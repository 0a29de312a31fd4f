// Before a node that was a member produces, it asks the others what they hold of its own strand:
// a disk may have lost what was acknowledged, and ids must not be issued twice. What they hold
// beyond it is pulled back first; the clock goes above everything they remember. Who does not
// answer within start_wait is not waited for: a node that is alone is available. One that knows of
// no other member may have been restored from a time when there was none: it waits as long for the
// peers that it was given.
//
// The directory may be older than what this node has issued
// (docs/internals/decisions/02-ids-and-cursors.md). Where nobody else can know how far that went,
// ids jump ahead of it; where others can, and the directory was put there since the last run, one
// of them has to answer. Who has forgotten it as well says so (a restored cluster): when all have,
// they jump.

#include <stdio.h>
#include <stdlib.h>

#include "replication/replica_state.h"

static bool is_alone(const struct replica *replica)
{
    return membership_active_count(&replica->members) <= 1 && joining_knows_members(replica);
}

// Whether a configured peer may still turn out to be a member: all but those that said they are
// new.
static bool awaits_peers(const struct replica *replica)
{
    return !peers_have_answered(replica, PEERS_ARE_NEWCOMERS, NULL);
}

// Whether this disk may be older than what this node has issued, and no member has told it how far
// that went.
static bool has_forgotten(const struct replica *replica)
{
    const struct replica_config *config = &replica->config;
    return (config->is_restored || config->is_last) && !replica->starting.has_answer &&
           !joining_was_always_alone(replica) && !IS_PLANTED(PLANTED_RESTORED_ASKS_NOBODY);
}

// Whether another member has to say first what this node has issued.
static bool is_in_doubt(const struct replica *replica)
{
    return !replica->config.is_last && has_forgotten(replica);
}

// Whether no member is left that could say it.
static bool have_all_forgotten(const struct replica *replica)
{
    const struct round *round = &replica->starting.round;
    for (uint32_t i = 0; i < round->count; i++) {
        if (!round->members[i].has_forgotten) {
            return false;
        }
    }
    return true;
}

static void starting_end(struct replica *replica)
{
    struct starting_state *state = &replica->starting;
    state->phase = STARTING_DONE;
    replica->limits_changed = true;
    if (state->lacks_answers) {
        unconfirmed_begin(replica);
    }
    promises_clock_raised(replica); // none was made before
}

// The log must have reached this counter first. A mere request to raise its clock can still wait
// after other actions when the first produce arrives.
static uint64_t lowest_clock(const struct starting_state *state)
{
    return state->forgotten > state->promised ? state->forgotten : state->promised;
}

// Goes on when this disk has all that others hold of its strand, or when nobody is there to ask.
static void starting_go_on(struct replica *replica)
{
    struct starting_state *state = &replica->starting;
    bool was_alone = joining_was_always_alone(replica) || joining_is_alone_since_restore(replica);
    bool is_unheard = has_forgotten(replica) || (!state->has_answer && was_alone);
    round_close(&state->round);
    alarm_clear(&replica->alarms, ALARM_RESTORED, 0);
    if (is_unheard && !IS_PLANTED(PLANTED_RESTORED_REPEATS)) {
        state->forgotten = state->unheard;
    }
    if (joining_is_anew(replica)) {
        state->forgotten = anew_clock(replica); // it may have crashed before its jump
    }
    uint64_t heard = promises_heard(replica, replica->actor); // perhaps without an answer
    state->promised = heard > state->promised ? heard : state->promised;
    uint64_t ticked = ticks_counter_at_start(replica);
    state->promised = ticked > state->promised ? ticked : state->promised;
    if (lowest_clock(state) > replica->clock) {
        state->phase = STARTING_JUMPING;
        push(replica, REPLICA_JUMP)->counter = lowest_clock(state);
        return;
    }
    starting_end(replica);
}

void starting_raised(struct replica *replica)
{
    if (replica->starting.phase == STARTING_JUMPING &&
        replica->clock >= lowest_clock(&replica->starting)) {
        starting_end(replica);
    }
}

void starting_start(struct replica *replica)
{
    struct starting_state *state = &replica->starting;
    state->unheard = replica->config.clock_unheard;
    runs_start(replica);
    unconfirmed_start(replica);
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_retired = self && self->is_retired;
    // One that is being admitted has a strand too, if the disk has lost that it was done.
    bool is_member = joining_is_member(replica);
    if (replica->actor == 0 || is_retired) {
        return;
    }
    bool has_nobody = is_alone(replica) && !awaits_peers(replica) && !is_in_doubt(replica);
    if (is_member && (has_nobody || joining_is_anew(replica))) {
        starting_go_on(replica);
        return;
    }
    if (is_in_doubt(replica) && !state->is_copy) {
        alarm_raise(&replica->alarms, ALARM_RESTORED, 0,
                    "this data directory was copied, moved or restored from a backup, and no other "
                    "member has confirmed yet what this node issued since. Start a member it can "
                    "reach; if none is left, start this node with --last-member");
    }
    state->phase = STARTING_COMPARING;
    state->since = replica->now;
    round_open(replica, &state->round, ASK_HEAD, replica->actor, &replica->config.node);
}

// A new actor has no strand that anybody could hold more of.
void starting_became(struct replica *replica, uint16_t former_actor)
{
    struct starting_state *state = &replica->starting;
    round_close(&state->round);
    state->phase = STARTING_DONE;
    promises_clock_raised(replica);
    if (state->is_copy) {
        state->is_copy = false;
        (void)push_record(replica, COPY_KEY, 0, NULL, 0);
    }
    alarm_clear(&replica->alarms, ALARM_COPY, former_actor);
    alarm_clear(&replica->alarms, ALARM_RESTORED, 0);
}

// --- Comparing ---------------------------------------------------------------------------------

void starting_ask(struct replica *replica, struct link *link, const struct peer_ask *question)
{
    if (link->is_copy) { // it is told so soon
        answer_text(replica, link, question->token, ANSWER_LATER, "");
        return;
    }
    struct starting_state *state = &replica->starting;
    if (state->phase != STARTING_DONE && has_forgotten(replica)) {
        const struct peer_answer forgotten = {
            .token = question->token, .result = ANSWER_LATER, .promised = state->unheard};
        answer_send(replica, link, &forgotten);
        return;
    }
    uint64_t promised = promises_heard(replica, question->actor);
    struct peer_answer answer = {
        .token = question->token,
        .result = ANSWER_OK,
        .actor = question->actor,
        .counter = version_vector_get(&replica->held, question->actor),
        .hash = head_hash(replica, question->actor),
        .promised = promised > state->forgotten ? promised : state->forgotten,
        .is_ticking = state->phase == STARTING_DONE,
    };
    answer_send(replica, link, &answer);
}

// A member that was restored, too, says how far ids may have gone.
static void note_forgotten(struct replica *replica, struct link *link, uint64_t unheard)
{
    struct starting_state *state = &replica->starting;
    for (uint32_t i = 0; i < state->round.count; i++) {
        struct round_member *member = &state->round.members[i];
        if (uuid_equal(&member->node, &link->node)) {
            member->has_forgotten = unheard > 0;
        }
    }
    if (has_forgotten(replica) && unheard > state->unheard &&
        counters_believe(replica, link, replica->actor, unheard, false)) {
        state->unheard = unheard;
    }
}

void starting_answer(struct replica *replica, struct link *link, const struct ask *ask,
                     const struct peer_answer *answer)
{
    struct starting_state *state = &replica->starting;
    bool is_final = answer->result != ANSWER_LATER;
    if (!round_answered(&state->round, ask, is_final)) {
        return;
    }
    if (answer->counter > COUNTER_MAX || answer->promised > COUNTER_MAX) {
        return;
    }
    if (answer->result == ANSWER_LATER) {
        note_forgotten(replica, link, answer->promised);
    }
    if (answer->result != ANSWER_OK) {
        return;
    }
    uint64_t high = answer->counter > answer->promised ? answer->counter : answer->promised;
    if (high > 0 && !counters_believe(replica, link, replica->actor, high, true)) {
        return;
    }
    const struct replica_config *config = &replica->config;
    if (answer->promised > config->clock && joining_owns_strand(replica)) {
        voting_forget(replica); // the disk has lost the lease of that promise, and perhaps votes
    }
    if ((config->is_restored || config->is_last) && answer->promised > state->forgotten) {
        state->forgotten = answer->promised; // others that were restored are told so, too
    }
    if (is_in_doubt(replica)) {
        alarm_clear(&replica->alarms, ALARM_RESTORED, 0);
        state->since = replica->now; // the others may take as long as ever
    }
    state->has_answer = true;
    link->is_witness = answer->is_ticking;
    state->promised = answer->promised > state->promised ? answer->promised : state->promised;
    uint64_t held = version_vector_get(&replica->held, replica->actor);
    struct hash128 hash = head_hash(replica, replica->actor);
    if (answer->counter == held && held > 0 && !hash128_equal(&answer->hash, &hash)) {
        forking_suspect(replica, link, replica->actor, answer->counter);
    }
    if (answer->counter > held && answer->counter > state->wanted) {
        state->wanted = answer->counter;
        state->holder = link->actor;
        push_report(replica, SEVERITY_WARNING,
                    "actor %u has this node's own events up to %llu, this disk only up to %llu: "
                    "fetching them back",
                    (unsigned)link->actor, (unsigned long long)answer->counter,
                    (unsigned long long)held);
        replica->limits_changed = true;
    }
    state->round.due = replica->now;
}

static bool is_pulled(const struct replica *replica)
{
    return version_vector_get(&replica->held, replica->actor) >= replica->starting.wanted;
}

void starting_committed(struct replica *replica)
{
    if (replica->starting.phase == STARTING_PULLING && is_pulled(replica)) {
        starting_go_on(replica);
    }
}

static void say_missing(const struct replica *replica, struct reason *out)
{
    if (is_alone(replica)) {
        (void)reason_set(out, 0, "the configured peers");
    } else {
        round_missing(replica, &replica->starting.round, out);
    }
}

void starting_tick(struct replica *replica)
{
    struct starting_state *state = &replica->starting;
    if (state->phase == STARTING_COMPARING && !joining_is_member(replica)) {
        state->since = replica->now; // only members may ask
        state->round.due = instant_add(replica->now, duration_ms(TICK_MS));
        return;
    }
    if (round_tick(replica, &state->round) != 0 || state->phase != STARTING_COMPARING) {
        return;
    }
    ticks_find_witness(replica);
    if (!joining_knows_members(replica)) {
        state->since = replica->now; // whom to ask is not known before
        return;
    }
    if (is_in_doubt(replica) && !have_all_forgotten(replica)) {
        return;
    }
    struct instant patience = instant_add(state->since, replica->config.start_wait);
    bool is_all = round_is_complete(replica, &state->round, false) &&
                  !(is_alone(replica) && awaits_peers(replica));
    bool is_enough = is_all || (IS_PLANTED(PLANTED_ONLY_FIRST_PEER_AT_START) && state->has_answer);
    if (!is_enough && !instant_reached(patience, replica->now)) {
        return;
    }
    state->lacks_answers |= !is_enough;
    if (!is_enough && !state->is_copy) {
        struct reason missing = {0};
        say_missing(replica, &missing);
        push_report(replica, SEVERITY_INFO,
                    "accepting new events without having compared this node's events with %s",
                    missing.text);
    }
    round_close(&state->round);
    state->phase = STARTING_PULLING;
    if (is_pulled(replica)) {
        starting_go_on(replica);
    }
}

struct instant starting_deadline(const struct replica *replica)
{
    return round_deadline(&replica->starting.round);
}

// --- What others want to know ------------------------------------------------------------------

bool replica_is_comparing(const struct replica *replica)
{
    return replica->starting.phase == STARTING_COMPARING;
}

bool starting_is_copy(const struct replica *replica)
{
    return replica->starting.is_copy;
}

bool starting_is_stuck(const struct replica *replica)
{
    if (replica->starting.phase != STARTING_PULLING) {
        return false;
    }
    uint64_t held = version_vector_get(&replica->held, replica->actor);
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (!link->is_ended && version_vector_get(&link->held, replica->actor) > held) {
            return false;
        }
    }
    return true;
}

// For what it waits, and what to do where nobody can send it.
static void say_pulling(const struct replica *replica, struct reason *why)
{
    const struct starting_state *state = &replica->starting;
    const struct member *holder = membership_of_actor(&replica->members, state->holder);
    unsigned long long wanted = state->wanted;
    unsigned actor = state->holder;
    if (!starting_is_stuck(replica)) {
        (void)reason_set(why, ERR_BUSY,
                         "this node is fetching back its own events up to %llu, which its disk "
                         "lost, from actor %u; produce on another node, or wait",
                         wanted, actor);
        return;
    }
    (void)reason_set(
        why, ERR_BUSY,
        "this disk has lost this node's own events up to %llu; actor %u (%.60s) has them: start "
        "it. If it is gone for good: weir cluster retire %u, then weir cluster rescue on this node",
        wanted, actor, holder ? holder->address : "", actor);
}

bool starting_may_produce(const struct replica *replica, struct reason *why)
{
    const struct starting_state *state = &replica->starting;
    if (state->is_copy && !IS_PLANTED(PLANTED_CLONE_PRODUCES)) {
        (void)reason_set(why, ERR_FOREIGN,
                         "this data directory is a copy or a restored backup of actor %u; produce "
                         "on another node. If the original is gone: weir cluster rescue; otherwise "
                         "start this node with an empty directory",
                         (unsigned)replica->actor);
        return false;
    }
    switch (state->phase) {
    case STARTING_DONE:
        return true;
    case STARTING_JUMPING:
        (void)reason_set(why, ERR_BUSY,
                         "this node has just started: it accepts new events in a moment");
        return false;
    case STARTING_COMPARING: {
        struct reason missing = {0};
        if (is_in_doubt(replica)) {
            (void)reason_set(why, ERR_FOREIGN,
                             "this data directory was copied, moved or restored from a backup: "
                             "this node accepts new events when another member has answered. If "
                             "none is left, start it with --last-member");
            return false;
        }
        say_missing(replica, &missing);
        (void)reason_set(why, ERR_BUSY,
                         "this node has just started and is comparing its events with %s; it "
                         "accepts new events when they have answered, or after start_wait",
                         missing.text);
        return false;
    }
    case STARTING_PULLING:
        say_pulling(replica, why);
        return false;
    }
    return true;
}
