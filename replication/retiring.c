// How a member is retired. When all have agreed (retiring_agreement.c), the member that is asked to
// do it fences the actor itself, then asks all others to. A fence is durable before its head is
// told, so no node can apply anything beyond the highest answer, the seal. The retired member is
// asked too if there is a link to it: it stops producing, and answers when all that it had accepted
// is on its disk.
//
// A restart forgets the question but not the fences: asking again ends the same.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "replication/replica_state.h"

#define FENCE_KEY "fence/"

enum {
    FENCE_VALUE_BYTES = 8,
    RETIRE_FORCED_WAIT_MS = 2000, // for links that are just coming up
    RELINK_WAIT_MS = 2000,        // for the link to the actor's node, if it ends during the round
    FENCE_RAISE_MS = 3000,        // a round that takes so long lacks a member
    FENCE_PROMISES = 2,           // the first may have been on its way when it was asked for
};

// --- Fences ------------------------------------------------------------------------------------

static struct strand_limit *fence_of(const struct replica *replica, uint16_t actor)
{
    return strand_limit_of(replica, actor, LIMIT_FENCED);
}

bool retiring_is_fenced(const struct replica *replica, uint16_t actor)
{
    return fence_of(replica, actor) != NULL;
}

void retiring_record(struct replica *replica, struct bytes key, struct bytes value)
{
    uint16_t actor = record_actor(key, FENCE_KEY);
    if (actor == 0 || value.length != FENCE_VALUE_BYTES) {
        return;
    }
    struct strand_limit *fence =
        strand_limit_set(replica, actor, LIMIT_FENCED, load_be64(value.data));
    if (fence) {
        fence->is_saved = true;
    }
}

// What this node holds of a strand that others may hold too.
static uint64_t head_to_tell(const struct replica *replica, uint16_t actor)
{
    uint64_t common = strand_limit(replica, actor, LIMIT_FORKED | LIMIT_GIVEN_UP);
    uint64_t held = version_vector_get(&replica->held, actor);
    return forking_gave_up(replica, actor) && common < held ? common : held;
}

static bool is_series(const struct replica *replica, uint16_t actor)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    return member && member->is_series;
}

static void raise_fenced_alarm(struct replica *replica, unsigned actor)
{
    if (actor == replica->actor) {
        alarm_raise(&replica->alarms, ALARM_FENCED, actor,
                    "this node, actor %u, is leaving or being retired, and accepts no new events. "
                    "If this alarm stays, finish that here with weir cluster leave, or stay under "
                    "a new actor with weir cluster rescue",
                    actor);
    } else if (forking_was_ours(replica, (uint16_t)actor)) {
        alarm_raise(&replica->alarms, ALARM_FENCED, actor,
                    "actor %u, an earlier actor of this node, is being retired. If this alarm "
                    "stays, start or retire the members that are missing. If this node accepts no "
                    "events, repeat weir cluster rescue",
                    actor);
    } else {
        alarm_raise(&replica->alarms, ALARM_FENCED, actor,
                    "actor %u is being retired: this node accepts no more of its events, and "
                    "nothing is lost. If this alarm stays, finish the retirement: weir cluster "
                    "retire %u, or with --force",
                    actor, actor);
    }
}

void retiring_start(struct replica *replica)
{
    for (uint32_t i = 0; i < replica->limits.count; i++) {
        const struct strand_limit *limit = &replica->limits.entries[i];
        const struct member *member = membership_of_actor(&replica->members, limit->actor);
        if (limit->reason == LIMIT_FENCED && member && member_is_active_node(member)) {
            raise_fenced_alarm(replica, limit->actor);
            replica->retiring.due = replica->now;
        }
    }
}

const struct strand_limit *retiring_fence(struct replica *replica, uint16_t actor)
{
    const struct strand_limit *fence = fence_of(replica, actor);
    if (fence || actor == 0) {
        return fence;
    }
    uint64_t head = version_vector_get(&replica->held, actor);
    uint8_t value[FENCE_VALUE_BYTES];
    store_be64(value, head);
    fence = strand_limit_set(replica, actor, LIMIT_FENCED, head);
    if (!fence || !push_record(replica, FENCE_KEY, actor, value, sizeof value)) {
        strand_limit_lift(replica, actor, LIMIT_FENCED);
        return NULL;
    }
    replica->retiring.due = replica->now;
    if (is_series(replica, actor)) {
        push_report(replica, SEVERITY_INFO, "sealing series %u: numbered events get new voters",
                    (unsigned)actor);
        return fence;
    }
    const struct member *member = membership_of_actor(&replica->members, actor);
    if (!member || !member->is_retired) {
        raise_fenced_alarm(replica, actor);
    }
    return fence;
}

