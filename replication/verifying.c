// Commands that only ask or tell: verify (every member sends its note now; those without a link are
// dialled), lost (no copy of a range is left) and forgive (an operator believes a counter after
// all).

#include <stdlib.h>

#include "replication/replica_state.h"

enum { VERIFY_MS = 2000, VERIFY_LARGE_MS = 10000 };

void verifying_verify(struct replica *replica, const struct replica_command *command)
{
    struct verify *verify = NULL;
    for (uint32_t i = 0; i < COMMANDS_MAX && !verify; i++) {
        struct verify *candidate = &replica->verifying.verifies[i];
        verify = candidate->command == 0 ? candidate : NULL;
    }
    if (!verify) {
        push_answer(replica, command->token, ERR_BUSY, "too many requests at once: try again");
        return;
    }
    bool is_mesh = membership_active_count(&replica->members) <= LINKS_FULL_MESH;
    *verify = (struct verify){
        .command = command->token,
        .until = instant_add(replica->now,
                             replica_timeout(replica, is_mesh ? VERIFY_MS : VERIFY_LARGE_MS)),
    };
    if (!is_mesh) {
        links_try_again(replica);
    }
    round_open(replica, &replica->verifying.round, ASK_NOTE, 0, &replica->config.node);
    replica->verifying.due = replica->now;
}

// Its note has come in front of the answer, on the same link, which may not stay.
void verifying_answer(struct replica *replica, struct link *link, const struct ask *ask)
{
    struct replica_member verdict = {0};
    if (round_answered(&replica->verifying.round, ask, true)) {
        link_verify(replica, link, &verdict);
        links_judged(replica, &link->node, &verdict);
        replica->verifying.due = replica->now;
        if (link->is_extra && link->dial != 0 && !sources_uses(replica, link->id) &&
            !series_shares_votes(replica, link->actor)) {
            push_drop(replica, link->id, 0, "its events were compared"); // room for the next
        }
    }
}

static void tell_members(struct replica *replica, const struct replica_command *command,
                         enum member_event_kind kind)
{
    struct pending *pending = NULL;
    for (uint32_t i = 0; i < COMMANDS_MAX && !pending; i++) {
        struct pending *candidate = &replica->verifying.pendings[i];
        pending = candidate->command == 0 ? candidate : NULL;
    }
    struct reason why = {0};
    if (!pending) {
        push_answer(replica, command->token, ERR_BUSY, "too many requests at once: try again");
        return;
    }
    if (!joining_may_produce(replica, &why) || !starting_may_produce(replica, &why) ||
        !retiring_may_produce(replica, &why) || !forking_may_produce(replica, &why)) {
        push_answer(replica, command->token, ERR_BUSY, "ask another member: %s", why.text);
        return;
    }
    *pending = (struct pending){
        .command = command->token,
        .kind = kind,
        .actor = command->actor,
        .first = command->first,
        .last = command->last,
    };
    push(replica, REPLICA_SYSTEM_EVENT)->member = (struct member_event){
        .kind = kind,
        .actor = command->actor,
        .by = replica->config.node,
        .first = command->first,
        .last = command->last,
    };
}

// A linked member that holds a range which this node lacks; 0: none.
static uint16_t holder_of(const struct replica *replica, const struct replica_command *command)
{
    uint16_t holder = 0;
    bool is_missing = version_vector_get(&replica->held, command->actor) < command->first;
    for (uint32_t i = 0; i < replica->links_count && is_missing; i++) {
        const struct link *link = &replica->links[i];
        if (link_speaks_for(link, link->actor) &&
            version_vector_get(&link->held, command->actor) >= command->last) {
            holder = link->actor;
        }
    }
    return holder;
}

// Whether the actor is unknown, or its own node runs and has not reached the range.
static bool was_never_issued(const struct replica *replica, const struct replica_command *command)
{
    const struct member *member = membership_of_actor(&replica->members, command->actor);
    const struct link *link = link_of_actor(replica, command->actor);
    if (!replica_may_produce(replica, NULL) ||
        version_vector_get(&replica->held, command->actor) >= command->first) {
        return false;
    }
    if (!member || member->is_retired) {
        return !member;
    }
    return command->actor == replica->actor ||
           (link && link->is_noted && link_speaks_for(link, command->actor) &&
            version_vector_get(&link->held, command->actor) < command->first);
}

void verifying_lose(struct replica *replica, const struct replica_command *command)
{
    uint16_t holder = holder_of(replica, command);
    if (command->actor == 0 || command->first == 0 || command->first > command->last ||
        command->last > COUNTER_MAX) {
        push_answer(replica, command->token, ERR_INVALID,
                    "expected ACTOR FIRST..LAST, with the counters of the lost chunks");
    } else if (command->actor == replica->series.open &&
               command->last >= replica->series.term.id.counter) {
        push_answer(replica, command->token, ERR_INVALID,
                    "nothing was given up: actor %u is the series of numbered events, and its "
                    "voters need this range. Run weir cluster retire %u first",
                    (unsigned)command->actor, (unsigned)command->actor);
    } else if (holder != 0) {
        push_answer(replica, command->token, ERR_INVALID,
                    "nothing was given up: actor %u has these events, and the others fetch them "
                    "from there. If they are damaged there, run this on that node",
                    (unsigned)holder);
    } else if (was_never_issued(replica, command)) {
        push_answer(replica, command->token, ERR_INVALID,
                    "nothing was given up: actor %u has no event in that range. Take the actor and "
                    "the range from the alarm",
                    (unsigned)command->actor);
    } else {
        tell_members(replica, command, MEMBER_LOST);
    }
}

