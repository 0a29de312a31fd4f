// The state of the series for the server, and the reason when there is no leader.

#include "replication/series_status.h"

#include <stdio.h>

#include "replication/links_state.h"
#include "replication/replica_state.h"

enum {
    BLOCKED_MS = 1000,
    ACTOR_LIST_BYTES = VOTERS_MAX * sizeof " or 65535",
};

static void judge_others(const struct replica *replica, struct series_status *status)
{
    const struct voters *voters = &replica->series.leading.voters;
    struct voters others = {0};
    for (uint32_t i = 0; i < voters->count; i++) {
        if (voters->items[i].actor != replica->actor) {
            (void)voters_put(&others, voters->items[i]);
        }
    }
    uint32_t storing = series_voters_available(replica, &others, VOTING_DISK_FULL);
    uint32_t away = others.count - series_voters_available(replica, &others, 0);
    status->can_be_replaced =
        storing >= voters_majority(voters) &&
        series_voters_available(replica, &others, VOTING_DISK_FULL | VOTING_LACKS_ROWS) > 0;
    status->awaits_voters =
        storing < voters_majority(voters) && storing + away >= voters_majority(voters);
}

static bool has_slow_voters(const struct replica *replica)
{
    const struct voters *voters = &replica->series.term.voters;
    return series_voters_available(replica, voters, VOTING_DISK_SLOW) < voters_majority(voters) &&
           series_voters_available(replica, voters, 0) >= voters_majority(voters);
}

// A full voter still votes in a round without new events, unless it is behind. So only the time
// tells whether a round needs space.
static bool is_round_blocked(const struct replica *replica)
{
    const struct leading_state *leading = &replica->series.leading;
    struct duration patience =
        duration_ms(replica_timeout_ms(replica, BLOCKED_MS) + 2 * voting_write_ms(replica));
    return leading->is_round_open &&
           instant_reached(instant_add(leading->round_began, patience), replica->now);
}

