// The series at this node: which one is open, whether this node may vote, and who leads. Every
// member tells its links its STATUS when that changes. A node follows the link whose STATUS has the
// highest ballot, as long as the link's heartbeats arrive, so an idle cluster sends nothing extra.

#include <assert.h>

#include "proto/model/numbered/numbered.h"
#include "replication/replica_state.h"

enum {
    BEHIND_MS = 100, // a voter that stays behind the notes for so long has missed a slot
    PASSES_MAX = 8,  // a sole voter needs no disk for some rounds, so one step can hold several
};

void series_init(struct replica *replica)
{
    replica->series.due = INSTANT_NEVER;
    replica->series.doomed_since = INSTANT_NEVER;
    replica->series.leaderless_since = INSTANT_NEVER;
    replica->series.leading.stand_at = INSTANT_NEVER;
    replica->series.leading.defers_since = INSTANT_NEVER;
    replica->series.leading.needed_until.ns = INT64_MIN;
}

void series_deinit(struct replica *replica)
{
    struct series_state *series = &replica->series;
    voting_deinit(&series->voting);
    proposal_clear(&series->leading.chosen);
    proposal_clear(&series->leading.slot);
    proposal_clear(&series->sent);
    round_close(&series->admission.round);
}

// --- Events of the log -------------------------------------------------------------------------

// Each series has a higher actor than the one before it.
static void note_term(struct replica *replica, const struct term_event *event)
{
    struct term_event *newest = &replica->series.term;
    if (event->id.actor > newest->id.actor ||
        (event->id.actor == newest->id.actor && event->id.counter > newest->id.counter)) {
        *newest = *event;
    }
}

void series_member_event(struct replica *replica, const struct member_event *event)
{
    struct series_state *series = &replica->series;
    const struct membership *members = &replica->members;
    if (event->is_series) {
        struct term_event first = event->term;
        first.id = (struct event_id){.actor = event->actor};
        note_term(replica, &first);
        series_admitted(replica, event);
    }
    bool is_newest = true;
    series->open = 0;
    series->stray = 0;
    for (uint32_t i = members->count; i-- > 0 && members->members[i].actor >= SERIES_ACTOR_MIN;) {
        const struct member *member = &members->members[i];
        if (member->is_series && !member->is_sealed) {
            *(is_newest && !member->is_void ? &series->open : &series->stray) = member->actor;
        }
        is_newest &= !member->is_series;
    }
}

void series_take(struct replica *replica, const struct replica_event *event)
{
    struct series_state *series = &replica->series;
    proposal_clear(&series->sent);
    series->wall_ms = event->wall_ms;
    series->has_all_news = event->has_all_news;
    if (event->kind == REPLICA_TERM_EVENT) {
        note_term(replica, &event->term);
    } else if (event->kind == REPLICA_SAVED) {
        voting_saved(replica, event->saved.key);
    } else if (event->kind == REPLICA_VOTED) {
        voting_written(replica, event->result);
    } else if (event->kind == REPLICA_PROPOSE) {
        leading_propose(replica, event->slot);
    } else if (event->kind == REPLICA_WANT_SERIES) {
        series_want(replica);
    } else if (event->kind == REPLICA_LOG_STATE) {
        series->log = event->log;
    } else if (event->kind == REPLICA_MAKE_WAY && leading_has_successor(replica)) {
        leading_end(replica, "it has a backlog of events to send or to fetch");
    }
}

// --- Who leads ---------------------------------------------------------------------------------

static struct instant silent_at(const struct replica *replica, const struct link *link)
{
    return instant_add(link->heard, replica_timeout(replica, LEADER_SILENT_MS));
}

static struct link *find_leader(struct replica *replica)
{
    struct link *leader = NULL;
    for (uint32_t i = 0; replica->series.open != 0 && i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (link->voter.series == replica->series.open && link->voter.ballot.round != 0 &&
            link_speaks_for(link, link->actor) &&
            !instant_reached(silent_at(replica, link), replica->now) &&
            (!leader || ballot_compare(link->voter.ballot, leader->voter.ballot) > 0)) {
            leader = link;
        }
    }
    return leader;
}

static void follow_leader(struct replica *replica)
{
    struct series_state *series = &replica->series;
    const struct link *leader = find_leader(replica);
    if (leader && series->leading.phase >= LEADING_OPENING &&
        ballot_compare(leader->voter.ballot, series->leading.ballot) < 0) {
        leader = NULL; // it has not heard of this node's election yet
    }
    if (leader) {
        leading_end(replica, "another node was elected");
        series->due = instant_earlier(series->due, silent_at(replica, leader));
    }
    if (leader || series->leading.phase == LEADING_SERVING) {
        series->leading.candidacies = 0;
    }
    link_id id = leader ? leader->id : 0;
    replica->limits_changed |= id != series->leader_link; // the best source has changed
    series->leader_link = id;
}