void verifying_forgive(struct replica *replica, const struct replica_command *command)
{
    if (command->actor == 0) {
        push_answer(replica, command->token, ERR_INVALID, "expected the ACTOR to forgive");
    } else if (!joining_is_member(replica) &&
               strand_limit_of(replica, command->actor, LIMIT_COUNTER)) {
        // It refuses the links that could bring a member's FORGIVEN, and cannot issue that itself.
        counters_forgive(replica, command->actor);
        push_answer(replica, command->token, 0,
                    "actor %u is forgiven on this node only, which is not a member yet",
                    (unsigned)command->actor);
    } else {
        tell_members(replica, command, MEMBER_FORGIVEN);
    }
}

static void hollow_range(struct replica *replica, const struct member_event *event)
{
    // at a start, ranges that were made hollow before are below the head
    uint64_t held = version_vector_get(&replica->held, event->actor);
    if (!replica->has_started && held >= event->last) {
        return;
    }
    struct replica_action *action = push(replica, REPLICA_HOLLOW);
    action->hollow.actor = event->actor;
    action->hollow.first = event->first;
    action->hollow.last = event->last;
    push_report(replica, SEVERITY_WARNING, "events %llu to %llu of actor %u are lost for good",
                (unsigned long long)event->first, (unsigned long long)event->last,
                (unsigned)event->actor);
}

void verifying_member_event(struct replica *replica, const struct member_event *event)
{
    if (event->kind == MEMBER_LOST) {
        hollow_range(replica, event);
    } else if (event->kind == MEMBER_FORGIVEN) {
        counters_forgive(replica, event->actor);
    } else {
        return;
    }
    for (uint32_t i = 0; i < COMMANDS_MAX; i++) {
        struct pending *pending = &replica->verifying.pendings[i];
        bool is_it = pending->command != 0 && pending->kind == event->kind &&
                     pending->actor == event->actor && pending->first == event->first &&
                     pending->last == event->last;
        if (is_it) {
            push_answer(replica, pending->command, 0, "actor %u: every member is told",
                        (unsigned)event->actor);
            pending->command = 0;
        }
    }
}

// Whether all members that can be reached have answered.
static bool is_verified(struct replica *replica, uint32_t *answered_out)
{
    const struct round *round = &replica->verifying.round;
    bool is_mesh = membership_active_count(&replica->members) <= LINKS_FULL_MESH;
    bool is_over = true;
    uint32_t answered = 0;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct round_member *member = &round->members[i];
        const struct link *link = link_of_node(replica, &member->node);
        answered += member->is_answered;
        is_over &=
            member->is_answered || (!link && (is_mesh || links_gave_up(replica, &member->node)));
    }
    *answered_out = answered;
    return is_over;
}

// What a member said before counts no more, unless it was that the two differ: that stays so.
static void forget_silent(struct replica *replica)
{
    const struct round *round = &replica->verifying.round;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct uuid *node = &round->members[i].node;
        const struct link *link = link_of_node(replica, node);
        struct replica_member said = {0};
        if (round->members[i].is_answered) {
            continue;
        }
        if (link && link->is_noted) {
            link_verify(replica, link, &said);
        } else {
            links_verdict(replica, node, &said);
        }
        if (said.verified != VERIFIED_DIVERGED) {
            links_judged(replica, node, &(struct replica_member){.verified = VERIFIED_UNKNOWN});
        }
    }
}

void verifying_tick(struct replica *replica)
{
    struct round *round = &replica->verifying.round;
    replica->verifying.due = instant_add(replica->now, duration_ms(TICK_MS));
    if (round_tick(replica, round) != 0) {
        return;
    }
    uint32_t answered = 0;
    uint32_t open = 0;
    bool is_over = is_verified(replica, &answered);
    for (uint32_t i = 0; i < COMMANDS_MAX; i++) {
        struct verify *verify = &replica->verifying.verifies[i];
        if (verify->command != 0 && (is_over || instant_reached(verify->until, replica->now))) {
            forget_silent(replica);
            push_answer(replica, verify->command, 0, "%u of %u other members answered",
                        (unsigned)answered, (unsigned)round->count);
            verify->command = 0;
        }
        open += verify->command != 0;
    }
    if (open == 0) {
        round_close(round);
        replica->verifying.due = INSTANT_NEVER;
    } else if (has_room(replica) && membership_active_count(&replica->members) > LINKS_FULL_MESH) {
        links_dial_awaited(replica, round);
    }
}

struct instant verifying_deadline(const struct replica *replica)
{
    return replica->verifying.due;
}