static void describe_term(const struct replica *replica, struct series_status *status)
{
    const struct leading_state *leading = &replica->series.leading;
    status->phase = leading->phase == LEADING_SERVING ? SERIES_LEADING : SERIES_OPENING;
    status->leader = replica->actor;
    status->ballot = leading->ballot;
    judge_others(replica, status);
    status->should_make_way = leading_has_successor(replica);
    status->is_blocked = status->lacks_space && is_round_blocked(replica);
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
    status_out->has_slow_voters = has_slow_voters(replica);
    status_out->lacks_space = series_lacks_space(replica);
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

// A series opens only with the consent of every member, and this node may be the last to hear of
// it.
static bool may_be_opening(const struct replica *replica)
{
    struct replica_link links[LINKS_MAX];
    return !instant_reached(replica->series.expected_until, replica->now) &&
           replica_links(replica, links) + 1 >= replica_active_count(replica);
}

bool replica_series_has_majority(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    if (series->open == 0) {
        return may_be_opening(replica);
    }
    if (series_has_leftovers(replica) || strand_limit_of(replica, series->open, LIMIT_FORKED) ||
        series_lacks_space(replica)) {
        return false;
    }
    const struct link *link = link_find(replica, series->leader_link);
    if (link && !link->is_ended) {
        return true;
    }
    const struct voters *voters = &series->term.voters;
    return series_voters_available(replica, voters, 0) >= voters_majority(voters);
}

// In a large cluster, a node has no links to most members anyway.
static bool lacks_a_member(const struct replica *replica)
{
    struct replica_link links[LINKS_MAX];
    return !is_large(replica) && replica_links(replica, links) + 1 < replica_active_count(replica);
}

static void say_why_absent(const struct replica *replica, struct reason *why)
{
    const struct series_admission *admission = &replica->series.admission;
    struct reason missing = {0};
    // Members that all wait for an absent one refuse each other, and begin anew. Neither those
    // refusals nor the members that have not answered a new round yet are the cause.
    bool is_new =
        !admission->round.is_open ||
        !instant_reached(instant_add(admission->round.since, replica_timeout(replica, BLOCKED_MS)),
                         replica->now);
    if (is_new && lacks_a_member(replica)) {
        (void)reason_set(why, 0,
                         "the first numbered produce needs every member, and one cannot be reached "
                         "(weir cluster status names it): start it, or retire it if it is gone for "
                         "good");
    } else if (admission->round.is_open && !(is_new && admission->refusal.text[0] != '\0') &&
               !round_is_complete(replica, &admission->round, false)) {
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

// A member that was full when the series opened has no STATUS for it, but its notes tell.
static bool is_full(const struct replica *replica, uint16_t actor)
{
    if (actor == replica->actor) {
        return replica->series.log.is_full;
    }
    const struct link *link = link_of_actor(replica, actor);
    return link && link_speaks_for(link, actor) &&
           ((link->voter.flags & VOTING_DISK_FULL) || (link->note_flags & NOTE_CANNOT_STORE));
}

static void list_actor(char list[ACTOR_LIST_BYTES], uint16_t actor)
{
    size_t length = strlen(list);
    (void)snprintf(list + length, ACTOR_LIST_BYTES - length, "%s%u", length > 0 ? " or " : "",
                   (unsigned)actor);
}

// False: enough voters can store, or no full disk is among the causes.
static bool say_who_is_full(const struct replica *replica, struct reason *why)
{
    const struct voters *voters = &replica->series.term.voters;
    uint32_t storing = series_voters_available(replica, voters, VOTING_DISK_FULL);
    char full[ACTOR_LIST_BYTES] = "";
    char missing[ACTOR_LIST_BYTES] = "";
    for (uint32_t i = 0; i < voters->count; i++) {
        uint16_t actor = voters->items[i].actor;
        if (is_full(replica, actor)) {
            list_actor(full, actor);
        } else if (actor != replica->actor &&
                   !series_link_is_able(replica, series_link(replica, actor))) {
            list_actor(missing, actor);
        }
    }
    if (storing >= voters_majority(voters) || full[0] == '\0') {
        return false;
    }
    (void)reason_set(why, 0,
                     "only %u of %u voters can store, and numbered events need %u: free the full "
                     "disk of actor %s%s%s",
                     storing, voters->count, voters_majority(voters), full,
                     missing[0] != '\0' ? ", or start actor " : "", missing);
    return true;
}

// A series may have been admitted in the other history of a rescued node's former actor. The node
// fetches that history only after a restart.
static bool lacks_series_until_restart(const struct replica *replica)
{
    const struct rescue *rescue = &replica->forking.rescue;
    bool has_branch = rescue->actor != 0 && rescue->phase == RESCUE_NOT;
    for (uint32_t i = 0; has_branch && i < replica->links_count; i++) {
        if (replica->links[i].voter.series > replica->series.open) {
            return true;
        }
    }
    return false;
}

void replica_series_why_not(const struct replica *replica, struct reason *why_out)
{
    const struct series_state *series = &replica->series;
    const struct voters *voters = &series->term.voters;
    if (!replica_may_produce(replica, why_out)) {
        return;
    }
    uint32_t available = series_voters_available(replica, voters, 0);
    if (series_has_leftovers(replica)) {
        (void)reason_set(why_out, 0,
                         "this node has numbered events that the cluster gave up: restart it when "
                         "it raises the alarm stored_again, and use another node until then");
    } else if (lacks_series_until_restart(replica)) {
        (void)reason_set(why_out, 0,
                         "this node was rescued, and does not know the voters yet: restart it, as "
                         "the alarm forked_strand says, and use another node until then");
    } else if (series->open == 0) {
        say_why_absent(replica, why_out);
    } else if (strand_limit_of(replica, series->open, LIMIT_FORKED)) {
        (void)reason_set(why_out, 0,
                         "numbered events have forked: members have different events with the same "
                         "numbers. See \"Numbered events\" in docs/recovery.md");
    } else if (series->doomed_since.ns != INSTANT_NEVER.ns) {
        (void)reason_set(why_out, 0,
                         "too many voters were retired or restored, and choosing new ones needs "
                         "every member: start the missing members, or retire them");
    } else if (say_who_is_full(replica, why_out)) {
        return;
    } else if (available < voters_majority(voters)) {
        (void)reason_set(
            why_out, 0,
            "this node reaches %u of %u voters, and numbered events need %u: start "
            "or reconnect the missing voters (see weir cluster status), use another "
            "node, or if they are gone for good, run weir cluster retire ACTOR --force",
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