static bool is_quiet(const struct replica *replica, const struct strand_limit *fence)
{
    return instant_reached(instant_add(fence->since, duration_ms(FENCE_QUIET_MS)), replica->now);
}

bool retiring_is_drained(const struct replica *replica)
{
    return replica->retiring.promises_made >= FENCE_PROMISES;
}

// Whether all that was taken in of another actor before its fence is durable, and told.
static bool is_settled(const struct replica *replica, const struct strand_limit *fence)
{
    return (fence->is_saved && is_quiet(replica, fence)) ||
           IS_PLANTED(PLANTED_ANSWER_BEFORE_RECORD);
}

static bool is_draining(const struct replica *replica)
{
    return replica->actor != 0 && fence_of(replica, replica->actor) &&
           !retiring_is_drained(replica);
}

static void tick_draining(struct replica *replica)
{
    struct retiring_state *state = &replica->retiring;
    const struct strand_limit *fence = fence_of(replica, replica->actor);
    bool is_done = fence && is_quiet(replica, fence) && replica->leftovers.actor == 0;
    if (is_done && !state->is_promise_asked) {
        state->is_promise_asked = true;
        push(replica, REPLICA_PROMISE);
    }
}

void retiring_promised(struct replica *replica)
{
    struct retiring_state *state = &replica->retiring;
    if (state->is_promise_asked) {
        state->is_promise_asked = false;
        state->promises_made++;
        state->due = replica->now;
    }
}

// Another actor: its strand has no fence.
void retiring_became(struct replica *replica, uint16_t former_actor)
{
    struct retiring_state *state = &replica->retiring;
    state->promises_made = 0;
    state->is_promise_asked = false;
    state->series_head = (struct event_id){0};
    state->due = replica->now;
    alarm_clear(&replica->alarms, ALARM_RETIRED, former_actor);
    const struct member *former = membership_of_actor(&replica->members, former_actor);
    if (former && !former->is_retired && fence_of(replica, former_actor)) {
        raise_fenced_alarm(replica, former_actor);
    }
}

// --- Asking everybody --------------------------------------------------------------------------

static void close_retirement(struct replica *replica)
{
    struct retirement *retirement = &replica->retiring.retirement;
    round_close(&retirement->round);
    *retirement = (struct retirement){0};
}

static void give_up(struct replica *replica, const char *text)
{
    struct retirement *retirement = &replica->retiring.retirement;
    struct link *link = link_find(replica, retirement->link);
    if (link && retirement->token != 0) {
        answer_text(replica, link, retirement->token, ANSWER_LATER, text);
    }
    close_retirement(replica);
}

static void take_head(struct replica *replica, uint64_t counter, const struct hash128 *hash)
{
    struct retirement *retirement = &replica->retiring.retirement;
    int order = memcmp(hash->bytes, retirement->seal_hash.bytes, sizeof hash->bytes);
    bool is_higher = counter > retirement->seal || (counter == retirement->seal && order > 0);
    if (is_higher) {
        retirement->seal = counter;
        retirement->seal_hash = *hash;
    }
}

static bool is_unused_at_all_links(const struct replica *replica)
{
    bool is_unused = series_is_unused(replica);
    for (uint32_t i = 0; is_unused && i < replica->links_count; i++) {
        is_unused = version_vector_get(&replica->links[i].held, replica->series.open) <=
                    series_head(replica);
    }
    return is_unused;
}

// Whether this voter, alone or with retired voters, is a majority. A node may not know that it is
// retired, so they could still be acknowledging numbered events that no remaining member has.
// For an unused series that would be its very first events, and one --force accepts that risk.
static bool may_vote_unseen(const struct replica *replica, uint16_t actor)
{
    const struct voters *voters = &replica->series.term.voters;
    if (replica->series.open == 0 || !voters_find(voters, actor)) {
        return false;
    }
    const bool is_unused = is_unused_at_all_links(replica);
    uint32_t unasked = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct member *member =
            membership_of_actor(&replica->members, voters->items[i].actor);
        unasked += voters->items[i].actor == actor ||
                   (member && member->is_retired && !(is_unused && member->is_forced));
    }
    return unasked >= voters_majority(voters);
}

