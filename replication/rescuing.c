// A node whose strand forked, or whose directory was restored or copied, gets a new actor id. Under
// it the node issues again, in order, what its branch has beyond the last common chunk; the old
// actor is retired, with the other branch's head as its seal.
//
// The record "rescue" says which actor was given up and how far its strand is common; it is durable
// before a new actor is asked for, and goes when the old one is retired. After a crash while the
// branch is issued again, the driver goes on where it was.

#include <assert.h>

#include "proto/model/cluster/cut_record.h"
#include "replication/replica_state.h"

// How far other members share the strand that this node gives up; COUNTER_MAX: no branch is known.
static uint64_t rescue_common(const struct replica *replica)
{
    return strand_limit(replica, replica->forking.rescue.actor, LIMIT_FORKED | LIMIT_GIVEN_UP);
}

// False: no memory.
static bool rescue_save(struct replica *replica)
{
    const struct rescue *rescue = &replica->forking.rescue;
    const struct rescue_record record = {
        .common = {.counter = rescue_common(replica), .actor = rescue->actor},
        .is_reissued = rescue->phase == RESCUE_RETIRING,
    };
    uint8_t value[RESCUE_RECORD_BYTES];
    rescue_record_encode(record, value);
    return push_record(replica, RESCUE_RECORD_KEY, 0, value, sizeof value);
}

void rescuing_record(struct replica *replica, struct bytes value)
{
    struct rescue *rescue = &replica->forking.rescue;
    struct rescue_record record = rescue_record_decode(value);
    uint16_t actor = record.common.actor;
    if (actor == 0 || actor == replica->actor || replica->actor == 0 ||
        !strand_limit_set(replica, actor, LIMIT_GIVEN_UP, record.common.counter)) {
        return; // no new actor was given: the operator asks again
    }
    rescue->actor = actor;
    rescue->phase = record.is_reissued ? RESCUE_RETIRING : RESCUE_ADMITTING;
    replica->forking.due = replica->now;
}

static void rescue_start(struct replica *replica, uint64_t command, uint64_t common)
{
    struct rescue *rescue = &replica->forking.rescue;
    *rescue = (struct rescue){
        .phase = RESCUE_ADMITTING,
        .actor = replica->actor,
        .command = command,
    };
    if (replica->joining.is_again ||
        !strand_limit_set(replica, replica->actor, LIMIT_GIVEN_UP, common) ||
        !rescue_save(replica)) {
        *rescue = (struct rescue){0};
        strand_limit_lift(replica, replica->actor, LIMIT_GIVEN_UP);
        push_answer(replica, command, ERR_BUSY, "cannot ask for a new actor now: try again");
        return;
    }
    replica->is_given_up = true;
    replica->forking.due = replica->now;
    if (common == COUNTER_MAX) {
        push_report(replica, SEVERITY_WARNING, "rescue: giving up actor %u",
                    (unsigned)replica->actor);
    } else {
        push_report(replica, SEVERITY_WARNING,
                    "rescue: giving up actor %u, whose history is shared up to %llu",
                    (unsigned)replica->actor, (unsigned long long)common);
    }
}

// Whether a member may yet say that its strand is another branch.
static bool is_comparing(struct replica *replica)
{
    bool is_open = false;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        is_open |= ask_find(replica, link->own_asked) != NULL || unconfirmed_awaits(replica, link);
    }
    return is_open;
}

static bool has_unconfirmed(const struct replica *replica)
{
    return unconfirmed_includes(replica, version_vector_get(&replica->held, replica->actor));
}

bool rescuing_is_sound(const struct replica *replica)
{
    return !strand_limit_of(replica, replica->actor, LIMIT_FORKED) && !starting_is_copy(replica) &&
           !starting_is_stuck(replica) &&
           !(has_unconfirmed(replica) && replica->forking.unconfirmed.is_refused);
}

