// A node that accepts events before all members have answered may have been reverted to a snapshot,
// and then uses ids that a member already holds. Removals name events by id, so the member's
// removals would take the new events before the fork is found. Therefore the log spares these
// events (spare_record.h) until a member holds some of them, or until a rescue has saved them.
//
// A member that lags behind can confirm a branch. So the node remembers for the rest of its run
// where the events begin, and spares them again if another member shows a different history.

#include "proto/model/cluster/spare_record.h"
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
        replica->forking.unsaved_count++;
    }
}

void unconfirmed_record(struct replica *replica, struct bytes value)
{
    struct event_id above = spare_record_decode(value);
    replica->forking.unconfirmed = (struct unconfirmed){.above = above, .is_spared = true};
}

void unconfirmed_end(struct replica *replica)
{
    set_spared(replica, false);
    replica->forking.unconfirmed.above = (struct event_id){0};
}

void unconfirmed_start(struct replica *replica)
{
    struct event_id above = replica->forking.unconfirmed.above;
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
    struct event_id offered = replica->forking.offered.last;
    return actor == replica->actor && unconfirmed_includes(replica, counter) &&
           (offered.actor != actor || offered.counter < counter);
}

// Whether the member lacks all unconfirmed events, and pulls them as soon as there are any.
static bool may_pull(const struct replica *replica, const struct link *link)
{
    return link->is_noted && !link->is_newcomer &&
           !unconfirmed_includes(replica, version_vector_get(&link->held, replica->actor));
}

void unconfirmed_offered_record(struct replica *replica, struct bytes value)
{
    struct event_id last = spare_record_decode(value);
    replica->forking.offered =
        (struct offered){.last = last, .links_count = last.counter == COUNTER_MAX};
}

// A member confirms the events that it pulls, unless its link ends first. A crash ends the links
// too, so the record has no limit while a member can pull.
void unconfirmed_step(struct replica *replica)
{
    const struct offered before = replica->forking.offered;
    struct offered now = {.last = before.last};
    bool is_in_doubt = unconfirmed_includes(replica, COUNTER_MAX);
    for (uint32_t i = 0; is_in_doubt && i < replica->links_count; i++) {
        now.links_count += !replica->links[i].is_ended && may_pull(replica, &replica->links[i]);
    }
    if (!replica->has_started || now.links_count == before.links_count) {
        return;
    }
    if (now.links_count < before.links_count) {
        now.last.actor = replica->actor;
        now.last.counter = version_vector_get(&replica->held, replica->actor);
    }
    const struct event_id unlimited = {.counter = COUNTER_MAX, .actor = replica->actor};
    uint8_t value[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(now.links_count > 0 ? unlimited : now.last, value);
    bool is_recorded = now.links_count > 0 && before.links_count > 0;
    if (is_recorded ||
        (has_room(replica) && push_record(replica, OFFERED_KEY, 0, value, sizeof value))) {
        replica->forking.offered = now;
        replica->forking.unsaved_count += !is_recorded;
    } else {
        replica->is_unfinished = true;
    }
}

void unconfirmed_saved(struct replica *replica, struct bytes key)
{
    bool is_counted = bytes_equal(key, bytes_of_text(OFFERED_KEY)) ||
                      bytes_equal(key, bytes_of_text(SPARE_RECORD_KEY));
    if (is_counted && replica->forking.unsaved_count > 0) {
        replica->forking.unsaved_count--;
    }
}

static bool is_offer_durable(const struct replica *replica)
{
    return replica->forking.offered.links_count > 0 && replica->forking.unsaved_count == 0;
}

// Chunks do not wait for the replica's records. If they arrived before the disk says that they were
// offered or confirmed, the member's copy would look like another history after a crash.
uint64_t unconfirmed_send_limit(const struct replica *replica, uint16_t actor)
{
    const struct unconfirmed *state = &replica->forking.unconfirmed;
    if (actor != replica->actor || !is_open(replica) || state->is_sent_freely ||
        is_offer_durable(replica)) {
        return UINT64_MAX;
    }
    bool awaits_record = replica->forking.unsaved_count > 0;
    for (uint32_t i = 0; !state->is_confirmed && i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        awaits_record |= !link->is_ended && (may_pull(replica, link) || link->own_looked_up != 0);
    }
    return awaits_record ? state->above.counter : UINT64_MAX;
}

void unconfirmed_link_refused(struct replica *replica, const struct link *link)
{
    replica->forking.unconfirmed.is_refused |=
        may_pull(replica, link) &&
        unconfirmed_includes(replica, version_vector_get(&replica->held, replica->actor));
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
        replica->forking.unconfirmed.is_sent_freely = is_offer_durable(replica);
        replica->limits_changed = true; // it may fetch its own strand back now
    }
    unconfirmed_review(replica);
}
