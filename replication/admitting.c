// How a member admits newcomers, one at a time; and whether it may issue events, which an admission
// takes too.
//
// A consent names an actor and a node, and is durable before it is given. A node that asks again
// for the same pair gets the same answer, so if the member that was admitting it dies, any other
// can go on. If two members hand out the same actor at the same time, each has noted its own
// consent, so at least one of them is refused. It then tries another actor, chosen at random so
// that the two part.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/message.h"
#include "replication/array.h"
#include "replication/replica_state.h"

#define CONSENT_KEY "consent/"

enum {
    ACTORS_SKIPPED_MAX = 4,
    ADMISSION_FORGOTTEN_MS = 10000, // when nobody asked for it any more
};

// --- Consents ----------------------------------------------------------------------------------

static bool consent_add(struct joining_state *state, uint16_t actor, const struct uuid *node)
{
    struct consent *consents =
        state->consents_count < MEMBERS_MAX
            ? array_insert(state->consents, sizeof *consents, &state->consents_count,
                           &state->consents_capacity, state->consents_count)
            : NULL;
    if (consents) {
        state->consents = consents;
        consents[state->consents_count - 1] = (struct consent){.actor = actor, .node = *node};
    }
    return consents != NULL;
}

void admitting_record(struct replica *replica, struct bytes key, struct bytes value)
{
    uint16_t actor = record_actor(key, CONSENT_KEY);
    struct uuid node;
    if (actor == 0 || value.length < sizeof node.bytes) {
        return;
    }
    memcpy(node.bytes, value.data, sizeof node.bytes);
    if (!consent_of(&replica->joining, actor) && !consent_add(&replica->joining, actor, &node)) {
        replica->is_unfinished = true;
    }
}

// Whether the actor may become that node's; if not, whose it is.
static bool is_free_for(const struct replica *replica, uint16_t actor, const struct uuid *node,
                        struct reason *why)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    const struct consent *consent = consent_of(&replica->joining, actor);
    const struct round *series = &replica->series.admission.round;
    const struct uuid *owner = member                                      ? &member->node
                               : consent                                   ? &consent->node
                               : series->is_open && series->actor == actor ? &series->node
                                                                           : NULL;
    bool is_self = actor == replica->actor && !uuid_equal(node, &replica->config.node);
    if (!is_self && (!owner || uuid_equal(owner, node))) {
        return true;
    }
    char text[UUID_TEXT_LENGTH + 1];
    uuid_format(is_self ? &replica->config.node : owner, text);
    (void)reason_set(why, ERR_FOREIGN,
                     "actor %u belongs to node %s%s%.60s permanently: choose another --actor-id, "
                     "or leave it out",
                     (unsigned)actor, text, member && member->address[0] ? " at " : "",
                     member ? member->address : "");
    return false;
}

// Notes that the actor is taken by the node. False: it is another's, or there is no memory.
static bool consent_take(struct replica *replica, uint16_t actor, const struct uuid *node,
                         struct reason *why)
{
    if (!is_free_for(replica, actor, node, why)) {
        return false;
    }
    if (consent_of(&replica->joining, actor)) {
        return true; // durable: noted before
    }
    bool is_noted = push_record(replica, CONSENT_KEY, actor, node->bytes, sizeof node->bytes) &&
                    consent_add(&replica->joining, actor, node);
    if (!is_noted) {
        (void)reason_set(why, ERR_MEMORY, "too many admissions are in progress on actor %u",
                         (unsigned)replica->actor);
    }
    return is_noted;
}

void admitting_ask_consent(struct replica *replica, struct link *link,
                           const struct peer_ask *question)
{
    struct reason why = {0};
    if (!joining_knows_members(replica)) {
        answer_text(replica, link, question->token, ANSWER_LATER,
                    "the member that was asked does not know all members yet");
        return;
    }
    bool is_asked_well = question->actor != 0 && !uuid_is_zero(&question->node);
    if (!is_asked_well || link->is_copy ||
        !consent_take(replica, question->actor, &question->node, &why)) {
        answer_text(replica, link, question->token, ANSWER_REFUSED, why.text);
        return;
    }
    answer_text(replica, link, question->token, ANSWER_OK, "");
}