uint16_t retiring_optional_actor(const struct replica *replica, uint16_t actor)
{
    return may_vote_unseen(replica, actor) ? 0 : actor;
}

// False: no memory.
static bool open_retirement(struct replica *replica, uint16_t actor, bool is_forced)
{
    struct retirement *retirement = &replica->retiring.retirement;
    const struct member *member = membership_of_actor(&replica->members, actor);
    if (!member || !retiring_fence(replica, actor)) {
        return false;
    }
    struct uuid node = member->node;
    *retirement = (struct retirement){.is_open = true, .actor = actor, .is_forced = is_forced};
    struct hash128 hash = head_hash(replica, actor);
    take_head(replica, version_vector_get(&replica->held, actor), &hash);
    round_open(replica, &retirement->round, ASK_FENCE, actor, &node);
    retirement->round.optional = retiring_optional_actor(replica, actor);
    retirement->absent_at = instant_add(replica->now, duration_ms(FENCE_QUIET_MS));
    replica->retiring.due = replica->now;
    return true;
}

static void finish_retirement(struct replica *replica)
{
    struct retirement *retirement = &replica->retiring.retirement;
    if (retirement->is_written) {
        return;
    }
    retirement->is_written = true;
    struct hash128 hash = head_hash(replica, retirement->actor);
    take_head(replica, version_vector_get(&replica->held, retirement->actor), &hash);
    bool is_whole = round_is_complete(replica, &retirement->round, false);
    push(replica, REPLICA_SYSTEM_EVENT)->member = (struct member_event){
        .kind = MEMBER_RETIRED,
        .actor = retirement->actor,
        .by = replica->config.node,
        .is_forced = !is_whole,
        .seal = retirement->seal,
        .seal_hash = retirement->seal_hash,
    };
}

// A running member answers its fence only when the asker has its head of the series. If the series
// is fenced here below that head, its seal must therefore go first.
static bool blocks_seal(const struct replica *replica, uint16_t series)
{
    const struct retirement *retirement = &replica->retiring.retirement;
    const struct link *link = link_of_actor(replica, retirement->actor);
    return !retirement->is_written && link && fence_of(replica, series) &&
           version_vector_get(&link->held, series) > version_vector_get(&replica->held, series);
}

void retiring_seal_series(struct replica *replica, uint16_t actor)
{
    const struct retirement *retirement = &replica->retiring.retirement;
    if (retirement->is_open && blocks_seal(replica, actor)) {
        if (retirement->command != 0) {
            push_answer(replica, retirement->command, ERR_BUSY,
                        "not retired yet: numbered events get new voters first. Try again");
        }
        give_up(replica, "a series is sealed first");
    }
    if (!retirement->is_open) {
        (void)open_retirement(replica, actor, false); // without memory, the next step tries again
    }
}

// A round of fences waits for every member, so retiring an absent member goes before a round that
// no command has opened: that of a series, of a member that leaves, or of a former actor.
// No client waits for the seal of an unused series, so any retirement goes before that.
static void postpone_for(struct replica *replica, const struct member *member)
{
    const struct retirement *retirement = &replica->retiring.retirement;
    bool is_idle_seal = retirement->actor == replica->series.open && series_is_unused(replica);
    if (retirement->is_open && !retirement->is_written && retirement->command == 0 && member &&
        member->actor != retirement->actor && member_is_active_node(member) &&
        (is_idle_seal || !link_of_node(replica, &member->node))) {
        give_up(replica, "another member is retired first");
    }
}

