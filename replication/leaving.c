// `weir cluster leave`: this node retires itself. When the members have agreed, it fences its actor
// and asks a member for the round of fences. It has left when it is sealed, and the linked members
// hold its events.
//
// A restart forgets the leave but not the fence. The operator then repeats the command, or lets the
// node stay under a new actor (rejoining.c).

#include "replication/replica_state.h"

enum { LEAVE_WAIT_MS = 2 * RETIRE_WAIT_MS }; // then the command fails, but the node keeps asking

// Whether all linked members, and at least one, hold what this node held when it was sealed. That
// of others counts too: where it was issued, it may be damaged by now.
static bool is_handed_over(struct replica *replica)
{
    struct leaving *leaving = &replica->retiring.leaving;
    uint32_t holders = 0;
    if (leaving->legacy.count == 0 && version_vector_copy(&leaving->legacy, &replica->held)) {
        return false; // no memory: the next tick tries again
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (!link_speaks_for(link, link->actor)) {
            continue;
        }
        if (!strand_limits_include(replica, &link->held, &leaving->legacy)) {
            return false;
        }
        holders++;
    }
    leaving->is_held |= holders > 0;
    return leaving->is_held || IS_PLANTED(PLANTED_LEFT_TOO_EARLY);
}

// Refuses the command if this node was retired while it was away, and has events after its seal.
static bool refuse_unsaved(struct replica *replica, uint64_t command, const struct member *self)
{
    if (version_vector_get(&replica->held, replica->actor) <= self->seal ||
        !joining_owns_strand(replica)) {
        return false;
    }
    push_answer(replica, command, ERR_INVALID,
                "actor %u is retired, but this node may have the only copy of its events after "
                "%llu. Keep its data directory until they are saved: see the alarm retired",
                (unsigned)replica->actor, (unsigned long long)self->seal);
    return true;
}

static bool is_linked_to_member(const struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        if (link_speaks_for(&replica->links[i], replica->links[i].actor)) {
            return true;
        }
    }
    return false;
}

void leaving_command(struct replica *replica, const struct replica_command *command)
{
    struct reason why = {0};
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_sealed = self && self->is_sealed;
    // The members refuse a retired node, so it cannot fetch lost events about members again.
    // Its own admission may be among them.
    bool is_beyond_repair = is_sealed && !joining_knows_members(replica) &&
                            (uuid_is_zero(&self->node) || joining_owns_strand(replica));
    if (is_sealed && refuse_unsaved(replica, command->token, self)) {
        return;
    }
    if (!is_beyond_repair && !joining_may_produce(replica, &why)) {
        push_answer(replica, command->token, ERR_BUSY, "%s", why.text);
    } else if (replica->retiring.rejoining.command != 0) {
        push_answer(replica, command->token, ERR_BUSY, "this node is being rescued: try again");
    } else if (is_sealed && rejoining_former_actor(replica) != 0) {
        push_answer(replica, command->token, ERR_BUSY,
                    "this node may have the only copy of events of its former actor %u: keep it "
                    "running, and retire that actor at a member",
                    (unsigned)rejoining_former_actor(replica));
    } else if (is_sealed && !replica->retiring.leaving.is_active && is_handed_over(replica)) {
        push_answer(replica, command->token, 0, "actor %u is retired already: stop this node",
                    (unsigned)replica->actor);
    } else if (!is_sealed && membership_active_count(&replica->members) <= 1 &&
               !retiring_may_produce(replica, NULL)) {
        push_answer(replica, command->token, ERR_INVALID,
                    "this node is the only member: stop it instead");
    } else if (!is_sealed && starting_is_copy(replica)) {
        push_answer(replica, command->token, ERR_INVALID,
                    "this node is a copy of actor %u, whose original would be retired: stop this "
                    "node. If the original is gone, retire that actor at a member",
                    (unsigned)replica->actor);
    } else if (!retiring_may_produce(replica, NULL)) {
        leaving_begin(replica, command->token);
    } else {
        agreement_begin(replica, command->token, replica->actor);
    }
}

void leaving_begin(struct replica *replica, uint64_t command)
{
    struct leaving *leaving = &replica->retiring.leaving;
    if (!retiring_fence(replica, replica->actor)) {
        push_answer(replica, command, ERR_MEMORY, "out of memory");
        return;
    }
    if (leaving->command != 0) {
        push_answer(replica, leaving->command, ERR_BUSY, SUPERSEDED);
    }
    leaving->is_active = true;
    leaving->command = command;
    leaving->since = replica->now;
    leaving->next = instant_add(replica->now, duration_ms(FENCE_QUIET_MS));
    replica->retiring.due = replica->now;
    push(replica, REPLICA_PROMISE);
}

void leaving_end(struct replica *replica)
{
    struct leaving *leaving = &replica->retiring.leaving;
    if (leaving->command != 0) {
        push_answer(replica, leaving->command, ERR_BUSY,
                    "this node stays: it is being rescued, and continues under a new actor");
    }
    version_vector_deinit(&leaving->legacy);
    *leaving = (struct leaving){0};
}

// This node is sealed. The handover may take long, so only a time without any link is limited.
static void await_handover(struct replica *replica, const struct member *self)
{
    struct leaving *leaving = &replica->retiring.leaving;
    leaving->is_active = !is_handed_over(replica);
    leaving->since = is_linked_to_member(replica) ? replica->now : leaving->since;
    struct instant until = instant_add(leaving->since, replica_timeout(replica, LEAVE_WAIT_MS));
    if (leaving->command == 0 || (leaving->is_active && !instant_reached(until, replica->now))) {
        return;
    }
    if (leaving->is_active) {
        push_answer(replica, leaving->command, ERR_TIMEOUT,
                    "actor %u is retired, but no member has confirmed that it has all its events. "
                    "Keep this node running, start the other members, and repeat this command",
                    (unsigned)replica->actor);
    } else if (!self->is_sealed || !refuse_unsaved(replica, leaving->command, self)) {
        push_answer(replica, leaving->command, 0,
                    "actor %u has left; the other members have all its events. Stop this node",
                    (unsigned)replica->actor);
    }
    leaving->command = 0;
}

bool leaving_tick(struct replica *replica)
{
    struct leaving *leaving = &replica->retiring.leaving;
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    if (!leaving->is_active) {
        return false;
    }
    if (self && (self->is_sealed || IS_PLANTED(PLANTED_LEFT_TOO_EARLY))) {
        await_handover(replica, self);
        return leaving->is_active;
    }
    struct instant until = instant_add(leaving->since, replica_timeout(replica, LEAVE_WAIT_MS));
    if (leaving->command != 0 && instant_reached(until, replica->now)) {
        push_answer(replica, leaving->command, ERR_TIMEOUT,
                    "this node has not left yet, and accepts no new events: a member is missing, "
                    "or cannot retire it. Keep this node running, start the other members, and "
                    "repeat this command. To stay under a new actor: weir cluster rescue");
        leaving->command = 0;
    }
    // An open question is answered when the retirement is done, or ends with its link.
    if (instant_reached(leaving->next, replica->now) && !ask_find(replica, leaving->asked_token)) {
        leaving->next = instant_add(replica->now, duration_ms(ASK_MS));
        leaving->asked_token = ask_for_retirement(replica, replica->actor);
    }
    return true;
}
