// Questions that the other files ask about the series. Nothing is decided here.

#include "proto/base/code_probe.h"
#include "proto/model/numbered/numbered.h"
#include "replication/replica_state.h"

uint64_t series_head(const struct replica *replica)
{
    return version_vector_get(&replica->held, replica->series.open);
}

bool series_has_leftovers(const struct replica *replica)
{
    const struct membership *members = &replica->members;
    for (uint32_t i = members->count; i-- > 0 && members->members[i].actor >= SERIES_ACTOR_MIN;) {
        const struct member *member = &members->members[i];
        if (member->is_series && member->is_sealed &&
            version_vector_get(&replica->held, member->actor) > member->seal) {
            return true;
        }
    }
    return false;
}

bool replica_may_begin_series(const struct replica *replica, const struct term_event *first)
{
    return version_vector_get(&replica->held, first->previous) >= first->previous_seal;
}

bool series_is_usable(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    return series->open != 0 && series->stray == 0 && series->term.id.actor == series->open &&
           replica_may_begin_series(replica, &series->term) &&
           strand_limit(replica, series->open, LIMIT_FORKED) == UINT64_MAX;
}

bool series_is_unused(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    return series->term.is_unused && series->term.id.actor == series->open &&
           series_head(replica) <= series->term.id.counter;
}

struct link *series_link(const struct replica *replica, uint16_t actor)
{
    struct link *link = link_of_actor(replica, actor);
    return link && link_speaks_for(link, actor) && link->voter.incarnation != 0 ? link : NULL;
}

bool series_link_is_able(const struct replica *replica, const struct link *link)
{
    return link && link->voter.series == replica->series.open &&
           (link->voter.flags & VOTING_ABLE) != 0 &&
           !instant_reached(instant_add(link->heard, replica_timeout(replica, VOTER_SILENT_MS)),
                            replica->now);
}

bool series_is_voter(const struct replica *replica, const struct voters *voters)
{
    const struct voter *self = voters_find(voters, replica->actor);
    return self && self->incarnation == replica->series.voting.saved.incarnation;
}

uint32_t series_own_flags(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    bool is_slow = series->log.is_slow || voting_write_ms(replica) >= VOTER_SLOW_MS;
    return (series->is_able ? VOTING_ABLE : 0U) | (series->log.is_full ? VOTING_DISK_FULL : 0U) |
           (series->log.lacks_rows ? VOTING_LACKS_ROWS : 0U) | (is_slow ? VOTING_DISK_SLOW : 0U) |
           (log_has_backlog(&series->log) ? VOTING_BACKLOG : 0U);
}

uint32_t series_voters_available(const struct replica *replica, const struct voters *voters,
                                 uint32_t unwanted_flags)
{
    const struct series_state *series = &replica->series;
    uint32_t count = series->is_able && series_is_voter(replica, voters) &&
                     !(series_own_flags(replica) & unwanted_flags);
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct voter *voter = &voters->items[i];
        const struct link *link = series_link(replica, voter->actor);
        CODE_PROBE(link && link->voter.incarnation != voter->incarnation,
                   "a restored member is not counted until a TERM names it");
        count += voter->actor != replica->actor && series_link_is_able(replica, link) &&
                 link->voter.incarnation == voter->incarnation &&
                 !(link->voter.flags & unwanted_flags);
    }
    return count;
}

bool series_lacks_space(const struct replica *replica)
{
    const struct voters *voters = &replica->series.term.voters;
    return replica->series.open != 0 &&
           series_voters_available(replica, voters, VOTING_DISK_FULL) < voters_majority(voters) &&
           series_voters_available(replica, voters, 0) >= voters_majority(voters);
}

bool series_shares_votes(const struct replica *replica, uint16_t actor)
{
    const struct voters *voters = &replica->series.term.voters;
    return replica->series.open != 0 && actor != replica->actor &&
           voters_find(voters, replica->actor) && voters_find(voters, actor);
}

uint16_t series_origin(const struct replica *replica, uint16_t actor)
{
    const struct series_state *series = &replica->series;
    const struct link *leader =
        actor == series->open ? link_find(replica, series->leader_link) : NULL;
    return leader ? leader->actor : actor;
}
