// Questions about the strands that this node issues or has issued. They change nothing, so the
// promises can ask them without depending on the start, the fork search or the rescue.

#include "replication/replica_state.h"

bool starting_pulls_own(const struct replica *replica)
{
    const struct starting_state *state = &replica->starting;
    return state->phase != STARTING_DONE || state->is_copy;
}

bool forking_doubts_own(const struct replica *replica)
{
    uint64_t own = version_vector_get(&replica->held, replica->actor);
    bool is_doubted = strand_limit_of(replica, replica->actor, LIMIT_FORKED) != NULL;
    for (uint32_t i = 0; i < replica->links_count && !is_doubted && replica->actor != 0; i++) {
        const struct link *link = &replica->links[i];
        is_doubted = !link->is_ended && !link->is_newcomer &&
                     version_vector_get(&link->held, replica->actor) > own;
    }
    return is_doubted;
}

bool forking_was_ours(const struct replica *replica, uint16_t actor)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    return member && actor != replica->actor && uuid_equal(&member->node, &replica->config.node);
}

bool rescuing_keeps_strand(const struct replica *replica, uint16_t actor)
{
    return replica->forking.rescue.actor != 0 && forking_was_ours(replica, actor);
}

bool forking_gave_up(const struct replica *replica, uint16_t actor)
{
    return actor != replica->actor && strand_limit_of(replica, actor, LIMIT_GIVEN_UP);
}

bool rescuing_sees_unknown_member(const struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link_speaks_for(link, link->actor) && link->actor != 0 &&
            !membership_of_actor(&replica->members, link->actor)) {
            return true;
        }
    }
    return false;
}

uint16_t rescuing_next_to_retire(const struct replica *replica)
{
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    uint16_t given_up = 0;
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (!member_is_active_node(member) || !forking_was_ours(replica, member->actor)) {
            continue;
        }
        if (member->actor == replica->forking.rescue.actor) {
            given_up = member->actor;
        } else if (self && event_id_compare(member->admitted, self->admitted) < 0) {
            return member->actor;
        }
    }
    return given_up;
}
