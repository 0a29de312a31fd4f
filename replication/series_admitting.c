// How a series is admitted: a member whose clients want one asks every other member for consent,
// and the members that answer first become the voters.
//
// Two members cannot both succeed, because each asks the other, and a member that is admitting
// refuses; the one with the higher actor gives up. So consents need not be durable: after a crash,
// either the admission is in the log or it never will be. A round counts only for the table of
// members that it began with, because a retired member may have written an admission before.

#include "proto/model/numbered.h"
#include "replication/replica_state.h"

enum { WANTED_MS = 4000, RETRY_MS_MIN = 30, RETRY_MS_SPREAD = 100 };

void series_want(struct replica *replica)
{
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

// --- Asking ------------------------------------------------------------------------------------

void series_consent_answered(struct replica *replica, const struct link *link,
                             const struct ask *ask, const struct peer_answer *answer)
{
    struct series_admission *admission = &replica->series.admission;
    bool is_consent = answer->result == ANSWER_OK && answer->counter != 0 && link->actor != 0;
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
        .term = {.voters = admission->voters,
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
    bool is_wanted = !instant_reached(admission->wanted_until, replica->now);
    if (admission->is_written || (!is_wanted && !admission->round.is_open)) {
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
