// The members agree before a fence. A fence is never lifted, so a retirement that cannot finish
// leaves a node that accepts no events, and perhaps a cluster without a majority. `leave` and
// `retire` therefore first ask every member, and change nothing unless all agree.
//
// Running members go one at a time. A member objects while it retires another node, and a fenced
// member objects to any other leave. If two members ask at once, the higher actor goes first: the
// lower one agrees, and discards the answers that it has collected. So at least one member stays.
// Nobody objects to the retirement of a node to which it has no link.
//
// The question is HOLDS with a node and the counter 0.

#include <assert.h>

#include "replication/replica_state.h"

enum { CAN_ISSUE = 0, CANNOT_ISSUE = 1 }; // the counter of an answer that agrees

static void open_question(struct replica *replica, uint16_t actor)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    struct agreement *agreement = &replica->retiring.agreement;
    assert(member);
    round_open(replica, &agreement->round, ASK_HOLDS, actor, &member->node);
    agreement->awaits_handover = false;
    replica->retiring.due = replica->now;
}

// Returns the command that was waiting.
static uint64_t close_agreement(struct replica *replica)
{
    struct agreement *agreement = &replica->retiring.agreement;
    uint64_t command = agreement->command;
    round_close(&agreement->round);
    *agreement = (struct agreement){0};
    return command;
}

void agreement_cancel(struct replica *replica, const char *text)
{
    uint64_t command = close_agreement(replica);
    if (command != 0) {
        push_answer(replica, command, ERR_BUSY, "%s", text);
    }
}

void agreement_begin(struct replica *replica, uint64_t command, uint16_t actor)
{
    struct agreement *agreement = &replica->retiring.agreement;
    assert(command != 0);
    agreement_cancel(replica, SUPERSEDED);
    agreement->command = command;
    agreement->since = replica->now;
    agreement->members_version = replica->members.version;
    open_question(replica, actor);
    links_try_again(replica);
}

void agreement_retire(struct replica *replica, const struct replica_command *command)
{
    const struct member *member = membership_of_actor(&replica->members, command->actor);
    if (command->is_forced || retiring_is_fenced(replica, command->actor) ||
        (member && member->is_series)) {
        retiring_begin(replica, command);
    } else if (retiring_may_begin(replica, command)) {
        agreement_begin(replica, command->token, command->actor);
    }
}

// --- Being asked -------------------------------------------------------------------------------

static bool is_actor_running(const struct replica *replica, uint16_t actor)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    return actor == replica->actor ||
           (member && !member->is_series && link_of_node(replica, &member->node));
}

void agreement_ask(struct replica *replica, struct link *link, const struct peer_ask *question)
{
    const struct retirement *retirement = &replica->retiring.retirement;
    const struct agreement *agreement = &replica->retiring.agreement;
    uint16_t subject = question->actor;
    bool has_rival = agreement->command != 0 && agreement->round.actor != subject &&
                     is_actor_running(replica, agreement->round.actor);
    const char *objection = NULL;
    if (link->is_copy && subject == link->actor) {
        objection = "knows this node as a copy of a member, whose original would be retired";
    } else if (!is_actor_running(replica, subject)) {
        has_rival = false;
    } else if (subject == link->actor && !retiring_may_produce(replica, NULL)) {
        objection = "is leaving or being retired itself";
    } else if (retirement->is_open && retirement->actor != subject &&
               is_actor_running(replica, retirement->actor)) {
        objection = "is retiring another member";
    } else if (has_rival && replica->actor > link->actor) {
        objection = "is about to leave, or to retire another member";
    }
    if (objection) {
        answer_text(replica, link, question->token, ANSWER_LATER, objection);
        return;
    }
    if (has_rival) {
        open_question(replica, agreement->round.actor);
    }
    const struct peer_answer answer = {
        .token = question->token,
        .result = ANSWER_OK,
        .counter = replica_may_produce(replica, NULL) ? CAN_ISSUE : CANNOT_ISSUE,
    };
    answer_send(replica, link, &answer);
}

// --- Asking ------------------------------------------------------------------------------------