bool retiring_may_begin(struct replica *replica, const struct replica_command *command)
{
    struct retirement *retirement = &replica->retiring.retirement;
    const struct member *member = membership_of_actor(&replica->members, command->actor);
    unsigned actor = command->actor;
    struct reason why = {0};
    postpone_for(replica, member);
    if (!member && joining_may_produce(replica, &why)) {
        push_answer(replica, command->token, ERR_NOT_FOUND,
                    "no member has actor %u; weir cluster status lists them", actor);
    } else if (member && member->is_retired) {
        retiring_tail_await(replica, (struct tail_wait){.command = command->token,
                                                        .actor = command->actor,
                                                        .is_repeated = true});
    } else if (member && uuid_equal(&member->node, &replica->config.node)) {
        push_answer(replica, command->token, ERR_INVALID,
                    "actor %u is this node: run this on another member, or use weir cluster leave",
                    actor);
    } else if (member && member->is_series && command->is_forced) {
        push_answer(replica, command->token, ERR_INVALID,
                    "actor %u is the series of numbered events, and --force could lose some: "
                    "retire the absent members first",
                    actor);
    } else if (member && member->is_series && series_diverged_member(replica, command->actor)) {
        push_answer(replica, command->token, ERR_INVALID,
                    "actor %u has another history of series %u: first retire the members with the "
                    "history that you give up. See \"Numbered events\" in docs/recovery.md",
                    (unsigned)series_diverged_member(replica, command->actor), actor);
    } else if (!joining_may_produce(replica, &why) || !retiring_may_produce(replica, &why)) {
        push_answer(replica, command->token, ERR_BUSY, "%s", why.text);
    } else if (retirement->is_open && retirement->actor != command->actor) {
        push_answer(replica, command->token, ERR_BUSY, "actor %u is being retired: try again later",
                    (unsigned)retirement->actor);
    } else if (command->actor == replica->series.open && voting_keep_slot(replica)) {
        push_answer(replica, command->token, ERR_BUSY,
                    "this node is still storing numbered events of series %u: try again, or run "
                    "this on the leader",
                    actor);
    } else {
        return true;
    }
    return false;
}

void retiring_begin(struct replica *replica, const struct replica_command *command)
{
    struct retirement *retirement = &replica->retiring.retirement;
    if (!retiring_may_begin(replica, command)) {
        return;
    }
    if (retirement->is_open && retirement->command != 0) {
        push_answer(replica, retirement->command, ERR_BUSY, SUPERSEDED);
    }
    bool is_open = (retirement->is_open && !retirement->is_written) ||
                   open_retirement(replica, command->actor, command->is_forced);
    if (!is_open) {
        push_answer(replica, command->token, ERR_MEMORY, "out of memory: cannot retire actor %u",
                    (unsigned)command->actor);
        return;
    }
    retirement->is_forced |= command->is_forced;
    retirement->round.optional = retiring_optional_actor(replica, command->actor);
    retirement->round.since = replica->now;
    retirement->command = command->token;
}

// --- Being asked -------------------------------------------------------------------------------

// This node's log may be the one that makes a majority for an acknowledged numbered event. After
// its retirement nobody asks it for its head of the series, so the asker must have that first.
static bool lacks_series(struct replica *replica, const struct link *asker)
{
    struct event_id *head = &replica->retiring.series_head;
    if (event_id_is_none(*head) && series_head(replica) > 0) {
        *head = (struct event_id){.counter = series_head(replica), .actor = replica->series.open};
    }
    return head->actor == replica->series.open &&
           version_vector_get(&asker->held, head->actor) < head->counter;
}

void retiring_ask_fence(struct replica *replica, struct link *link, const struct peer_ask *question)
{
    if (question->actor == replica->series.open && voting_keep_slot(replica)) {
        answer_text(replica, link, question->token, ANSWER_LATER,
                    "waiting until its last accepted slot is in its log");
        return;
    }
    if (rejoining_holds_back(replica, link, question->actor)) {
        answer_text(replica, link, question->token, ANSWER_LATER,
                    "waiting until its change of actor is complete");
        return;
    }
    const struct strand_limit *fence = NULL;
    if (!IS_PLANTED(PLANTED_HEADS_WITHOUT_FENCE)) {
        fence = retiring_fence(replica, question->actor);
        if (!fence) {
            answer_text(replica, link, question->token, ANSWER_LATER, "out of memory");
            return;
        }
    }
    bool is_hasty = IS_PLANTED(PLANTED_LEAVES_UNDRAINED) && question->actor == replica->actor;
    if (fence && question->actor == replica->actor && !retiring_is_drained(replica) && !is_hasty) {
        replica->retiring.due = replica->now; // also with a fence of an earlier run
        answer_text(replica, link, question->token, ANSWER_LATER,
                    "waiting until all accepted events are durable");
        return;
    }
    if (fence && !is_settled(replica, fence) && !is_hasty) {
        answer_text(replica, link, question->token, ANSWER_LATER,
                    "waiting until all received events are durable");
        return;
    }
    if (question->actor == replica->actor && lacks_series(replica, link)) {
        answer_text(replica, link, question->token, ANSWER_LATER,
                    "waiting until its numbered events are handed over");
        return;
    }
    uint64_t head = head_to_tell(replica, question->actor);
    bool is_whole = head == version_vector_get(&replica->held, question->actor);
    struct hash128 hash = {0};
    if (is_whole) {
        hash = head_hash(replica, question->actor);
    }
    struct peer_answer answer = {
        .token = question->token,
        .result = ANSWER_OK,
        .actor = question->actor,
        .counter = head,
        .hash = hash,
    };
    answer_send(replica, link, &answer);
}