static bool is_able(const struct replica *replica)
{
    uint16_t open = replica->series.open;
    bool is_fenced = strand_limit_of(replica, open, LIMIT_FENCED) != NULL;
    return series_is_usable(replica) && (!is_fenced || IS_PLANTED(PLANTED_FENCED_VOTES)) &&
           voting_is_ready(replica) && replica_may_produce(replica, NULL);
}

// The notes of other members can announce a slot that is still on the line from the leader, or in
// this node's current write. The leader's own notes come after its ACCEPT.
static bool has_missed_slot(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    const struct source *source = sources_of(replica, series->open);
    if (!source || series->voting.writing.is_open ||
        !instant_reached(instant_add(source->behind_since, duration_ms(BEHIND_MS)), replica->now)) {
        return false;
    }
    const struct link *leader = link_find(replica, series->leader_link);
    return !leader || version_vector_get(&leader->held, series->open) > series_head(replica) ||
           instant_reached(source->behind_since, leader->note_heard);
}

static void decide_pulling(struct replica *replica)
{
    struct series_state *series = &replica->series;
    if (has_missed_slot(replica)) {
        series->voting.lags_until = instant_add(replica->now, duration_ms(VOTER_PULL_MS));
    }
    bool is_in_step = series->leader_link != 0 && series->is_able &&
                      series_is_voter(replica, &series->term.voters) &&
                      instant_reached(series->voting.lags_until, replica->now);
    // A foreign slot reaches a leader only if it pulls, so the planted bug needs that too.
    bool is_pushed = is_in_step || (series->leading.phase >= LEADING_OPENING &&
                                    !IS_PLANTED(PLANTED_TERM_SURVIVES_SLOT));
    replica->limits_changed |= is_pushed != series->is_pushed;
    series->is_pushed = is_pushed;
}

// --- Messages ----------------------------------------------------------------------------------

static void tell_status(struct replica *replica)
{
    struct series_state *series = &replica->series;
    struct voter_status *told = &series->status;
    const struct voter_status status = {
        .series = series->open,
        .flags = series_own_flags(replica),
        .incarnation = series->voting.is_drawing ? 0 : series->voting.saved.incarnation,
        .ballot =
            series->leading.phase >= LEADING_OPENING ? series->leading.ballot : (struct ballot){0},
    };
    if (status.series != told->series || status.flags != told->flags ||
        status.incarnation != told->incarnation || !ballot_equal(status.ballot, told->ballot)) {
        *told = status;
        series->status_version++;
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (link->is_newcomer || link->status_version == series->status_version) {
            continue;
        }
        const struct peer_message message = {
            .kind = PEER_VOTING,
            .voting = {.step = VOTING_STATUS,
                       .series = status.series,
                       .flags = status.flags,
                       .incarnation = status.incarnation,
                       .ballot = status.ballot},
        };
        link->status_version = series->status_version;
        push_send(replica, link, &message);
    }
}

// A voter that has a leader refuses candidates, so that a node with a bad link cannot depose it.
static bool admits_candidate(struct replica *replica, const struct link *link,
                             const struct peer_voting *prepare)
{
    const struct leading_state *leading = &replica->series.leading;
    const struct link *leader = find_leader(replica);
    if (leading->phase >= LEADING_OPENING || (leader && leader != link)) {
        return false;
    }
    if (leading->phase == LEADING_PREPARING &&
        ballot_compare(leading->ballot, prepare->ballot) > 0) {
        voting_refuse(replica, link->id, prepare, leading->ballot);
        return false;
    }
    if (prepare->head >= series_head(replica)) {
        leading_yield(replica);
    }
    return true;
}

static void take_request(struct replica *replica, struct link *link,
                         const struct peer_voting *message)
{
    struct vote_request request = {.is_open = true, .link = link->id, .message = *message};
    request.message.slot = bytes_of(NULL, 0);
    if (message->step == VOTING_PREPARE && !admits_candidate(replica, link, message)) {
        return;
    }
    int err = message->step == VOTING_ACCEPT ? proposal_of_bytes(&request.slot, message->slot) : 0;
    if (err == ERR_MEMORY) {
        return; // the leader finds out by a probe
    }
    const struct proposal *slot = &request.slot;
    if (err || (slot->block && (slot->prev != message->head ||
                                !hash128_equal(&slot->prev_hash, &message->hash)))) {
        push_drop(replica, link->id, REFUSAL_MALFORMED, "a slot does not follow its head");
    } else if (!slot->block ||
               counters_believe(replica, link, message->series, slot->last, false)) {
        voting_take(replica, &request);
    }
    proposal_clear(&request.slot);
}