void agreement_answer(struct replica *replica, const struct link *link, const struct ask *ask,
                      const struct peer_answer *answer)
{
    struct agreement *agreement = &replica->retiring.agreement;
    bool agrees = answer->result == ANSWER_OK;
    for (uint32_t i = 0; i < agreement->round.count; i++) {
        struct round_member *member = &agreement->round.members[i];
        if (member->token == ask->token) {
            member->cannot_issue = answer->counter == CANNOT_ISSUE;
        }
    }
    if (!round_answered(&agreement->round, ask, agrees)) {
        return;
    }
    if (!agrees) {
        (void)reason_set(&agreement->objection, 0, "actor %u %.*s", (unsigned)link->actor,
                         (int)answer->text.length,
                         answer->text.length > 0 ? (const char *)answer->text.data : "");
    }
    replica->retiring.due = replica->now;
}

// An answer counts only while the link to its member lasts, and a member that could not issue
// events is asked again. Large clusters drop the links that they have opened for a question.
static void renew_answers(struct replica *replica, bool is_waiting)
{
    struct round *round = &replica->retiring.agreement.round;
    for (uint32_t i = 0; i < round->count; i++) {
        struct round_member *member = &round->members[i];
        bool is_lost = !link_of_node(replica, &member->node) && !is_large(replica);
        if (is_lost || (is_waiting && member->cannot_issue)) {
            member->is_answered = false;
        }
    }
}

// Returns a voter that accepts no events, if the others are a majority only with the subject.
static uint16_t find_needed_voter(const struct replica *replica)
{
    const struct round *round = &replica->retiring.agreement.round;
    const struct voters *voters = &replica->series.term.voters;
    if (replica->series.open == 0 || series_is_unused(replica) ||
        !voters_find(voters, round->actor)) {
        return 0;
    }
    bool is_subject_able = round->actor == replica->actor;
    uint32_t able = !is_subject_able && voters_find(voters, replica->actor);
    uint16_t unable = 0;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct round_member *member = &round->members[i];
        const struct link *link = link_of_node(replica, &member->node);
        bool is_able = member->is_answered && !member->cannot_issue &&
                       !(link && (link->note_flags & NOTE_CANNOT_STORE));
        if (member->actor == round->actor) {
            is_subject_able = is_able;
        } else if (voters_find(voters, member->actor)) {
            able += is_able;
            unable = is_able ? unable : member->actor;
        }
    }
    return is_subject_able && able < voters_majority(voters) ? unable : 0;
}

// Whether the members that have agreed can complete this node's leave.
static bool can_complete_leave(const struct replica *replica, struct reason *why_not)
{
    const struct round *round = &replica->retiring.agreement.round;
    if (rejoining_former_actor(replica) != 0) {
        (void)reason_set(why_not, 0, "its former actor %u is not retired yet",
                         (unsigned)rejoining_former_actor(replica));
        return false;
    }
    bool can_retire = false;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct round_member *member = &round->members[i];
        const struct link *link = link_of_node(replica, &member->node);
        if (retiring_is_fenced(replica, member->actor)) {
            (void)reason_set(why_not, 0, "actor %u is being retired: finish that first",
                             (unsigned)member->actor);
            return false;
        }
        if (link && (link->note_flags & NOTE_CANNOT_STORE)) {
            (void)reason_set(why_not, 0, "actor %u cannot store events: free its disk first",
                             (unsigned)member->actor);
            return false;
        }
        can_retire |= !member->cannot_issue;
    }
    if (!can_retire) {
        (void)reason_set(why_not, 0, "no other member accepts events: see weir cluster status");
    }
    return can_retire;
}

static bool can_others_continue(const struct replica *replica, bool is_leave,
                                struct reason *why_not)
{
    if (is_leave && !can_complete_leave(replica, why_not)) {
        return false;
    }
    unsigned needed = find_needed_voter(replica);
    if (needed != 0) {
        (void)reason_set(why_not, 0,
                         "actor %u accepts no events, so the voters would lose their majority: see "
                         "weir cluster status",
                         needed);
    }
    return needed == 0;
}