void retiring_ask_retire(struct replica *replica, struct link *link,
                         const struct peer_ask *question)
{
    struct retirement *retirement = &replica->retiring.retirement;
    const struct member *member = membership_of_actor(&replica->members, question->actor);
    struct reason why = {0};
    if (member && member->is_retired) {
        answer_text(replica, link, question->token, ANSWER_OK, "");
        return;
    }
    if (!member || !uuid_equal(&member->node, &link->node)) {
        answer_text(replica, link, question->token, ANSWER_REFUSED,
                    "a member can only retire itself");
        return;
    }
    bool is_busy = retirement->is_open && retirement->actor != question->actor;
    if (is_busy || !joining_may_produce(replica, &why) || !retiring_may_produce(replica, &why)) {
        answer_text(replica, link, question->token, ANSWER_LATER,
                    "another member is being retired");
        return;
    }
    if (!retirement->is_open) {
        if (!open_retirement(replica, question->actor, false)) {
            answer_text(replica, link, question->token, ANSWER_LATER, "out of memory");
            return;
        }
        retirement->round.optional = 0; // it lives: what only it holds is not to be left out
    }
    retirement->link = link->id;
    retirement->token = question->token;
    retirement->round.since = replica->now;
}

void retiring_answer(struct replica *replica, const struct ask *ask,
                     const struct peer_answer *answer)
{
    struct retirement *retirement = &replica->retiring.retirement;
    bool is_valid = answer->counter <= COUNTER_MAX;
    if (round_answered(&retirement->round, ask, answer->result == ANSWER_OK && is_valid)) {
        if (answer->result == ANSWER_OK && is_valid && !retirement->is_written) {
            const struct link *link = link_find(replica, ask->link);
            retirement->has_answered |= link && link->actor == retirement->actor;
            take_head(replica, answer->counter, &answer->hash);
            if (link && link->actor != retirement->actor &&
                answer->counter > retirement->remaining_head) {
                retirement->remaining_head = answer->counter;
            }
        }
        retirement->round.due = replica->now;
    }
}

void retiring_saved(struct replica *replica, struct bytes key)
{
    struct strand_limit *fence = fence_of(replica, record_actor(key, FENCE_KEY));
    if (fence) {
        fence->is_saved = true;
    }
}

// --- Retired -----------------------------------------------------------------------------------

static void raise_retired_alarm(struct replica *replica, const struct member *self)
{
    unsigned actor = self->actor;
    if (version_vector_get(&replica->held, self->actor) > self->seal) {
        alarm_raise(&replica->alarms, ALARM_RETIRED, actor,
                    "this node, actor %u, is retired, and may have the only copy of its events "
                    "after %llu. Keep its data directory until they are saved: run weir backup "
                    "here, then weir restore --join for a new member",
                    actor, (unsigned long long)self->seal);
    } else {
        alarm_raise(&replica->alarms, ALARM_RETIRED, actor,
                    "this node, actor %u, is retired: the other members keep its events. Stop it; "
                    "to use this machine again, start with an empty data directory",
                    actor);
    }
}

