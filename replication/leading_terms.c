// The leader's decision to write a TERM: at the start of its term, when half of its lease is used,
// and when the voters should change. It drops voters that are retired or leaving, and adds members
// that have caught up, or replaces their earlier incarnations.

#include "replication/links_state.h"
#include "replication/replica_state.h"

enum {
    REVIEW_MS = 400,  // below the pace of heartbeats, whose steps start the reviews
    RENEW_MS = 60000, // of a lease that the frontier does not need
};

static bool stays_member(const struct replica *replica, uint16_t actor)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    // A member whose admission has not arrived here yet stays.
    return !(member && member->is_retired) && !strand_limit_of(replica, actor, LIMIT_FENCED);
}

static bool may_become_voter(const struct replica *replica, const struct link *link)
{
    const struct series_state *series = &replica->series;
    uint64_t held = version_vector_get(&link->held, series->open);
    return series_link(replica, link->actor) == link && series_link_is_able(replica, link) &&
           membership_of_actor(&replica->members, link->actor) &&
           stays_member(replica, link->actor) && held >= series->term.id.counter &&
           held >= series->leading.reviewed_head;
}

static struct voters wanted_voters(const struct replica *replica)
{
    const struct voters *present = &replica->series.leading.voters;
    struct voters wanted = {0};
    for (uint32_t i = 0; i < present->count; i++) {
        if (present->items[i].actor == replica->actor ||
            stays_member(replica, present->items[i].actor)) {
            (void)voters_put(&wanted, present->items[i]);
        }
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link->actor != replica->actor && may_become_voter(replica, link)) {
            struct voter voter = {.actor = link->actor, .incarnation = link->voter.incarnation};
            (void)voters_put(&wanted, voter); // five voters are enough
        }
    }
    return wanted;
}

static bool knows_event_above(const struct replica *replica, uint64_t counter)
{
    bool is_known = false;
    for (uint32_t i = 0; !is_known && i < replica->held.count; i++) {
        is_known = replica->held.entries[i].counter > counter;
    }
    for (uint32_t i = 0; !is_known && i < replica->sources.count; i++) {
        is_known = replica->sources.entries[i].claimed > counter;
    }
    return is_known;
}

// Each tick exceeds the lease. But a higher promise helps nobody while an absent member holds the
// frontier back, or while a large cluster, which always ticks, has no new events.
static bool is_lease_low(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    if (leading_counter(replica) + COUNTER_LEASE_STEP / 2 <= series->term.lease ||
        !instant_reached(series->leading.serves_until, replica->now)) {
        return false;
    }
    bool is_due = instant_reached(series->leading.renew_at, replica->now);
    if (!is_due && is_large(replica) &&
        !knows_event_above(replica, series->term.lease - COUNTER_LEASE_STEP / 2)) {
        return false;
    }
    for (uint32_t i = 0; !is_due && i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (member_is_active_node(member) && member->actor != replica->actor &&
            !series_link(replica, member->actor) &&
            promises_heard(replica, member->actor) + COUNTER_LEASE_STEP / 2 <= series->term.lease) {
            return false;
        }
    }
    return true;
}

bool leading_needs_term(struct replica *replica, struct term_event *term_out)
{
    struct series_state *series = &replica->series;
    struct leading_state *state = &series->leading;
    bool is_needed = state->term_counter == 0 || is_lease_low(replica);
    if (is_needed) {
        state->renew_at = instant_add(replica->now, duration_ms(RENEW_MS));
    }
    bool is_review =
        state->phase == LEADING_SERVING && instant_reached(state->review_at, replica->now);
    if (!is_needed && !is_review) {
        return false;
    }
    *term_out = series->term;
    term_out->leader = replica->actor;
    term_out->is_unused = series->term.is_unused && state->head == series->term.id.counter;
    if (is_review) {
        term_out->voters = wanted_voters(replica);
        state->review_at = instant_add(replica->now, duration_ms(REVIEW_MS));
        state->reviewed_head = series_head(replica);
    }
    return is_needed || !voters_equal(&term_out->voters, &state->voters);
}