void rescuing_command(struct replica *replica, const struct replica_command *command)
{
    struct rescue *rescue = &replica->forking.rescue;
    const struct strand_limit *fork = strand_limit_of(replica, replica->actor, LIMIT_FORKED);
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    bool is_lost = self && (self->is_void || !uuid_equal(&self->node, &replica->config.node));
    if (rescue->phase != RESCUE_NOT) {
        if (rescue->command != 0) {
            push_answer(replica, rescue->command, ERR_BUSY, SUPERSEDED);
        }
        rescue->command = command->token;
        return;
    }
    bool is_sound = rescuing_is_sound(replica);
    if (is_sound && !is_lost && !replica_is_comparing(replica)) {
        push_answer(replica, command->token, ERR_INVALID,
                    "nothing to rescue: the strand of this node, actor %u, is intact",
                    (unsigned)replica->actor);
        return;
    }
    if (membership_active_count(&replica->members) <= 1 && !is_lost &&
        !rescuing_sees_unknown_member(replica)) {
        push_answer(replica, command->token, ERR_INVALID, "%s",
                    fork ? "this node knows no other active member: start one that has the other "
                           "history. If this node has retired them all, see forked_strand in "
                           "docs/alarms.md"
                         : "this node is the only member: no other member's events conflict with "
                           "its own");
        return;
    }
    if (fork_search_of(replica, replica->actor)) {
        push_answer(replica, command->token, ERR_BUSY,
                    "the point where the strand of actor %u forked is not known yet: try again "
                    "when a member with the other history is connected",
                    (unsigned)replica->actor);
        return;
    }
    if ((is_sound && !is_lost) || (!fork && is_comparing(replica))) {
        push_answer(replica, command->token, ERR_BUSY,
                    "this node is still comparing its events of actor %u with those of the other "
                    "members: try again",
                    (unsigned)replica->actor);
        return;
    }
    // If no branch is known, this node fetches what others hold beyond its own copy, as of any
    // strand. Unconfirmed events count as a branch: a run that this disk has forgotten may have
    // promised never to issue their ids.
    uint64_t unforked =
        has_unconfirmed(replica) ? replica->forking.unconfirmed.above.counter : COUNTER_MAX;
    rescue_start(replica, command->token, fork ? fork->counter : is_lost ? 0 : unforked);
}

void forking_reissued(struct replica *replica)
{
    struct rescue *rescue = &replica->forking.rescue;
    if (rescue->phase != RESCUE_REISSUING) {
        return;
    }
    rescue->phase = RESCUE_RETIRING;
    if (!rescue_save(replica)) {
        rescue->phase = RESCUE_REISSUING; // the next tick saves
        replica->is_unfinished = true;
    } else {
        unconfirmed_end(replica);
    }
    replica->forking.due = replica->now;
}

// The branch is stored again, and stands in the way of what the others hold. While the log is open
// readers rely on it, so it goes with the next start.
static void cut_branch(struct replica *replica, uint64_t common)
{
    const struct rescue *rescue = &replica->forking.rescue;
    uint8_t value[CUT_RECORD_VALUE_BYTES];
    store_be64(value, common);
    // without memory it is asked for after the next start
    (void)push_record(replica, CUT_RECORD_KEY, rescue->actor, value, sizeof value);
    joining_forget_known(replica); // the branch may have named members that nobody else knows
    alarm_clear(&replica->alarms, ALARM_SEALED_TAIL, rescue->actor);
    alarm_raise(&replica->alarms, ALARM_FORKED_STRAND, rescue->actor,
                "the events of actor %u that only this node had are stored again, as actor %u. "
                "Restart this node: it then drops the originals, and fetches what the others have "
                "of actor %u after %llu",
                (unsigned)rescue->actor, (unsigned)replica->actor, (unsigned)rescue->actor,
                (unsigned long long)common);
}

static void rescue_finish(struct replica *replica)
{
    struct rescue *rescue = &replica->forking.rescue;
    uint16_t actor = rescue->actor;
    uint64_t common = rescue_common(replica);
    if (rescue->command != 0 && common == COUNTER_MAX) {
        push_answer(replica, rescue->command, 0,
                    "this node is actor %u now; no events of actor %u were only on this node",
                    (unsigned)replica->actor, (unsigned)actor);
    } else if (rescue->command != 0) {
        push_answer(replica, rescue->command, 0,
                    "this node is actor %u now; the events of actor %u after %llu that only this "
                    "node had are stored again",
                    (unsigned)replica->actor, (unsigned)actor, (unsigned long long)common);
    }
    rescue->phase = RESCUE_NOT;
    rescue->command = 0;
    alarm_clear(&replica->alarms, ALARM_FORKED_STRAND, actor);
    alarm_clear(&replica->alarms, ALARM_ACTOR_TAKEN, actor);
    alarm_clear(&replica->alarms, ALARM_COPY, actor);
    fork_forget(replica, actor);
    if (version_vector_get(&replica->held, actor) > common) { // it is neither sent nor continued
        cut_branch(replica, common);
    } else { // the others' is its own
        (void)push_record(replica, RESCUE_RECORD_KEY, 0, NULL, 0);
        strand_limit_lift(replica, actor, LIMIT_GIVEN_UP);
        rescue->actor = 0;
    }
}