// The winner proposes a vote's slot again, and the voters would blame it for an impossible counter.
static void take_vote(struct replica *replica, struct link *link, const struct peer_voting *vote)
{
    struct proposal slot = {0};
    if (proposal_of_bytes(&slot, vote->slot)) {
        return;
    }
    bool is_believed =
        !slot.block || counters_believe(replica, link, vote->series, slot.last, false);
    proposal_clear(&slot);
    if (is_believed) {
        leading_vote(replica, link->actor, vote);
    }
}

void series_message(struct replica *replica, struct link *link, const struct peer_voting *message)
{
    // After a promise to such a ballot, no candidate could ever bid higher.
    if (message->ballot.round > BALLOT_ROUND_MAX || message->other.round > BALLOT_ROUND_MAX) {
        push_drop(replica, link->id, REFUSAL_MALFORMED, "a ballot has an impossibly high round");
        return;
    }
    if (message->step == VOTING_STATUS) {
        link->voter = (struct voter_status){
            .series = message->series,
            .flags = message->flags,
            .incarnation = message->incarnation,
            .ballot = message->ballot,
        };
        replica->series.leading.review_at = replica->now;
    }
    if (message->series != replica->series.open || !link_speaks_for(link, link->actor)) {
        return;
    }
    leading_note_ballot(replica, message->ballot);
    if (message->step == VOTING_VOTE) {
        take_vote(replica, link, message);
    } else if (message->step != VOTING_STATUS && is_able(replica)) {
        take_request(replica, link, message);
    }
}

// --- Every step --------------------------------------------------------------------------------

static void vote_and_lead(struct replica *replica)
{
    struct series_state *series = &replica->series;
    for (int i = 0; i < PASSES_MAX; i++) {
        if (!has_room(replica)) {
            break;
        }
        if (series->voting.has_own_vote) {
            series->voting.has_own_vote = false;
            leading_vote(replica, replica->actor, &series->voting.own_vote);
        }
        leading_step(replica);
        voting_advance(replica);
        if (!series->voting.has_own_vote) {
            return;
        }
    }
    replica->is_unfinished = true;
}

// In a large cluster only voters are sure of a link to the leader. A node that accepts no produces
// has other alarms.
static bool misses_leader(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    bool has_leader = series->leader_link != 0 || series->leading.phase == LEADING_SERVING;
    bool is_outage = !has_leader || (!series->log.is_full && series_lacks_space(replica));
    return series->open != 0 && is_outage && replica_may_produce(replica, NULL) &&
           (!is_large(replica) || voters_find(&series->term.voters, replica->actor));
}

static void watch_for_leader(struct replica *replica)
{
    struct series_state *series = &replica->series;
    if (!misses_leader(replica)) {
        series->leaderless_since = INSTANT_NEVER;
        series->is_awaited = false;
        alarm_clear(&replica->alarms, ALARM_NO_LEADER, 0);
        return;
    }
    series->leaderless_since = instant_earlier(series->leaderless_since, replica->now);
    struct instant alarm_at =
        instant_add(series->leaderless_since, duration_ms(NO_LEADER_ALARM_MS));
    if (!instant_reached(alarm_at, replica->now)) {
        series->due = instant_earlier(series->due, alarm_at);
        return;
    }
    if (series_is_unused(replica) && !series->is_awaited) {
        return;
    }
    struct reason why;
    replica_series_why_not(replica, &why);
    alarm_raise(&replica->alarms, ALARM_NO_LEADER, 0, "no %s for over a minute: %s",
                series_lacks_space(replica) ? "majority with disk space" : "leader", why.text);
}

void series_step(struct replica *replica)
{
    struct series_state *series = &replica->series;
    series->due = INSTANT_NEVER;
    if (!replica->has_started) {
        return;
    }
    if (has_room(replica)) {
        series_admitting_step(replica);
    } else {
        replica->is_unfinished = true;
    }
    if (series->term.id.actor == 0) {
        return; // this cluster has never had a series
    }
    if (joining_is_member(replica) && has_room(replica) && !voting_draw_incarnation(replica)) {
        series->due = instant_add(replica->now, duration_ms(SERIES_POLL_MS));
    }
    series_comparing_step(replica);
    series->is_able = is_able(replica);
    follow_leader(replica);
    vote_and_lead(replica);
    decide_pulling(replica);
    series->due = instant_earlier(series->due, leading_deadline(replica));
    if (has_room(replica)) {
        series_sealing_step(replica);
    }
    watch_for_leader(replica);
    if (has_room(replica)) {
        tell_status(replica);
    } else {
        replica->is_unfinished = true;
    }
}
