// What a node is: a newcomer, a member, or one whose actor is another's.

#include <assert.h>

#include "replication/replica_state.h"

bool joining_is_member(const struct replica *replica)
{
    return replica->actor != 0 && replica->joining.phase == JOINING_NOT;
}

// A newcomer takes no strand from the actor that issues it. When an actor is retired, only members
// are asked to fence it, so a newcomer must not hold more of its strand than some member does. The
// exception is a member that was alone before: nobody else can retire it.
bool joining_may_pull_from(const struct replica *replica, uint16_t actor)
{
    return joining_is_member(replica) || replica->joining.alone == actor;
}

bool joining_gives_way(const struct replica *replica)
{
    const struct joining_state *state = &replica->joining;
    bool is_asking = state->phase == JOINING_ASKING || state->phase == JOINING_BECOMING;
    return is_asking && replica->actor != 0 && !state->is_again;
}

bool replica_is_founder(const struct replica *replica, const struct peer_hello *other)
{
    bool keeps_name = other && replica->config.is_named && !peers_name_others(replica) &&
                      !bytes_equal(other->cluster_name, bytes_of_text(replica->cluster_name));
    return !keeps_name && (joining_is_member(replica) || joining_gives_way(replica)) &&
           joining_knows_members(replica) && replica->members.count <= 1 &&
           version_vector_get(&replica->held, replica->actor) == 0;
}

bool joining_owns_strand(const struct replica *replica)
{
    const struct joining_state *state = &replica->joining;
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_anothers = self && !uuid_equal(&self->node, &replica->config.node);
    bool is_giving_way = (state->phase == JOINING_TELLING && !joining_is_settling(replica)) ||
                         (state->phase != JOINING_NOT && state->is_again && !state->is_rescue);
    return !is_anothers && !is_giving_way;
}

bool joining_is_settling(const struct replica *replica)
{
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    return replica->joining.phase == JOINING_TELLING && self && !event_id_is_none(self->admitted) &&
           uuid_equal(&self->node, &replica->config.node);
}

const char *replica_phase(const struct replica *replica)
{
    return replica->joining.phase_text;
}

const struct consent *consent_of(const struct joining_state *state, uint16_t actor)
{
    for (uint32_t i = 0; i < state->consents_count; i++) {
        if (state->consents[i].actor == actor) {
            return &state->consents[i];
        }
    }
    return NULL;
}

// --- What is always true -----------------------------------------------------------------------

void joining_check(const struct replica *replica)
{
    const struct joining_state *state = &replica->joining;
    const struct admission *admission = &state->admission;
    enum joining_phase phase = state->phase;
    // A node that asks for another actor keeps the one it has.
    assert(!state->is_again || (phase >= JOINING_ASKING && replica->actor != 0));
    assert(!state->is_founding || phase == JOINING_BECOMING);
    // It becomes what it was promised, and from then on is that.
    assert(phase < JOINING_BECOMING || state->become.actor != 0);
    assert(phase < JOINING_TELLING || (state->become.actor == replica->actor &&
                                       uuid_equal(&state->become.cluster, &replica->cluster)));
    // Others are asked to consent only to what this node has consented to.
    const struct consent *consent = consent_of(state, admission->actor);
    assert(admission->is_open || (!admission->is_joined && !admission->is_written));
    assert(!admission->round.is_open || (consent && uuid_equal(&consent->node, &admission->node)));
}
