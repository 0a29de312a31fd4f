// When a series is sealed: its remaining voters can never be a majority again, or it is one of two
// unsealed series, which only a forced retirement can cause. It is then retired like a member, by a
// round of fences. That is always safe, because a majority has every acknowledged event in its
// logs. But a fence stops the series until every member has answered, so a member begins only when
// it has links to all. The member with the lowest actor goes first.

#include "replication/replica_state.h"

enum { FIRST_MS = 500, OTHERS_MS = 3000 }; // a TERM with new voters may still be on its way

static bool is_lost(const struct replica *replica, const struct voter *voter)
{
    const struct member *member = membership_of_actor(&replica->members, voter->actor);
    const struct link *link = series_link(replica, voter->actor);
    uint64_t incarnation = voter->actor == replica->actor ? replica->series.voting.saved.incarnation
                           : link                         ? link->voter.incarnation
                                                          : 0;
    return (member && member->is_retired) ||
           (incarnation != 0 && incarnation != voter->incarnation);
}

static bool has_lost_majority(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    const struct voters *voters = &series->term.voters;
    if (series->leader_link != 0 || series->leading.phase != LEADING_NOT ||
        series->term.id.actor != series->open) {
        return false;
    }
    uint32_t remaining = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        remaining += !is_lost(replica, &voters->items[i]);
    }
    return remaining < voters_majority(voters);
}

// 0: no series needs a seal.
static uint16_t find_doomed(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    if (series->stray != 0 || series->open == 0) {
        return series->stray;
    }
    bool is_fenced = strand_limit_of(replica, series->open, LIMIT_FENCED) != NULL;
    return is_fenced || has_lost_majority(replica) ? series->open : 0;
}

// The time for which this node lets the others go first; negative if a member has no link.
static int64_t wait_ms(const struct replica *replica)
{
    int64_t ms = 0;
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (!member_is_active_node(member) || member->actor == replica->actor) {
            continue;
        }
        if (!link_of_node(replica, &member->node) && !is_large(replica)) {
            return -1;
        }
        ms = member->actor < replica->actor ? OTHERS_MS : ms == 0 ? FIRST_MS : ms;
    }
    return replica_timeout_ms(replica, ms);
}

void series_sealing_step(struct replica *replica)
{
    struct series_state *series = &replica->series;
    uint16_t doomed = joining_is_anew(replica) ? 0 : find_doomed(replica);
    if (doomed == 0) {
        series->doomed_since = INSTANT_NEVER;
        return;
    }
    series->due =
        instant_earlier(series->due, instant_add(replica->now, duration_ms(SERIES_POLL_MS)));
    const struct source *source = sources_of(replica, doomed);
    bool is_catching_up =
        source && source->link != 0 &&
        source->claimed > version_vector_get(&replica->held, doomed) &&
        !instant_reached(instant_add(source->arrived, replica_timeout(replica, OTHERS_MS)),
                         replica->now);
    if (series->doomed_since.ns == INSTANT_NEVER.ns || is_catching_up) {
        series->doomed_since = replica->now;
    }
    if (has_lost_majority(replica) && voting_keep_slot(replica)) {
        return;
    }
    int64_t ms = wait_ms(replica);
    // A seal would choose between the histories of a fork, which is the operator's decision.
    if (ms >= 0 && series_diverged_member(replica, doomed) == 0 && series->has_all_news &&
        replica_may_produce(replica, NULL) &&
        instant_reached(instant_add(series->doomed_since, duration_ms(ms)), replica->now)) {
        retiring_seal_series(replica, doomed);
    }
}