void rescuing_member_event(struct replica *replica, const struct member_event *event)
{
    const struct rescue *rescue = &replica->forking.rescue;
    bool is_it = event->kind == MEMBER_RETIRED && event->actor == rescue->actor;
    if (is_it && replica->has_started && rescue->phase == RESCUE_RETIRING) {
        rescue_finish(replica);
    }
}

static void ask_to_retire(struct replica *replica)
{
    struct rescue *rescue = &replica->forking.rescue;
    uint16_t actor = rescuing_next_to_retire(replica);
    if (actor == 0) {
        rescue_finish(replica); // it was another's all along, or is retired
    } else if (instant_reached(rescue->next, replica->now) &&
               !ask_find(replica, rescue->asked_token)) {
        rescue->next = instant_add(replica->now, duration_ms(ASK_MS));
        rescue->asked_token = ask_for_retirement(replica, actor);
    }
}

// Whether the other members accept the given-up actor as this node's.
static bool owned_strand(const struct replica *replica)
{
    uint16_t actor = replica->forking.rescue.actor;
    return forking_was_ours(replica, actor) &&
           !membership_of_actor(&replica->members, actor)->is_void;
}

// A member that has returned since the rescue began may have another history. False: not done yet.
static bool compare_with_members(struct replica *replica)
{
    uint16_t actor = replica->forking.rescue.actor;
    bool is_open = owned_strand(replica) && (!strand_limit_of(replica, actor, LIMIT_FORKED) ||
                                             fork_search_of(replica, actor));
    bool is_done = true;
    for (uint32_t i = 0; i < replica->links_count && is_open; i++) {
        if (link_speaks_for(&replica->links[i], actor)) {
            is_done &= forking_compare_given_up(replica, &replica->links[i]);
        }
    }
    return is_done && !fork_search_of(replica, actor);
}

// Whether the branch consists of unconfirmed events that a member turns out to hold. After a crash,
// only the record of the rescue may be left to say where they begin.
static bool is_branch_shared(const struct replica *replica, uint64_t common)
{
    const struct unconfirmed *unconfirmed = &replica->forking.unconfirmed;
    uint16_t actor = replica->forking.rescue.actor;
    bool is_shared = unconfirmed->above.actor == actor && unconfirmed->is_confirmed;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        is_shared |= link_speaks_for(link, actor) && link->given_up == LIKENESS_SAME &&
                     link->given_up_end > common;
    }
    return is_shared;
}

static bool has_other_member(const struct replica *replica)
{
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (member_is_active_node(member) && !uuid_equal(&member->node, &replica->config.node)) {
            return true;
        }
    }
    return false;
}

// Whether this node knows what the other members hold, and has fetched it. They may hold a removal
// that takes events of the branch, or the branch itself.
static bool has_caught_up(const struct replica *replica)
{
    bool is_informed = !has_other_member(replica);
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link_speaks_for(link, replica->forking.rescue.actor)) {
            if (!link->is_noted) {
                return false;
            }
            is_informed = true;
        }
    }
    return is_informed && !replica_is_comparing(replica) && replica->sources.pending_count == 0 &&
           replica->sources.behind_count == 0;
}

void rescuing_tick(struct replica *replica)
{
    struct rescue *rescue = &replica->forking.rescue;
    bool is_admitted = joining_is_member(replica) && replica->actor != rescue->actor;
    if (rescue->phase == RESCUE_RETIRING && is_admitted) {
        ask_to_retire(replica);
        return;
    }
    if (rescue->phase != RESCUE_ADMITTING || !is_admitted || replica->leftovers.actor != 0 ||
        !has_caught_up(replica) || !compare_with_members(replica)) {
        return;
    }
    struct strand_limit *given_up = strand_limit_of(replica, rescue->actor, LIMIT_GIVEN_UP);
    const struct strand_limit *fork = strand_limit_of(replica, rescue->actor, LIMIT_FORKED);
    uint64_t common = rescue_common(replica);
    if (owned_strand(replica) && (fork || is_branch_shared(replica, common))) {
        common = fork ? fork->counter : COUNTER_MAX;
    }
    replica->limits_changed |= given_up->counter != common;
    given_up->counter = common; // this limit stays when the fork is forgotten
    // The log learns of the branch from a record that is written under the new actor.
    if (common != COUNTER_MAX && !rescue_save(replica)) {
        return;
    }
    rescue->phase = RESCUE_REISSUING;
    if (common == COUNTER_MAX) {
        forking_reissued(replica); // there is nothing to
        return;
    }
    struct replica_action *action = push(replica, REPLICA_REISSUE);
    action->reissue.actor = rescue->actor;
    action->reissue.above = common;
}