// --- Whether this node may issue events --------------------------------------------------------

bool joining_may_produce(const struct replica *replica, struct reason *why)
{
    const struct joining_state *state = &replica->joining;
    if (replica->actor != 0 && !joining_knows_members(replica)) {
        (void)reason_set(why, ERR_BUSY,
                         "this node has lost events about the members of its cluster and is "
                         "fetching them again: start a member it can reach. If no copy is left: "
                         "weir cluster lost ACTOR FIRST..LAST");
        return false;
    }
    if (joining_is_anew(replica)) {
        (void)reason_set(why, ERR_BUSY,
                         "this node is founding a cluster from a backup: it accepts new events in "
                         "a moment");
        return false;
    }
    if (joining_is_member(replica) && !joining_owns_strand(replica)) {
        (void)reason_set(why, ERR_DENIED,
                         "actor %u, this node's actor, belongs to another node in this cluster; "
                         "produce on another node, then run weir cluster rescue here",
                         (unsigned)replica->actor);
        return false;
    }
    if (joining_is_member(replica) ||
        (IS_PLANTED(PLANTED_NEWCOMER_PRODUCES_EARLY) && state->phase >= JOINING_TELLING)) {
        return true;
    }
    (void)reason_set(why, ERR_BUSY,
                     "this node is not a member of a cluster yet (%s); produce on another node, "
                     "or wait",
                     state->phase_text[0] != '\0' ? state->phase_text : "starting");
    return false;
}

bool replica_may_produce(const struct replica *replica, struct reason *why)
{
    if (strand_limit(replica, replica->actor, LIMIT_COUNTER) == 0) {
        (void)reason_set(why, ERR_DENIED,
                         "this node's counters are impossibly high; see `weir cluster status`");
        return false;
    }
    return joining_may_produce(replica, why) && retiring_may_produce(replica, why) &&
           starting_may_produce(replica, why) && forking_may_produce(replica, why);
}

const char *replica_refusal_summary(const struct replica *replica)
{
    if (!retiring_may_produce(replica, NULL)) {
        return "is retired or is leaving its cluster, and accepts no new events";
    }
    if (!joining_is_member(replica)) {
        return "is not a member of a cluster yet";
    }
    if (replica->starting.phase != STARTING_DONE && !starting_is_copy(replica)) {
        return "has started and is comparing its events with the other members";
    }
    return "does not accept new events";
}

// --- The admission -----------------------------------------------------------------------------

static void close_admission(struct replica *replica)
{
    struct admission *admission = &replica->joining.admission;
    round_close(&admission->round);
    *admission = (struct admission){0};
    alarm_clear(&replica->alarms, ALARM_WAITING_FOR_MEMBERS, 0);
}

void admitting_gone(struct replica *replica, const struct uuid *node)
{
    struct joining_state *state = &replica->joining;
    if (state->admission.is_open && uuid_equal(&state->admission.node, node)) {
        close_admission(replica);
    }
    for (uint32_t i = 0; i < state->consents_count;) {
        const struct consent *consent = &state->consents[i];
        if (uuid_equal(&consent->node, node) &&
            push_record(replica, CONSENT_KEY, consent->actor, NULL, 0)) {
            state->consents[i] = state->consents[--state->consents_count];
        } else {
            i++;
        }
    }
}