static bool has_absent_member(const struct replica *replica)
{
    const struct round *round = &replica->retiring.agreement.round;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct round_member *member = &round->members[i];
        if (!member->is_answered && member->actor != round->optional &&
            !link_of_node(replica, &member->node)) {
            return true;
        }
    }
    return false;
}

static void refuse_command(struct replica *replica, bool is_leave)
{
    const struct agreement *agreement = &replica->retiring.agreement;
    struct reason text = {0};
    if (agreement->objection.text[0] != '\0' && !has_absent_member(replica)) {
        (void)reason_set(&text, 0, "%s: %.200s", is_leave ? "this node stays" : "not retired",
                         agreement->objection.text);
    } else if (is_leave) {
        struct reason missing = {0};
        round_missing(replica, &agreement->round, &missing);
        (void)reason_set(&text, 0,
                         "this node stays: cannot reach %.140s. Start it or, if it is gone for "
                         "good, retire it; then try again",
                         missing.text);
    } else {
        retiring_describe_unreached(replica, &agreement->round, &text);
    }
    push_answer(replica, close_agreement(replica), ERR_TIMEOUT, "%s. Nothing was changed",
                text.text);
}

static void finish_agreement(struct replica *replica, bool is_leave)
{
    uint16_t actor = replica->retiring.agreement.round.actor;
    uint64_t command = close_agreement(replica);
    if (is_leave) {
        leaving_begin(replica, command);
    } else {
        retiring_begin(replica, &(struct replica_command){.token = command, .actor = actor});
    }
}

void agreement_handed_over(struct replica *replica)
{
    if (replica->retiring.agreement.awaits_handover) {
        finish_agreement(replica, true);
    }
}

bool replica_awaits_handover(const struct replica *replica)
{
    return replica->retiring.agreement.awaits_handover;
}

static bool is_linked_to_retired(const struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct member *member =
            membership_of_actor(&replica->members, replica->links[i].actor);
        if (member && member->is_retired) {
            return true;
        }
    }
    return false;
}

bool agreement_tick(struct replica *replica)
{
    struct agreement *agreement = &replica->retiring.agreement;
    struct round *round = &agreement->round;
    if (agreement->command == 0) {
        return false;
    }
    bool is_leave = round->actor == replica->actor;
    const struct member *subject = membership_of_actor(&replica->members, round->actor);
    if (!subject || subject->is_retired || retiring_is_fenced(replica, round->actor)) {
        finish_agreement(replica, is_leave); // another command was quicker
        return false;
    }
    if (agreement->members_version != replica->members.version) {
        agreement->members_version = replica->members.version;
        agreement->since = replica->now; // several members may leave in turn
    }
    round->optional = is_leave ? 0 : retiring_optional_actor(replica, round->actor);
    renew_answers(replica, false);
    if (round_tick(replica, round) != 0) {
        return true;
    }
    struct instant until = instant_add(agreement->since, replica_timeout(replica, RETIRE_WAIT_MS));
    if (is_leave && round->count == 0) {
        // The operator stops this node next, so members that have just left must finish first.
        if (is_linked_to_retired(replica) && !instant_reached(until, replica->now)) {
            return true;
        }
        push_answer(replica, close_agreement(replica), ERR_INVALID,
                    "this node is the only member: stop it instead");
        return false;
    }
    bool is_agreed = round_is_complete(replica, round, false) &&
                     can_others_continue(replica, is_leave, &agreement->objection);
    agreement->awaits_handover =
        is_agreed && is_leave && replica->series.leading.phase != LEADING_NOT;
    if (is_agreed && !agreement->awaits_handover) {
        finish_agreement(replica, is_leave);
    } else if (!is_agreed && instant_reached(until, replica->now)) {
        refuse_command(replica, is_leave);
    } else if (!is_agreed) {
        renew_answers(replica, round_is_complete(replica, round, false));
        if (is_large(replica) && has_room(replica)) {
            links_dial_awaited(replica, round);
        }
    }
    return agreement->command != 0;
}
