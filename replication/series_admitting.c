// How a series is admitted: a member whose clients want one asks every other member for consent,
// and the members that answer first become the voters. Three or more members do not wait for a
// client, because one of them may be down by then. Their series is marked as unused.
//
// Two members cannot both succeed, because each asks the other, and a member that is admitting
// refuses; the one with the higher actor gives up. So consents need not be durable: after a crash,
// either the admission is in the log or it never will be. A round counts only for the table of
// members that it began with, because a retired member may have written an admission before.

#include "proto/model/numbered/numbered.h"
#include "replication/links_state.h"
#include "replication/replica_state.h"

enum {
    WANTED_MS = 4000,
    RETRY_MS_MIN = 30,
    RETRY_MS_SPREAD = 100,
    CHOOSING_MEMBERS_MIN = 3,  // fewer have no majority without one, and a founder must stay unused
    CHOOSE_PAUSE_MS = 50,      // more after each attempt
    CHOOSE_ATTEMPTS_MAX = 200, // the pause then stays the same
    CHOOSE_OTHERS_MS = 1000,   // for which the member with the lowest actor goes first
};

void series_want(struct replica *replica)
{
    if (replica->series.open != 0) {
        replica->series.is_awaited = true;
        return;
    }
    replica->series.admission.wanted_until =
        instant_add(replica->now, replica_timeout(replica, WANTED_MS));
}

// Returns the newest series that has events, or NULL if no series has any.
static const struct member *find_previous(const struct replica *replica)
{
    const struct membership *members = &replica->members;
    for (uint32_t i = members->count; i-- > 0;) {
        if (members->members[i].is_series && members->members[i].seal > 0) {
            return &members->members[i];
        }
    }
    return NULL;
}

// Asker and member must agree on the number of members and on the previous series.
static uint64_t knowledge_of(const struct replica *replica)
{
    const struct member *previous = find_previous(replica);
    return (uint64_t)membership_active_count(&replica->members) << 16 |
           (previous ? previous->actor : 0);
}

// Returns the reason why this node cannot consent to a new series now; NULL: it can.
static const char *find_obstacle(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    if (series->open != 0 || series->stray != 0) {
        return "the previous voters are still being retired";
    }
    if (!replica_may_produce(replica, NULL) || !series->has_all_news) {
        return "a member does not accept events yet";
    }
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (member->is_sealed && holds_frontier(replica, member)) {
            return "a member lacks the last events of a retired actor (see weir cluster status)";
        }
    }
    return NULL;
}

static bool is_free(const struct replica *replica, uint16_t actor)
{
    return !membership_of_actor(&replica->members, actor) &&
           !consent_of(&replica->joining, actor) && version_vector_get(&replica->held, actor) == 0;
}

static uint16_t highest_series(const struct replica *replica)
{
    const struct membership *members = &replica->members;
    uint16_t highest = replica->series.term.id.actor;
    for (uint32_t i = members->count; i-- > 0 && members->members[i].actor > highest;) {
        if (members->members[i].is_series) {
            return members->members[i].actor;
        }
    }
    return highest;
}

// 0: all are taken.
static uint16_t pick_actor(const struct replica *replica)
{
    uint32_t above = highest_series(replica);
    uint16_t refused = replica->series.admission.refused_actor;
    above = refused > above ? refused : above;
    for (uint32_t actor = above < SERIES_ACTOR_MIN ? SERIES_ACTOR_MIN : above + 1;
         actor <= ACTORS_MAX; actor++) {
        if (is_free(replica, (uint16_t)actor)) {
            return (uint16_t)actor;
        }
    }
    return 0;
}

static void give_up(struct replica *replica)
{
    struct series_admission *admission = &replica->series.admission;
    int64_t ms = RETRY_MS_MIN + (int64_t)random_below(&replica->random, RETRY_MS_SPREAD);
    round_close(&admission->round);
    admission->is_written = false;
    admission->retry_at = instant_add(replica->now, duration_ms(ms));
}