// Picks an actor that this node does not know as taken; 0: all are. A node that was promised an
// actor gets that one, unless it has it already and asks for another.
static uint16_t pick_actor(struct replica *replica, const struct admission *admission)
{
    const struct joining_state *state = &replica->joining;
    const struct link *link = link_find(replica, admission->link);
    uint16_t present = link ? link->actor : 0;
    for (uint32_t i = 0; i < state->consents_count && admission->refused == 0; i++) {
        const struct consent *consent = &state->consents[i];
        if (uuid_equal(&consent->node, &admission->node) && consent->actor != present &&
            !membership_of_actor(&replica->members, consent->actor)) {
            return consent->actor;
        }
    }
    uint64_t skipped =
        admission->refused == 0 ? 0 : random_below(&replica->random, ACTORS_SKIPPED_MAX);
    uint16_t last = 0;
    for (uint32_t actor = 1; actor <= ACTORS_MAX; actor++) {
        bool is_taken = membership_of_actor(&replica->members, (uint16_t)actor) ||
                        consent_of(state, (uint16_t)actor) || actor == replica->actor ||
                        actor == present;
        if (is_taken) {
            continue;
        }
        last = (uint16_t)actor;
        if (skipped-- == 0) {
            break;
        }
    }
    return last;
}

static void refuse_admission(struct replica *replica, const char *text)
{
    struct admission *admission = &replica->joining.admission;
    struct link *link = link_find(replica, admission->link);
    if (link && admission->token != 0) {
        answer_text(replica, link, admission->token, ANSWER_REFUSED, text);
    }
    close_admission(replica);
}

// Notes this node's own consent for an actor and asks the others.
static void ask_for_consents(struct replica *replica)
{
    struct admission *admission = &replica->joining.admission;
    struct reason why = {0};
    uint16_t actor = admission->wanted != 0 ? admission->wanted : pick_actor(replica, admission);
    if (actor == 0) {
        refuse_admission(replica, "no actor id is free in this cluster");
        return;
    }
    if (!consent_take(replica, actor, &admission->node, &why)) {
        refuse_admission(replica, why.text);
        return;
    }
    admission->actor = actor;
    round_open(replica, &admission->round, ASK_CONSENT, actor, &admission->node);
}

// All members have consented: tells the newcomer who it is. If its identity is on its disk already,
// the admission becomes an event.
static void admission_grant(struct replica *replica)
{
    struct admission *admission = &replica->joining.admission;
    struct link *link = link_find(replica, admission->link);
    struct reason why = {0};
    if (admission->is_written) {
        return;
    }
    if (!replica_may_produce(replica, &why)) {
        // what this node issued now would lie beyond its seal, or in a strand that has forked
        if (link && admission->token != 0) {
            answer_text(replica, link, admission->token, ANSWER_LATER, why.text);
        }
        close_admission(replica);
    } else if (admission->is_joined) {
        admission->is_written = true;
        push(replica, REPLICA_SYSTEM_EVENT)->member = (struct member_event){
            .kind = MEMBER_ADMITTED,
            .actor = admission->actor,
            .node = admission->node,
            .by = replica->config.node,
            .address = bytes_of_text(admission->address),
        };
    } else if (link && admission->token != 0) {
        const struct peer_answer answer = {
            .token = admission->token,
            .result = ANSWER_OK,
            .actor = admission->actor,
            .counter = replica->clock,
            .cluster = replica->cluster,
            .text = bytes_of_text(replica->cluster_name),
        };
        admission->token = 0;
        answer_send(replica, link, &answer);
    }
}

// Whether this node can admit anybody now; if not, why.
static bool can_admit(struct replica *replica, const struct link *link,
                      const struct peer_ask *question, struct reason *why)
{
    const struct admission *admission = &replica->joining.admission;
    if (!joining_is_member(replica) || !starting_may_produce(replica, why) ||
        !retiring_may_produce(replica, why) || !forking_may_produce(replica, why)) {
        // The newcomer shows this text, so advice for this node would mislead there.
        (void)reason_set(why, ERR_BUSY, "the member that was asked is not ready: actor %u %s",
                         (unsigned)replica->actor, replica_refusal_summary(replica));
        return false;
    }
    if (!uuid_equal(&question->node, &link->node)) {
        (void)reason_set(why, ERR_INVALID, "a node can only ask for itself");
        return false;
    }
    // A newcomer without a link gives way: its consents are durable, and any member can go on.
    bool is_busy =
        admission->is_open && (link_find(replica, admission->link) || admission->is_written);
    if (is_busy && !uuid_equal(&admission->node, &question->node)) {
        (void)reason_set(why, ERR_BUSY, "actor %u is already admitting another node",
                         (unsigned)replica->actor);
        return false;
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *other = &replica->links[i];
        bool is_other_run =
            uuid_equal(&other->node, &link->node) && other->run.random != link->run.random;
        if (is_other_run && !other->is_ended) {
            (void)reason_set(why, ERR_FOREIGN,
                             "the original of this copy is still running: stop the copy and start "
                             "it with an empty data directory");
            return false;
        }
    }
    return true;
}

