// A node that accepts events before all members have answered may have been reverted to a snapshot,
// and then uses ids that a member already holds. Removals name events by id, so the member's
// removals would take the new events before the fork is found. Therefore the log spares these
// events (spare_record.h) until a member holds some of them, or until a rescue has saved them.
//
// A member that lags behind can confirm a branch. So the node remembers for the rest of its run
// where the events begin, and spares them again if another member shows a different history.

#include "proto/model/spare_record.h"
#include "replication/replica_state.h"

// Without memory the log keeps its record, and the next note tries again.
static void set_spared(struct replica *replica, bool is_spared)
{
    struct unconfirmed *state = &replica->forking.unconfirmed;
    uint8_t value[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(state->above, value);
    if (state->is_spared != is_spared &&
        push_record(replica, SPARE_RECORD_KEY, 0, value, is_spared ? sizeof value : 0)) {
        state->is_spared = is_spared;
    }
}

void unconfirmed_record(struct replica *replica, struct bytes value)
{
    replica->forking.unconfirmed.above = spare_record_decode(value);
    replica->forking.unconfirmed.is_spared = true;
}

static bool was_offered(const struct unconfirmed *state)
{
    return event_id_compare(state->offered_above, state->above) == 0;
}

void unconfirmed_end(struct replica *replica)
{
    set_spared(replica, false);
    replica->forking.unconfirmed.above = (struct event_id){0};
}

void unconfirmed_start(struct replica *replica)
{
    struct unconfirmed *state = &replica->forking.unconfirmed;
    struct event_id above = state->above;
    state->may_be_sent = was_offered(state);
    const struct rescue *rescue = &replica->forking.rescue;
    bool awaits_rescue = rescue->actor == above.actor && rescue->phase == RESCUE_ADMITTING;
    if ((above.actor != replica->actor && !awaits_rescue) ||
        version_vector_get(&replica->held, above.actor) <= above.counter) {
        unconfirmed_end(replica);
    }
}

static bool is_open(const struct replica *replica)
{
    return replica->actor != 0 && replica->forking.unconfirmed.above.actor == replica->actor;
}

bool unconfirmed_has_spared_events(const struct replica *replica)
{
    const struct unconfirmed *state = &replica->forking.unconfirmed;
    return state->is_spared &&
           version_vector_get(&replica->held, state->above.actor) > state->above.counter;
}

bool unconfirmed_includes(const struct replica *replica, uint64_t counter)
{
    const struct unconfirmed *state = &replica->forking.unconfirmed;
    return is_open(replica) && !state->is_confirmed && counter > state->above.counter;
}

bool unconfirmed_awaits(const struct replica *replica, const struct link *link)
{
    uint64_t own = version_vector_get(&replica->held, replica->actor);
    return unconfirmed_includes(replica, own) && link_speaks_for(link, replica->actor) &&
           version_vector_get(&link->held, replica->actor) > own &&
           !strand_limit_of(replica, replica->actor, LIMIT_FORKED);
}

bool replica_is_unsent(const struct replica *replica, uint16_t actor, uint64_t counter)
{
    return actor == replica->actor && unconfirmed_includes(replica, counter) &&
           !replica->forking.unconfirmed.may_be_sent;
}

// Whether there are unconfirmed events, and the member may have pulled them.
static bool may_have_pulled(const struct replica *replica, const struct link *link)
{
    return link->is_noted && !link->is_newcomer &&
           unconfirmed_includes(replica, version_vector_get(&replica->held, replica->actor)) &&
           !unconfirmed_includes(replica, version_vector_get(&link->held, replica->actor));
}

// A crash ends the links too, so the disk must know beforehand that they could send the events.
void unconfirmed_step(struct replica *replica)
{
    struct unconfirmed *state = &replica->forking.unconfirmed;
    if (!is_open(replica) || state->is_confirmed || was_offered(state) || !has_room(replica)) {
        return;
    }
    bool is_offered = state->may_be_sent;
    for (uint32_t i = 0; i < replica->links_count && !is_offered; i++) {
        is_offered = may_have_pulled(replica, &replica->links[i]);
    }
    uint8_t value[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(state->above, value);
    if (is_offered && push_record(replica, OFFERED_KEY, 0, value, sizeof value)) {
        state->offered_above = state->above;
    }
}

void unconfirmed_link_down(struct replica *replica, const struct link *link)
{
    replica->forking.unconfirmed.may_be_sent |= may_have_pulled(replica, link);
}

void unconfirmed_link_refused(struct replica *replica, const struct link *link)
{
    replica->forking.unconfirmed.is_refused |= may_have_pulled(replica, link);
}

void unconfirmed_begin(struct replica *replica)
{
    struct unconfirmed *state = &replica->forking.unconfirmed;
    if (state->is_spared) {
        return; // the events of an earlier run are still in doubt
    }
    uint64_t held = version_vector_get(&replica->held, replica->actor);
    *state = (struct unconfirmed){.above = {.counter = held, .actor = replica->actor}};
    set_spared(replica, true);
}

// Whether a member holds this node's strand above the counter, and may have another history.
static bool has_uncompared_link(const struct replica *replica, uint64_t counter)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link_speaks_for(link, replica->actor) && !link->holds_our_branch &&
            version_vector_get(&link->held, replica->actor) > counter) {
            return true;
        }
    }
    return false;
}

void unconfirmed_review(struct replica *replica)
{
    const struct unconfirmed *state = &replica->forking.unconfirmed;
    if (!is_open(replica)) {
        return;
    }
    // Most new links hold some of the events, so only a longer strand brings the doubt back.
    uint64_t doubted = state->is_spared ? state->above.counter
                                        : version_vector_get(&replica->held, replica->actor);
    set_spared(replica, !state->is_confirmed || has_uncompared_link(replica, doubted) ||
                            strand_limit_of(replica, replica->actor, LIMIT_FORKED));
}

void unconfirmed_confirm(struct replica *replica, struct link *link, uint64_t counter)
{
    link->holds_our_branch = true;
    if (unconfirmed_includes(replica, counter)) {
        replica->forking.unconfirmed.is_confirmed = true;
        replica->limits_changed = true; // it may fetch its own strand back now
    }
    unconfirmed_review(replica);
}
