// `weir cluster rescue` at a node whose actor is fenced, but whose retirement has not finished. A
// fence is never lifted, because a member may have sealed the strand already. So the node continues
// under a new actor. Its events keep their ids, and it retires its former actor later (retiring.c).
//
// Normally a member admits it, like any newcomer. If none does, it admits itself with --force,
// because all other members may be fenced or gone. It then takes an actor far from those that
// members hand out, and writes ADMITTED as the first event of that actor. It need not settle like a
// newcomer: every round of fences has asked it under its former actor. That actor also holds back
// the frontier until the others know the new one, unless an absent member has retired it.
//
// Nothing is recorded here. After a restart, the operator repeats the command.

#include <assert.h>

#include "replication/replica_state.h"

#ifndef OWN_ACTOR_STEP          // the simulator, which has few actors, sets a small one
enum { OWN_ACTOR_STEP = 1000 }; // so actor 2 becomes 1002
#endif
enum {
    OWN_ACTOR_MAX = SERIES_ACTOR_MIN - 1,
    FORCED_WAIT_MS = 3000, // for a member to admit this node, or to finish retiring it
};

// Returns the fenced actor that this node has to give up, or 0 if that is not its trouble.
static uint16_t find_stranded_actor(const struct replica *replica)
{
    if (replica->retiring.rejoining.command != 0) {
        return replica->retiring.rejoining.former_actor;
    }
    if (replica->joining.phase == JOINING_TELLING) {
        return rejoining_fenced_actor(replica, true);
    }
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_stranded = joining_may_produce(replica, NULL) && self && !self->is_retired &&
                       retiring_is_fenced(replica, replica->actor);
    return is_stranded ? replica->actor : 0;
}

bool rejoining_take_command(struct replica *replica, const struct replica_command *command)
{
    struct rejoining *rejoining = &replica->retiring.rejoining;
    uint16_t former_actor = find_stranded_actor(replica);
    struct reason why = {0};
    if (former_actor == 0 || replica->forking.rescue.phase != RESCUE_NOT ||
        !rescuing_is_sound(replica)) {
        return false;
    }
    if (joining_is_member(replica) && !starting_may_produce(replica, &why)) {
        push_answer(replica, command->token, ERR_BUSY, "not rescued yet: %s", why.text);
        return true;
    }
    if (rejoining->command != 0) {
        push_answer(replica, rejoining->command, ERR_BUSY, SUPERSEDED);
    }
    leaving_end(replica);
    rejoining->command = command->token;
    rejoining->former_actor = former_actor;
    if (rejoining->mode == REJOINING_ASKS) {
        rejoining->mode = command->is_forced ? REJOINING_ASKS_BRIEFLY : REJOINING_ASKS;
        rejoining->since = replica->now;
    }
    replica->retiring.due = replica->now;
    return true;
}

static bool is_actor_taken(const struct replica *replica, uint16_t actor)
{
    return membership_of_actor(&replica->members, actor) || consent_of(&replica->joining, actor);
}

// Several nodes may admit themselves at once, so no two of them may get the same first choice.
// Returns 0 if this attempt finds no free actor.
static uint16_t pick_own_actor(struct replica *replica)
{
    uint32_t actor = (uint32_t)replica->actor + OWN_ACTOR_STEP;
    if (actor > OWN_ACTOR_MAX || is_actor_taken(replica, (uint16_t)actor)) {
        actor = OWN_ACTOR_MAX - (uint32_t)random_below(&replica->random, OWN_ACTOR_MAX / 2);
    }
    return is_actor_taken(replica, (uint16_t)actor) ? 0 : (uint16_t)actor;
}

static void admit_this_node(struct replica *replica)
{
    struct rejoining *rejoining = &replica->retiring.rejoining;
    if (replica->joining.phase == JOINING_ASKING) {
        const struct peer_answer admission = {
            .actor = pick_own_actor(replica),
            .cluster = replica->cluster,
            .text = bytes_of_text(replica->cluster_name),
        };
        joining_admitted(replica, &admission);
    } else if (replica->joining.phase == JOINING_TELLING && !joining_is_settling(replica) &&
               !rejoining->is_written) {
        rejoining->is_written = true;
        push(replica, REPLICA_SYSTEM_EVENT)->member = (struct member_event){
            .kind = MEMBER_ADMITTED,
            .actor = replica->actor,
            .node = replica->config.node,
            .by = replica->config.node,
            .address = bytes_of_text(replica->config.advertise.text),
        };
    }
}

// Returns the command that was waiting.
static uint64_t close_rejoining(struct replica *replica)
{
    uint64_t command = replica->retiring.rejoining.command;
    replica->retiring.rejoining = (struct rejoining){0};
    joining_withdraw(replica);
    return command;
}

bool rejoining_tick(struct replica *replica)
{
    struct rejoining *rejoining = &replica->retiring.rejoining;
    if (rejoining->command == 0) {
        return false;
    }
    unsigned former = rejoining->former_actor;
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_unchanged = replica->actor == former && replica->joining.phase <= JOINING_ASKING;
    struct instant until = instant_add(rejoining->since, replica_timeout(replica, RETIRE_WAIT_MS));
    if (replica->actor != former && joining_is_member(replica)) {
        push_answer(replica, close_rejoining(replica), 0,
                    "this node is actor %u now, and accepts events again. It retires actor %u when "
                    "it reaches all members: start or retire those that are missing",
                    (unsigned)replica->actor, former);
    } else if (is_unchanged && self && self->is_retired) {
        push_answer(replica, close_rejoining(replica), ERR_INVALID,
                    "not rescued: actor %u has been retired meanwhile. See the alarm retired",
                    former);
    } else if (instant_reached(until, replica->now) && rejoining->mode == REJOINING_ASKS) {
        struct reason told = {0};
        (void)reason_set(&told, 0, "%s", replica_phase(replica));
        push_answer(replica, close_rejoining(replica), ERR_TIMEOUT,
                    "not rescued: no member has admitted this node (%.100s). Start all members and "
                    "try again. If they are gone or fenced too, add --force",
                    told.text);
    } else if (joining_is_member(replica) && retiring_is_drained(replica)) {
        (void)joining_ask_again(replica, true);
    }
    struct instant alone_at =
        instant_add(rejoining->since, replica_timeout(replica, FORCED_WAIT_MS));
    if (rejoining->mode != REJOINING_ASKS && instant_reached(alone_at, replica->now)) {
        rejoining->mode = REJOINING_ALONE;
        admit_this_node(replica);
    }
    return rejoining->command != 0;
}