// The newcomer is a member. The counter tells it whether this node was alone before it came; see
// joining_may_pull_from. The former actor of a rescued node does not count: that node is a later
// newcomer, and may itself wait for this one to relay a strand.
static void answer_joined(struct replica *replica, struct link *link, uint64_t token,
                          const struct member *newcomer)
{
    bool is_alone = joining_is_member(replica) && joining_knows_members(replica);
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *other = &replica->members.members[i];
        bool is_other = !uuid_equal(&other->node, &newcomer->node) &&
                        !uuid_equal(&other->node, &replica->config.node);
        bool is_former = membership_of_node(&replica->members, &other->node) != other;
        if (is_other && !is_former && member_is_active_node(other) &&
            event_id_compare(other->admitted, newcomer->admitted) < 0) {
            is_alone = false;
        }
    }
    struct peer_answer answer = {
        .token = token,
        .result = ANSWER_OK,
        .actor = newcomer->actor,
        .counter = is_alone ? 1 : 0,
    };
    answer_send(replica, link, &answer);
}

// A newcomer asks for an actor (ADMIT), or, when it has written its identity, to become a member as
// that one (JOINED): perhaps another member than before, so the others are asked to consent again.
void admitting_ask(struct replica *replica, struct link *link, const struct peer_ask *question)
{
    struct admission *admission = &replica->joining.admission;
    bool is_joined = question->kind == ASK_JOINED;
    const struct member *member = membership_of_actor(&replica->members, question->actor);
    struct reason why = {0};
    link->wants_actor |= !is_joined;
    if (is_joined && member && uuid_equal(&member->node, &question->node) &&
        !event_id_is_none(member->admitted)) {
        answer_joined(replica, link, question->token, member);
        return;
    }
    if ((is_joined && question->actor == 0) || !can_admit(replica, link, question, &why)) {
        answer_text(replica, link, question->token, ANSWER_LATER, why.text);
        return;
    }
    if (question->actor != 0 && !is_free_for(replica, question->actor, &question->node, &why)) {
        answer_text(replica, link, question->token, ANSWER_REFUSED, why.text);
        return;
    }
    bool goes_on = admission->is_open && uuid_equal(&admission->node, &question->node) &&
                   (is_joined ? admission->actor == question->actor
                              : admission->wanted == question->actor && !admission->is_joined);
    if (!goes_on) {
        close_admission(replica);
        *admission = (struct admission){.is_open = true, .node = question->node};
    }
    if (question->address.length <= PEER_ADDRESS_BYTES_MAX && question->address.length > 0) {
        memcpy(admission->address, question->address.data, question->address.length);
        admission->address[question->address.length] = '\0';
    }
    admission->link = link->id;
    admission->token = question->token;
    admission->wanted = question->actor;
    admission->is_joined = is_joined;
    replica->joining.admission_heard = replica->now;
    replica->joining.due = replica->now;
    if (!admission->round.is_open) {
        ask_for_consents(replica);
    }
}