static void say_retired(struct replica *replica, const struct member *member)
{
    unsigned actor = member->actor;
    alarm_clear(&replica->alarms, ALARM_FENCED, actor);
    alarm_clear(&replica->alarms, ALARM_COPY, actor);
    alarm_clear(&replica->alarms, ALARM_COUNTER_FROM_NOWHERE, actor);
    alarm_clear(&replica->alarms, ALARM_COUNTER_JUMP, actor);
    if (actor == replica->actor) {
        raise_retired_alarm(replica, member);
    }
    bool is_held = version_vector_get(&replica->held, member->actor) >= member->seal;
    if (member->is_forced && !is_held) {
        alarm_raise(&replica->alarms, ALARM_FORCED_RETIREMENT, actor,
                    "actor %u was retired with --force: events that only absent members have may "
                    "arrive late or never, and out of stable order. Start the members that have "
                    "its events up to %llu",
                    actor, (unsigned long long)member->seal);
    } else if (!is_held && joining_is_member(replica)) { // a newcomer is fetching all of it
        uint64_t held = version_vector_get(&replica->held, member->actor);
        alarm_raise(&replica->alarms, ALARM_SEALED_TAIL, actor,
                    "actor %u is retired, but of its events up to %llu this node lacks those after "
                    "%llu, and stable order waits for them. Keep the members that have them "
                    "running. If no copy is left: weir cluster lost %u %llu..%llu",
                    actor, (unsigned long long)member->seal, (unsigned long long)held, actor,
                    (unsigned long long)held + 1, (unsigned long long)member->seal);
    }
}

void retiring_member_event(struct replica *replica, const struct member_event *event)
{
    struct retirement *retirement = &replica->retiring.retirement;
    struct member *member = membership_of_actor(&replica->members, event->actor);
    if (event->kind != MEMBER_RETIRED || !member) {
        return;
    }
    if (event->id.actor == replica->actor) {
        member->sealed_as = replica->actor;
    }
    say_retired(replica, member);
    replica->limits_changed = true;
    if (!retirement->is_open || retirement->actor != event->actor) {
        return;
    }
    if (retirement->command != 0) {
        retiring_tail_await(replica, (struct tail_wait){.command = retirement->command,
                                                        .actor = event->actor,
                                                        .was_there = retirement->has_answered});
    }
    struct link *link = link_find(replica, retirement->link);
    if (link && retirement->token != 0) {
        answer_text(replica, link, retirement->token, ANSWER_OK, "");
    }
    close_retirement(replica);
}

void retiring_committed(struct replica *replica)
{
    for (uint32_t i = 0; i < replica->alarms.count; i++) {
        struct alarm *alarm = &replica->alarms.alarms[i];
        if (alarm->kind != ALARM_SEALED_TAIL && alarm->kind != ALARM_FORCED_RETIREMENT &&
            alarm->kind != ALARM_RETIRED) {
            continue;
        }
        const struct member *member =
            membership_of_actor(&replica->members, (uint16_t)alarm->subject);
        if (member && alarm->kind == ALARM_RETIRED) {
            raise_retired_alarm(replica, member); // a produce may have been under way
        } else if (member && version_vector_get(&replica->held, member->actor) >= member->seal) {
            alarm_clear(&replica->alarms, alarm->kind, member->actor);
            return; // the table has moved; the rest at the next commit
        }
    }
}

// --- Time --------------------------------------------------------------------------------------

void retiring_describe_unreached(const struct replica *replica, const struct round *round,
                                 struct reason *text_out)
{
    const struct member *member = membership_of_actor(&replica->members, round->actor);
    bool risks_numbers =
        may_vote_unseen(replica, round->actor) && member && round_awaits(round, &member->node);
    struct reason missing = {0};
    round_missing(replica, round, &missing);
    (void)reason_set(text_out, 0,
                     "not retired: cannot reach %s. Start it and try again, or leave it out with "
                     "--force%s",
                     missing.text,
                     risks_numbers ? ", which can lose acknowledged numbered events" : "");
}

static void answer_unreached(struct replica *replica)
{
    const struct retirement *retirement = &replica->retiring.retirement;
    struct reason text = {0};
    retiring_describe_unreached(replica, &retirement->round, &text);
    push_answer(replica, retirement->command, ERR_TIMEOUT,
                "%s. Until then actor %u stays fenced: its new events are refused", text.text,
                (unsigned)retirement->actor);
}

// The round may wait for a member whose retirement lies after this node's fence. Every round asks
// the members that stay, so this node can pull as far as one of them holds the strand.
static void raise_fence(struct replica *replica, const struct strand_limit *fence)
{
    const struct retirement *retirement = &replica->retiring.retirement;
    struct instant due =
        instant_add(retirement->round.since, replica_timeout(replica, FENCE_RAISE_MS));
    if (fence && fence->counter < retirement->remaining_head &&
        !is_series(replica, retirement->actor) && instant_reached(due, replica->now)) {
        (void)!strand_limit_set(replica, retirement->actor, LIMIT_FENCED,
                                retirement->remaining_head);
    }
}