// --- Being asked -------------------------------------------------------------------------------

void series_ask_consent(struct replica *replica, struct link *link, const struct peer_ask *question)
{
    struct series_admission *admission = &replica->series.admission;
    if (admission->round.is_open && !admission->is_written && link->actor < replica->actor) {
        give_up(replica);
    }
    const char *obstacle = find_obstacle(replica);
    if (!obstacle && (admission->round.is_open || link->is_copy)) {
        obstacle = "two members began the choice at the same time";
    } else if (!obstacle && question->counter != knowledge_of(replica)) {
        obstacle = "the members do not agree yet on who is a member";
    } else if (!obstacle && !voting_draw_incarnation(replica)) {
        obstacle = "a member is out of memory";
    }
    if (obstacle) {
        answer_text(replica, link, question->token, ANSWER_REFUSED, obstacle);
        return;
    }
    bool is_taken =
        !is_free(replica, question->actor) || question->actor <= highest_series(replica);
    const struct peer_answer answer = {
        .token = question->token,
        .result = is_taken ? ANSWER_REFUSED : ANSWER_OK,
        .actor = is_taken ? question->actor : 0,
        .counter = replica->series.voting.saved.incarnation,
    };
    if (!is_taken) {
        replica->series.expected_until =
            instant_add(replica->now, replica_timeout(replica, WANTED_MS));
    }
    answer_send(replica, link, &answer);
}

// --- Choosing without a client -----------------------------------------------------------------

static bool is_wanted_by_client(const struct replica *replica)
{
    return !instant_reached(replica->series.admission.wanted_until, replica->now);
}

// The last release would raise alarms for an unused series. A full member could not store the
// admission, and stable order would wait for a leader that the others may be unable to elect.
static bool suits_unused_series(const struct link *link)
{
    return (link->abilities & PEER_KNOWS_UNUSED_SERIES) && !(link->note_flags & NOTE_CANNOT_STORE);
}

// The time for which this node lets others go first; negative if it is not to choose. In a large
// cluster an attempt dials all members, so only one member makes it.
static int64_t choosing_wait_ms(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    if (series->open != 0 || replica->links_count == 0 || series->log.is_full ||
        series->log.is_stopping || log_has_backlog(&series->log) ||
        membership_active_count(&replica->members) < CHOOSING_MEMBERS_MIN) {
        return -1;
    }
    const bool is_mesh = !is_large(replica);
    int64_t ms = 0;
    for (uint32_t i = 0; ms >= 0 && i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (!member_is_active_node(member) || member->actor == replica->actor) {
            continue;
        }
        const struct link *link = link_of_node(replica, &member->node);
        if (link ? !suits_unused_series(link) : is_mesh) {
            ms = -1;
        } else if (member->actor < replica->actor) {
            ms = is_mesh ? CHOOSE_OTHERS_MS : -1;
        }
    }
    return ms;
}

// Whether an attempt is to begin or to go on.
static bool pace_choosing(struct replica *replica)
{
    struct series_admission *admission = &replica->series.admission;
    const struct round *round = &admission->round;
    int64_t wait_ms = choosing_wait_ms(replica);
    if (wait_ms < 0) {
        admission->attempts = 0;
        return false;
    }
    bool is_first = admission->attempts == 0;
    bool is_due =
        !is_first && !round->is_open && instant_reached(admission->choose_at, replica->now);
    if (is_first || (is_due && admission->attempts < CHOOSE_ATTEMPTS_MAX)) {
        admission->attempts++;
    }
    if (is_first || is_due || round->is_open) {
        int64_t pause_ms = wait_ms + (int64_t)admission->attempts * CHOOSE_PAUSE_MS;
        admission->choose_at = instant_add(replica->now, duration_ms(pause_ms));
    }
    replica->series.due = admission->choose_at;
    struct instant ends_at = instant_add(round->since, replica_timeout(replica, WANTED_MS));
    return round->is_open ? !instant_reached(ends_at, replica->now) : is_due;
}

