// Questions about the series, from the other files and from the server. Nothing is decided here.

#include "proto/model/numbered.h"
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

struct link *series_link(const struct replica *replica, uint16_t actor)
{
    struct link *link = link_of_actor(replica, actor);
    return link && link_speaks_for(link, actor) && link->voter.incarnation != 0 ? link : NULL;
}

bool series_link_is_able(const struct replica *replica, const struct link *link)
{
    return link && link->voter.series == replica->series.open &&
           (link->voter.flags & VOTING_ABLE) != 0 &&
           !instant_reached(instant_add(link->heard, duration_ms(VOTER_SILENT_MS)), replica->now);
}

bool series_is_voter(const struct replica *replica, const struct voters *voters)
{
    const struct voter *self = voters_find(voters, replica->actor);
    return self && self->incarnation == replica->series.voting.saved.incarnation;
}

uint32_t series_voters_available(const struct replica *replica, const struct voters *voters,
                                 bool needs_space)
{
    const struct series_state *series = &replica->series;
    uint32_t count = series->is_able && series_is_voter(replica, voters) &&
                     !(needs_space && series->log.is_full);
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct voter *voter = &voters->items[i];
        const struct link *link = series_link(replica, voter->actor);
        count += voter->actor != replica->actor && series_link_is_able(replica, link) &&
                 link->voter.incarnation == voter->incarnation &&
                 !(needs_space && (link->voter.flags & VOTING_DISK_FULL));
    }
    return count;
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

// --- For the server ----------------------------------------------------------------------------

static void describe_term(const struct replica *replica, struct series_status *status)
{
    const struct leading_state *leading = &replica->series.leading;
    status->phase = leading->phase == LEADING_SERVING ? SERIES_LEADING : SERIES_OPENING;
    status->leader = replica->actor;
    status->ballot = leading->ballot;
    status->round = leading->serial;
    status->confirmed_round = leading->confirmed_round;
    status->confirmed_head = leading->confirmed_head;
    status->may_propose = leading_may_propose(replica);
    status->must_propose = status->may_propose && leading->chosen.block;
    status->head = leading->head;
    status->hash = leading->hash;
    status->counter = leading_counter(replica);
}

void replica_series(const struct replica *replica, struct series_status *status_out)
{
    const struct series_state *series = &replica->series;
    *status_out = (struct series_status){.phase = SERIES_ABSENT};
    if (series->open == 0) {
        return;
    }
    status_out->phase = SERIES_LEADERLESS;
    status_out->actor = series->open;
    status_out->voters = series->term.voters;
    const struct link *link = link_find(replica, series->leader_link);
    if (series->leading.phase >= LEADING_OPENING) {
        describe_term(replica, status_out);
    } else if (link && !link->is_ended && !series_has_leftovers(replica)) {
        status_out->phase = SERIES_FOLLOWING;
        status_out->leader = link->actor;
        status_out->link = link->id;
        status_out->ballot = link->voter.ballot;
    }
}

static void say_why_absent(const struct replica *replica, struct reason *why)
{
    const struct series_admission *admission = &replica->series.admission;
    struct reason missing = {0};
    if (admission->round.is_open && !round_is_complete(replica, &admission->round, false)) {
        round_missing(replica, &admission->round, &missing);
        (void)reason_set(why, 0,
                         "the first numbered produce needs every member, and %s did not answer: "
                         "start it, or retire it if it is gone for good",
                         missing.text);
    } else {
        (void)reason_set(why, 0, "the members have not chosen their voters yet%s%s; try again",
                         admission->refusal.text[0] != '\0' ? ": " : "", admission->refusal.text);
    }
}

void replica_series_why_not(const struct replica *replica, struct reason *why_out)
{
    const struct series_state *series = &replica->series;
    const struct voters *voters = &series->term.voters;
    if (!replica_may_produce(replica, why_out)) {
        return;
    }
    uint32_t available = series_voters_available(replica, voters, false);
    if (series_has_leftovers(replica)) {
        (void)reason_set(why_out, 0,
                         "this node has numbered events that the cluster gave up: restart it when "
                         "it raises the alarm stored_again, and use another node until then");
    } else if (series->open == 0) {
        say_why_absent(replica, why_out);
    } else if (series->doomed_since.ns != INSTANT_NEVER.ns) {
        (void)reason_set(why_out, 0,
                         "too many voters were retired or restored, and choosing new ones needs "
                         "every member: start the missing members, or retire them");
    } else if (available < voters_majority(voters)) {
        (void)reason_set(why_out, 0,
                         "this node reaches %u of %u voters, and numbered events need %u: start "
                         "the missing voters (weir cluster status names them), or use another node",
                         available, voters->count, voters_majority(voters));
    } else if (series->log.is_series_damaged) {
        (void)reason_set(why_out, 0,
                         "numbered events are damaged on this node, so it cannot lead: see the "
                         "alarms of weir status");
    } else {
        (void)reason_set(why_out, 0,
                         "the voters are electing a leader, or this node has no link to it: try "
                         "again, or use another node");
    }
}
