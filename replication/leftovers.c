// Leftovers: events of a retired member behind its seal that this node has. The seal is where the
// longest copy ended that was asked for, and nobody takes more. This node has more if it joined
// with a backup or founded its cluster over one, or was away when the member was retired with
// --force.
//
// So that all get them, this node issues them again under its own actor. Then its log cuts them off
// the old strand at the next start. The driver passes over what was issued again before, so a crash
// repeats nothing.
//
// Several members can have the same leftovers, so they take turns. A node first asks all members
// for consent, and fetches their own strands as far as they went at the answer. A member refuses
// while it stores these events, or while it asks too and has the lower actor. If it consents, it
// drops the consents that it has collected. A member that stays out of reach is left out, because
// this node may have the only copy of the events.

#include <assert.h>

#include "proto/model/cluster/cut_record.h"
#include "replication/replica_state.h"

enum {
    NOT_YET_MS = 200,
    AWAY_MS = 5000, // longer than it takes to find a dead link and to dial again
};

static bool is_leftover(const struct replica *replica, const struct member *member)
{
    uint16_t actor = member->actor;
    return member->is_sealed && version_vector_get(&replica->held, actor) > member->seal &&
           actor != replica->actor && !rescuing_keeps_strand(replica, actor) &&
           !strand_limit_of(replica, actor, LIMIT_FORKED) &&
           !strand_limit_of(replica, actor, LIMIT_GIVEN_UP);
}

static const struct member *next_leftover(const struct replica *replica)
{
    for (uint32_t i = 0; i < replica->members.count; i++) {
        if (is_leftover(replica, &replica->members.members[i])) {
            return &replica->members.members[i];
        }
    }
    return NULL;
}

// --- Taking turns --------------------------------------------------------------------------------

void leftovers_ask(struct replica *replica, struct link *link, const struct peer_ask *question)
{
    assert(question->actor != 0);
    struct leftovers_state *state = &replica->leftovers;
    bool is_rival = state->round.is_open && state->round.actor == question->actor;
    bool goes_first = is_rival && (state->actor != 0 || replica->actor < link->actor);
    if (is_rival && !goes_first) {
        round_close(&state->round);
    }
    const struct peer_answer answer = {
        .token = question->token,
        .result = goes_first ? ANSWER_LATER : ANSWER_OK,
        .actor = question->actor,
    };
    answer_send(replica, link, &answer);
}

void leftovers_answer(struct replica *replica, const struct link *link, const struct ask *ask,
                      const struct peer_answer *answer)
{
    struct leftovers_state *state = &replica->leftovers;
    if (state->actor != 0 || !round_answered(&state->round, ask, answer->result == ANSWER_OK)) {
        return;
    }
    for (uint32_t i = 0; i < state->round.count; i++) {
        struct round_member *member = &state->round.members[i];
        if (uuid_equal(&member->node, &link->node)) { // its whole note came before the answer
            member->head = version_vector_get(&link->held, member->actor);
        }
    }
}

// Whether the member has consented, and this node holds all that it may have stored again.
static bool has_given_way(const struct replica *replica, const struct round_member *member,
                          const struct link *link)
{
    uint64_t held = version_vector_get(&replica->held, member->actor);
    bool has_no_more = link && link->is_noted && !link->is_copy &&
                       version_vector_get(&link->held, member->actor) <= held;
    return member->is_answered && (held >= member->head || has_no_more);
}

static bool is_large_cluster(const struct replica *replica)
{
    return membership_active_count(&replica->members) > LINKS_FULL_MESH;
}

// Returns whether no member is awaited any more. Absence is counted in ticks, so that a pause of
// this node does not count.
static bool await_members(struct replica *replica, bool is_tick)
{
    struct round *round = &replica->leftovers.round;
    bool is_large = is_large_cluster(replica);
    bool is_over = true;
    for (uint32_t i = 0; i < round->count; i++) {
        struct round_member *member = &round->members[i];
        const struct link *link = link_of_node(replica, &member->node);
        bool is_tried = !is_large || member->is_answered || links_gave_up(replica, &member->node);
        if (link && !link->is_copy) {
            member->away_ms = 0;
        } else if (is_tick && member->away_ms < replica_timeout_ms(replica, AWAY_MS)) {
            member->away_ms += TICK_MS;
        }
        member->is_left_out = !has_given_way(replica, member, link);
        bool is_away = member->away_ms >= replica_timeout_ms(replica, AWAY_MS);
        is_over &= !member->is_left_out || (is_away && (is_tried || link));
    }
    if (is_large && has_room(replica)) {
        links_dial_awaited(replica, round);
    }
    return is_over;
}

// --- Storing -------------------------------------------------------------------------------------