// --- Asking ------------------------------------------------------------------------------------

void series_consent_answered(struct replica *replica, const struct link *link,
                             const struct ask *ask, const struct peer_answer *answer)
{
    struct series_admission *admission = &replica->series.admission;
    bool is_consent = answer->result == ANSWER_OK && answer->counter != 0 && link->actor != 0 &&
                      (is_wanted_by_client(replica) || suits_unused_series(link));
    if (!round_answered(&admission->round, ask, is_consent) || admission->is_written) {
        return;
    }
    if (is_consent) {
        struct voter voter = {.actor = link->actor, .incarnation = answer->counter};
        (void)voters_put(&admission->voters, voter); // five voters are enough
        return;
    }
    if (answer->actor == admission->round.actor) {
        admission->refused_actor = answer->actor;
    }
    (void)reason_set(&admission->refusal, 0, "%.*s", (int)answer->text.length,
                     answer->text.length > 0 ? (const char *)answer->text.data : "");
    give_up(replica);
}

static void begin_admission(struct replica *replica)
{
    struct series_admission *admission = &replica->series.admission;
    const char *obstacle = find_obstacle(replica);
    uint16_t actor = pick_actor(replica);
    if (obstacle || actor == 0 || !voting_draw_incarnation(replica)) {
        (void)reason_set(&admission->refusal, 0, "%s",
                         obstacle ? obstacle : "all actor ids above 60000 are taken");
        give_up(replica);
        return;
    }
    struct uuid node;
    random_bytes(&replica->random, node.bytes, sizeof node.bytes);
    round_open(replica, &admission->round, ASK_SERIES, actor, &node);
    admission->round.counter = knowledge_of(replica);
    admission->members_version = replica->members.version;
    admission->voters = (struct voters){
        .items = {{.actor = replica->actor,
                   .incarnation = replica->series.voting.saved.incarnation}},
        .count = 1,
    };
}

static void write_admission(struct replica *replica)
{
    struct series_admission *admission = &replica->series.admission;
    const struct member *previous = find_previous(replica);
    admission->is_written = true;
    push(replica, REPLICA_SYSTEM_EVENT)->member = (struct member_event){
        .kind = MEMBER_ADMITTED,
        .actor = admission->round.actor,
        .node = admission->round.node,
        .by = replica->config.node,
        .is_series = true,
        .term = {.is_unused = !is_wanted_by_client(replica),
                 .voters = admission->voters,
                 .previous = previous ? previous->actor : 0,
                 .previous_seal = previous ? previous->seal : 0},
    };
}

void series_admitted(struct replica *replica, const struct member_event *event)
{
    struct series_admission *admission = &replica->series.admission;
    if (!admission->is_written || event->actor == admission->round.actor) {
        round_close(&admission->round);
        *admission = (struct series_admission){0};
    }
}

void series_admitting_step(struct replica *replica)
{
    struct series_state *series = &replica->series;
    struct series_admission *admission = &series->admission;
    if (admission->is_written) {
        return;
    }
    bool is_wanted = is_wanted_by_client(replica) || pace_choosing(replica);
    if (!is_wanted && !admission->round.is_open) {
        return;
    }
    if (!is_wanted ||
        (admission->round.is_open && admission->members_version != replica->members.version)) {
        give_up(replica);
    }
    series->due = instant_add(replica->now, duration_ms(TICK_MS));
    if (is_wanted && !admission->round.is_open &&
        instant_reached(admission->retry_at, replica->now)) {
        begin_admission(replica);
    }
    if (!admission->round.is_open || round_tick(replica, &admission->round) != 0) {
        return;
    }
    if (!round_is_complete(replica, &admission->round, false)) {
        if (is_large(replica)) {
            links_dial_awaited(replica, &admission->round);
        }
    } else if (!find_obstacle(replica) && is_free(replica, admission->round.actor)) {
        write_admission(replica);
    }
}
