// Leftovers: events of a retired member behind its seal that this node has. The seal is where the
// longest copy ended that was asked for, and nobody takes more. This node has more if it joined
// with a backup or founded its cluster over one, or was away when the member was retired with
// --force.
//
// So that all get them, this node issues them again under its own actor. Then its log cuts them off
// the old strand at the next start. The driver passes over what was issued again before, so a crash
// repeats nothing, nor does another node with the same leftovers: it waits for the one with the
// lower actor.

#include "proto/model/cut_record.h"
#include "replication/replica_state.h"

enum { NOT_YET_MS = 200 };

static bool is_leftover(const struct replica *replica, const struct member *member)
{
    uint16_t actor = member->actor;
    return member->is_sealed && version_vector_get(&replica->held, actor) > member->seal &&
           actor != replica->actor && !forking_was_ours(replica, actor) &&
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

static bool is_anothers_turn(const struct replica *replica, const struct member *member)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        const struct member *other = membership_of_actor(&replica->members, link->actor);
        if (link_speaks_for(link, link->actor) && other && !other->is_retired &&
            other->actor < replica->actor &&
            version_vector_get(&link->held, member->actor) > member->seal) {
            return true;
        }
    }
    return false;
}

// Whether this node can issue events, and holds all that the linked members have issued again.
static bool is_ready(const struct replica *replica)
{
    struct reason why = {0};
    return replica->sources.behind_count == 0 && replica_may_produce(replica, &why);
}

void leftovers_tick(struct replica *replica)
{
    struct leftovers_state *state = &replica->leftovers;
    const struct member *member = state->actor == 0 ? next_leftover(replica) : NULL;
    state->members_version = replica->members.version;
    state->due = INSTANT_NEVER;
    if (!member || IS_PLANTED(PLANTED_LEFTOVERS_STAY)) {
        return;
    }
    if (!is_ready(replica) || is_anothers_turn(replica, member)) {
        state->due = instant_add(replica->now, duration_ms(NOT_YET_MS));
        return;
    }
    state->actor = member->actor;
    state->seal = member->seal;
    struct replica_action *action = push(replica, REPLICA_REISSUE);
    action->reissue.actor = member->actor;
    action->reissue.above = member->seal;
    action->reissue.is_shared = true;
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
    state->actor = 0;
    state->due = replica->now;
    if (!strand_limit_set(replica, actor, LIMIT_GIVEN_UP, state->seal) ||
        !push_record(replica, CUT_RECORD_KEY, actor, value, sizeof value)) {
        strand_limit_lift(replica, actor, LIMIT_GIVEN_UP);
        return; // again: nothing is left to issue
    }
    joining_forget_known(replica); // they may have named members that nobody else knows
    alarm_raise(&replica->alarms, ALARM_STORED_AGAIN, actor,
                "the events of actor %u after %llu were on this node alone. They are stored again, "
                "as actor %u, and every member gets them. Restart this node: until then it has "
                "them twice",
                (unsigned)actor, (unsigned long long)state->seal, (unsigned)replica->actor);
}

struct instant leftovers_deadline(const struct replica *replica)
{
    const struct leftovers_state *state = &replica->leftovers;
    return state->members_version != replica->members.version ? replica->now : state->due;
}