void admitting_answer(struct replica *replica, const struct ask *ask,
                      const struct peer_answer *answer)
{
    struct admission *admission = &replica->joining.admission;
    if (!round_answered(&admission->round, ask, answer->result == ANSWER_OK) ||
        answer->result != ANSWER_REFUSED) {
        return;
    }
    char text[REASON_LENGTH_MAX + 1] = "";
    size_t length =
        answer->text.length < REASON_LENGTH_MAX ? answer->text.length : REASON_LENGTH_MAX;
    if (length > 0) {
        memcpy(text, answer->text.data, length);
    }
    if (admission->wanted != 0) {
        refuse_admission(replica, text);
        return;
    }
    admission->refused++;
    round_close(&admission->round);
    ask_for_consents(replica);
}

// What was consented to is an event now, or the node has become another actor.
void admitting_member_event(struct replica *replica, const struct member_event *event)
{
    struct joining_state *state = &replica->joining;
    struct admission *admission = &state->admission;
    if (event->kind != MEMBER_ADMITTED) {
        return;
    }
    for (uint32_t i = 0; i < state->consents_count && replica->has_started; i++) {
        const struct consent *consent = &state->consents[i];
        if (consent->actor == event->actor) {
            if (push_record(replica, CONSENT_KEY, consent->actor, NULL, 0)) {
                state->consents[i] = state->consents[--state->consents_count];
            }
            break;
        }
    }
    if (!admission->is_open || admission->actor != event->actor) {
        return;
    }
    struct link *link = link_find(replica, admission->link);
    const struct member *member = membership_of_actor(&replica->members, event->actor);
    if (link && admission->token != 0 && member && uuid_equal(&admission->node, &event->node)) {
        answer_joined(replica, link, admission->token, member);
    }
    close_admission(replica);
}

// Tells the newcomer and this node's operator which members have not consented.
static void say_for_whom(struct replica *replica)
{
    struct admission *admission = &replica->joining.admission;
    struct link *link = link_find(replica, admission->link);
    struct reason missing = {0};
    round_missing(replica, &admission->round, &missing);
    char text[REASON_LENGTH_MAX + 1];
    message_format(text, sizeof text,
                   "waiting for the consent of %s: start it or, if it is gone for good, run "
                   "weir cluster retire ACTOR on a member",
                   missing.text);
    for (uint32_t i = 0; i < admission->round.count; i++) {
        const struct round_member *member = &admission->round.members[i];
        const struct link *other = link_of_node(replica, &member->node);
        if (!member->is_answered && other && other->is_copy && !other->wants_actor) {
            message_format(
                text, sizeof text,
                "waiting for the consent of %s. Actor %u runs from a copied or restored directory: "
                "start its original or, if that is gone, run weir cluster rescue on the copy",
                missing.text, (unsigned)member->actor);
        }
    }
    alarm_raise(&replica->alarms, ALARM_WAITING_FOR_MEMBERS, 0,
                "a node wants to join as actor %u: %s", (unsigned)admission->actor, text);
    if (link && admission->token != 0) {
        answer_text(replica, link, admission->token, ANSWER_LATER, text);
        admission->token = 0;
    }
}

void admitting_tick(struct replica *replica)
{
    struct joining_state *state = &replica->joining;
    struct admission *admission = &state->admission;
    if (!admission->is_open) {
        return;
    }
    struct instant forgotten =
        instant_add(state->admission_heard, replica_timeout(replica, ADMISSION_FORGOTTEN_MS));
    if (instant_reached(forgotten, replica->now) && !admission->is_written) {
        close_admission(replica);
        return;
    }
    if (round_tick(replica, &admission->round) != 0) {
        return; // no memory: the next tick tries again
    }
    if (!admission->round.is_open) {
        return;
    }
    if (IS_PLANTED(PLANTED_ADMIT_WITHOUT_CONSENT) ||
        round_is_complete(replica, &admission->round, false)) {
        alarm_clear(&replica->alarms, ALARM_WAITING_FOR_MEMBERS, 0);
        admission_grant(replica);
        return;
    }
    struct instant patience = instant_add(admission->round.since, replica_timeout(replica, ASK_MS));
    if (instant_reached(patience, replica->now)) {
        say_for_whom(replica);
    }
}