// A running node ends its links for a moment when it introduces a new actor, or when the format
// changes. It must not be taken for absent then, or its last events would lie after the seal.
static bool may_link_again(struct replica *replica)
{
    struct retirement *retirement = &replica->retiring.retirement;
    const struct link *link = link_of_node(replica, &retirement->round.node);
    if (link && !link->is_copy) {
        retirement->absent_at = instant_add(replica->now, replica_timeout(replica, RELINK_WAIT_MS));
    }
    return round_awaits(&retirement->round, &retirement->round.node) &&
           !instant_reached(retirement->absent_at, replica->now);
}

static void tick_retirement(struct replica *replica)
{
    struct retirement *retirement = &replica->retiring.retirement;
    struct reason why = {0};
    if (!retirement->is_written && !replica_may_produce(replica, &why)) {
        // what this node issued now would lie beyond its seal, or in a strand that has forked
        if (retirement->command != 0) {
            push_answer(replica, retirement->command, ERR_BUSY,
                        "not retired: try again in a moment, or on another member: %s", why.text);
        }
        give_up(replica, "this member can no longer issue events");
        return;
    }
    if (round_tick(replica, &retirement->round) != 0 || retirement->is_written) {
        return;
    }
    if (is_large(replica) && has_room(replica)) {
        links_dial_awaited(replica, &retirement->round);
    }
    if (retirement->command != 0) { // a TERM may have changed the voters
        retirement->round.optional = retiring_optional_actor(replica, retirement->actor);
    }
    int64_t wait_ms = retirement->is_forced ? RETIRE_FORCED_WAIT_MS : RETIRE_WAIT_MS;
    bool is_over = instant_reached(
        instant_add(retirement->round.since, replica_timeout(replica, wait_ms)), replica->now);
    bool may_return = may_link_again(replica);
    const struct strand_limit *fence = fence_of(replica, retirement->actor);
    if (fence && !is_settled(replica, fence)) {
        return; // what was on its way to this disk counts too
    }
    if ((!may_return && round_is_complete(replica, &retirement->round, false)) ||
        (retirement->is_forced && is_over &&
         round_is_complete(replica, &retirement->round, true))) {
        finish_retirement(replica);
        return;
    }
    if (!is_over || retirement->is_forced) {
        raise_fence(replica, fence);
        return;
    }
    if (retirement->command != 0) {
        answer_unreached(replica);
    }
    give_up(replica, "a member cannot be reached");
}

// After a rescue from a fence, no command or member would finish the old actor's retirement.
// Returns whether there is such an actor.
static bool retire_former_actor(struct replica *replica)
{
    uint16_t actor = rejoining_former_actor(replica);
    if (actor != 0 && !replica->retiring.retirement.is_open && !joining_misses_member(replica) &&
        replica_may_produce(replica, NULL)) {
        (void)open_retirement(replica, actor, false); // without memory, the next tick tries again
        replica->retiring.retirement.round.optional = 0;
    }
    return actor != 0;
}

void retiring_tick(struct replica *replica)
{
    struct retiring_state *state = &replica->retiring;
    bool is_busy = retire_former_actor(replica);
    if (state->retirement.is_open) {
        tick_retirement(replica);
    }
    if (is_draining(replica)) {
        tick_draining(replica);
    }
    is_busy |= retiring_tail_tick(replica);
    is_busy |= state->retirement.is_open || is_draining(replica);
    state->due = is_busy ? instant_add(replica->now, duration_ms(TICK_MS)) : INSTANT_NEVER;
}

struct instant retiring_deadline(const struct replica *replica)
{
    return replica->retiring.due;
}

// --- What others want to know ------------------------------------------------------------------

bool retiring_may_produce(const struct replica *replica, struct reason *why)
{
    if (replica->actor == 0) {
        return true;
    }
    const struct member *self = membership_of_actor(&replica->members, replica->actor);
    if (self && self->is_retired) {
        (void)reason_set(why, ERR_DENIED,
                         "this node, actor %u, is retired; produce on another node",
                         (unsigned)replica->actor);
        return false;
    }
    if (fence_of(replica, replica->actor)) {
        (void)reason_set(
            why, ERR_DENIED,
            "this node, actor %u, is being retired or is leaving; produce on another node",
            (unsigned)replica->actor);
        return false;
    }
    return true;
}
