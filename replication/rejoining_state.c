// Questions about a node that continues after a fence. They change nothing, so joining and retiring
// can ask them without depending on the command (rejoining.c).

#include "replication/replica_state.h"

uint16_t rejoining_fenced_actor(const struct replica *replica, bool may_be_retired)
{
    if (replica->forking.rescue.phase != RESCUE_NOT) {
        return 0;
    }
    for (uint32_t i = 0; i < replica->limits.count; i++) {
        const struct strand_limit *limit = &replica->limits.entries[i];
        if (limit->reason == LIMIT_FENCED && forking_was_ours(replica, limit->actor) &&
            (may_be_retired || !membership_of_actor(&replica->members, limit->actor)->is_retired)) {
            return limit->actor;
        }
    }
    return 0;
}

uint16_t rejoining_former_actor(const struct replica *replica)
{
    return rejoining_fenced_actor(replica, false);
}

bool rejoining_admits_itself(const struct replica *replica)
{
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    return replica->retiring.rejoining.mode == REJOINING_ALONE ||
           (self && !event_id_is_none(self->admitted) && self->admitted.actor == replica->actor);
}

bool rejoining_holds_back(const struct replica *replica, const struct link *link, uint16_t actor)
{
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    if (actor == replica->actor) {
        // Once this node is retired, nobody would fetch the last events of its former actor.
        return replica->retiring.rejoining.mode != REJOINING_ASKS ||
               rejoining_former_actor(replica) != 0;
    }
    if (!forking_was_ours(replica, actor) || replica->forking.rescue.phase != RESCUE_NOT) {
        return false;
    }
    return !self || (rejoining_admits_itself(replica) &&
                     !version_vector_covers(&link->held, self->admitted));
}