static void open_round(struct replica *replica, const struct member *member)
{
    if (is_large_cluster(replica)) {
        links_try_again(replica);
    }
    round_open(replica, &replica->leftovers.round, ASK_NOTE, member->actor, &replica->config.node);
}

// Clients get these events from no node until they are stored again, which may have to wait.
static void update_alarm(struct replica *replica)
{
    const struct member *member = next_leftover(replica);
    if (!member) {
        alarm_clear(&replica->alarms, ALARM_HIDDEN_EVENTS, 0);
        return;
    }
    alarm_raise(&replica->alarms, ALARM_HIDDEN_EVENTS, 0,
                "this node has events of retired actor %u after %llu, and hides them until it has "
                "stored them again. Keep its data directory. If this alarm stays, resolve the "
                "node's other alarms",
                (unsigned)member->actor, (unsigned long long)member->seal);
}

void leftovers_tick(struct replica *replica)
{
    struct leftovers_state *state = &replica->leftovers;
    const struct member *member = next_leftover(replica);
    bool is_tick = instant_reached(state->due, replica->now);
    struct reason why = {0};
    state->members_version = replica->members.version;
    state->due = INSTANT_NEVER;
    update_alarm(replica);
    if (state->actor != 0 || IS_PLANTED(PLANTED_LEFTOVERS_STAY)) {
        return;
    }
    if (!member || !replica_may_produce(replica, &why)) {
        round_close(&state->round);
        state->due = member ? instant_add(replica->now, duration_ms(NOT_YET_MS)) : INSTANT_NEVER;
        return;
    }
    if (!state->round.is_open || state->round.actor != member->actor) {
        open_round(replica, member);
    }
    state->seal = member->seal;
    if (round_tick(replica, &state->round) != 0 || !await_members(replica, is_tick) ||
        replica->sources.behind_count > 0) {
        state->due = instant_add(replica->now, duration_ms(TICK_MS));
        return;
    }
    state->actor = member->actor;
    struct replica_action *action = push(replica, REPLICA_REISSUE);
    action->reissue.actor = member->actor;
    action->reissue.above = member->seal;
    action->reissue.is_shared = true;
}

// Returns the actor of a member that was left out, or 0.
static uint16_t member_left_out(const struct round *round)
{
    for (uint32_t i = 0; i < round->count; i++) {
        if (round->members[i].is_left_out) {
            return round->members[i].actor;
        }
    }
    return 0;
}

void leftovers_reissued(struct replica *replica)
{
    struct leftovers_state *state = &replica->leftovers;
    uint16_t actor = state->actor;
    if (actor == 0) {
        return;
    }
    uint8_t value[CUT_RECORD_VALUE_BYTES];
    store_be64(value, state->seal);
    uint16_t left_out = member_left_out(&state->round);
    round_close(&state->round);
    state->actor = 0;
    state->due = replica->now;
    if (!strand_limit_set(replica, actor, LIMIT_GIVEN_UP, state->seal) ||
        !push_record(replica, CUT_RECORD_KEY, actor, value, sizeof value)) {
        strand_limit_lift(replica, actor, LIMIT_GIVEN_UP);
        return; // again: nothing is left to issue
    }
    update_alarm(replica);
    joining_forget_known(replica); // they may have named members that nobody else knows
    if (left_out != 0) {
        alarm_raise(&replica->alarms, ALARM_STORED_AGAIN, actor,
                    "the events of actor %u after %llu are stored again, as actor %u. Actor %u "
                    "could not be reached: if it has them too, both nodes may have stored them. "
                    "Restart this node to remove the old copies",
                    (unsigned)actor, (unsigned long long)state->seal, (unsigned)replica->actor,
                    (unsigned)left_out);
        return;
    }
    alarm_raise(&replica->alarms, ALARM_STORED_AGAIN, actor,
                "the events of actor %u after %llu were on this node alone. They are stored again, "
                "as actor %u, and every member gets them. Restart this node: until then it has "
                "them twice",
                (unsigned)actor, (unsigned long long)state->seal, (unsigned)replica->actor);
}

// Chunks that were on their way to the disk when the seal arrived can end after it.
void leftovers_committed(struct replica *replica, const struct replica_committed *committed)
{
    for (uint32_t i = 0; i < committed->count; i++) {
        const struct strand_head *head = &committed->heads[i];
        const struct member *member = membership_of_actor(&replica->members, head->actor);
        if (member && member->is_sealed && head->last > member->seal) {
            replica->leftovers.due = replica->now;
            replica->limits_changed = true; // the strand may still be pulled
        }
    }
}

struct instant leftovers_deadline(const struct replica *replica)
{
    const struct leftovers_state *state = &replica->leftovers;
    return state->members_version != replica->members.version ? replica->now : state->due;
}
