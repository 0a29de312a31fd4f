// A strand that forked: two different histories carry one actor's ids. Nobody overwrites anything.
// From the first suspicion on nothing of the actor is sent or applied, until the last common chunk
// is found; from then on nothing beyond it.
//
// It is found by bisecting counters: the other side is asked which of its chunks ends at or below
// one, and this node looks whether it has that very chunk. A counter has 63 bits, so that takes a
// bounded number of steps. A replica holds heads alone: what lies below is looked up by the driver.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/model/cluster/spare_record.h"
#include "proto/model/numbered/numbered.h"
#include "replication/replica_state.h"

#define FORK_KEY "quarantine/"

enum { FORK_VALUE_BYTES = 8 };

struct fork_search *fork_search_of(const struct replica *replica, uint16_t actor)
{
    for (uint32_t i = 0; i < SEARCHES_MAX; i++) {
        if (replica->forking.searches[i].actor == actor) {
            return (struct fork_search *)&replica->forking.searches[i];
        }
    }
    return NULL;
}

void fork_forget(struct replica *replica, uint16_t actor)
{
    bool is_forked = strand_limit_of(replica, actor, LIMIT_FORKED) != NULL;
    if (!is_forked || !push_record(replica, FORK_KEY, actor, NULL, 0)) {
        return;
    }
    struct fork_search *search = fork_search_of(replica, actor);
    if (search) {
        *search = (struct fork_search){0};
    }
    strand_limit_lift(replica, actor, LIMIT_FORKED);
    alarm_clear(&replica->alarms, ALARM_FORKED_STRAND, actor);
}

static void say_forked(struct replica *replica, unsigned actor)
{
    if (fork_search_of(replica, (uint16_t)actor)) {
        alarm_raise(&replica->alarms, ALARM_FORKED_STRAND, actor,
                    "the strand of actor %u has forked: two different histories use its event ids. "
                    "Nothing is overwritten; this node is looking for the point where they part",
                    actor);
        return;
    }
    const struct member *member = membership_of_actor(&replica->members, (uint16_t)actor);
    const char *remedy = "run weir cluster rescue on its node";
    if (actor == replica->actor) {
        remedy = "run weir cluster rescue here";
    } else if (actor == replica->forking.rescue.actor) {
        remedy = "this node's rescue continues when other members are linked";
    } else if (member ? member->is_series : actor >= SERIES_ACTOR_MIN) { // records come first
        remedy = "see \"Numbered events\" in docs/recovery.md";
    }
    alarm_raise(&replica->alarms, ALARM_FORKED_STRAND, actor,
                "the strand of actor %u has forked after %llu: two different histories use its "
                "event ids. Nothing is overwritten, but later events are not replicated; %s",
                actor, (unsigned long long)strand_limit(replica, (uint16_t)actor, LIMIT_FORKED),
                remedy);
}

void forking_record(struct replica *replica, struct bytes key, struct bytes value)
{
    uint16_t actor = record_actor(key, FORK_KEY);
    if (bytes_equal(key, bytes_of_text(RESCUE_RECORD_KEY))) {
        rescuing_record(replica, value);
        if (strand_limit_of(replica, replica->forking.rescue.actor, LIMIT_FORKED)) {
            say_forked(replica, replica->forking.rescue.actor); // with another remedy
        }
    } else if (bytes_equal(key, bytes_of_text(SPARE_RECORD_KEY))) {
        unconfirmed_record(replica, value);
    } else if (bytes_equal(key, bytes_of_text(OFFERED_KEY))) {
        unconfirmed_offered_record(replica, value);
    } else if (actor != 0 && value.length == FORK_VALUE_BYTES &&
               strand_limit_set(replica, actor, LIMIT_FORKED, load_be64(value.data))) {
        say_forked(replica, actor);
    }
}

// --- The search --------------------------------------------------------------------------------

static bool is_swept(uint64_t counter, const struct hash128 *hash)
{
    return counter > 0 && hash128_equal(hash, &(struct hash128){{0}});
}

bool forking_fits_end(const struct note_entry *end, uint64_t counter, const struct hash128 *hash)
{
    return counter == end->counter && (hash128_equal(hash, &end->hash) || is_swept(counter, hash));
}

// One side has this counter inside an empty range that begins at `first`, so the strands cannot be
// compared there. The step goes on before the range.
static void pass_swept(struct fork_search *search, uint64_t counter, uint64_t first)
{
    assert(first <= counter);
    if (first > search->low + 1) {
        search->probe = first - 1;
    } else {
        search->low = search->middle;
    }
}

static void found_common(struct replica *replica, struct fork_search *search)
{
    uint16_t actor = search->actor;
    uint8_t value[FORK_VALUE_BYTES];
    store_be64(value, strand_limit(replica, actor, LIMIT_FORKED));
    if (push_record(replica, FORK_KEY, actor, value, sizeof value)) { // else the next tick does
        *search = (struct fork_search){0};
        say_forked(replica, actor);
        replica->limits_changed = true;
    }
}

// The removals of a retired peer and its readers' cursors still name the ids of its history, so the
// owner needs a rescue all the same. It continues the search with the member that holds the most of
// its strand.
static void replace_retired_peer(struct replica *replica, struct fork_search *search)
{
    uint16_t actor = search->actor;
    const struct link *link = forking_longest_copy(replica, search);
    if (!link) {
        return;
    }
    search->link = link->id;
    // That member may hold a part of the branch, which includes the events that were accepted
    // alone.
    struct event_id alone = replica->forking.unconfirmed.above;
    if (alone.actor == actor && alone.counter < search->high) {
        search->high = alone.counter + 1;
    }
}

// Whether this node's copy of a sealed strand goes beyond the seal, or has another chunk there.
static bool contradicts_seal(const struct replica *replica, const struct member *member)
{
    struct hash128 hash = head_hash(replica, member->actor);
    uint64_t held = version_vector_get(&replica->held, member->actor);
    return held > member->seal ||
           (held == member->seal && held > 0 && !hash128_equal(&hash, &member->seal_hash));
}

// The node with the other history has left for good. A node other than the owner then drops the
// suspicion, as a restart would: a member that has that history too shows it again. The fork of a
// series stays until the operator seals it.
static void lose_peer(struct replica *replica, struct fork_search *search)
{
    uint16_t actor = search->actor;
    const struct member *owner = membership_of_actor(&replica->members, actor);
    if (actor == replica->actor || forking_gave_up(replica, actor)) {
        replace_retired_peer(replica, search);
    } else if (owner && !owner->is_series &&
               !(owner->is_sealed && contradicts_seal(replica, owner))) {
        fork_forget(replica, actor);
        alarm_clear(&replica->alarms, ALARM_DIVERGED, actor);
    }
}

static void search_on(struct replica *replica, struct fork_search *search)
{
    bool is_waiting = search->token != 0 || search->look_up != 0;
    bool is_late = instant_reached(instant_add(search->asked, replica_timeout(replica, 2 * ASK_MS)),
                                   replica->now);
    if (is_waiting && !is_late) {
        return;
    }
    const struct member *peer = membership_of_node(&replica->members, &search->node);
    if (peer && peer->is_retired && !link_find(replica, search->link)) {
        lose_peer(replica, search);
    }
    struct link *link = link_find(replica, search->link);
    if (!link || link->is_ended) {
        return; // somebody else shows the other branch, or the same one comes back
    }
    if (search->low + 1 >= search->high || search->steps >= SEARCH_STEPS_MAX) {
        found_common(replica, search);
        return;
    }
    struct ask *old = ask_find(replica, search->token);
    if (old) {
        ask_free(old);
    }
    if (search->probe <= search->low || search->probe >= search->high) { // the step is over
        search->middle = search->probe = search->low + (search->high - search->low) / 2;
    }
    struct peer_ask question = {
        .kind = ASK_HEAD,
        .actor = search->actor,
        .counter = search->probe,
        .node = replica->config.node,
    };
    search->token = ask_send(replica, link, &question);
    search->look_up = 0;
    search->asked = replica->now;
}

// A question about a chunk below the head.
void forking_ask(struct replica *replica, struct link *link, const struct peer_ask *question)
{
    struct forking_state *state = &replica->forking;
    for (uint32_t i = 0; i < FOUND_MAX && question->actor != 0; i++) {
        struct look_up *look_up = &state->look_ups[i];
        if (look_up->token != 0) {
            continue;
        }
        *look_up = (struct look_up){
            .token = forking_look_up(replica, question->actor, question->counter),
            .link = link->id,
            .asked = question->token,
            .actor = question->actor,
        };
        return;
    }
    answer_text(replica, link, question->token, ANSWER_LATER, "");
}

// Compares the end of one side's strand with the chunk that the other side has there.
static enum likeness likeness_of(const struct note_entry *end, uint64_t counter,
                                 const struct hash128 *hash)
{
    if (is_swept(counter, hash) || is_swept(end->counter, &end->hash)) {
        return LIKENESS_UNKNOWN;
    }
    return forking_fits_end(end, counter, hash) ? LIKENESS_SAME : LIKENESS_OTHER;
}

// Whether the other side's strand goes on where this node's own ends: it has a chunk that ends
// there, and it is this one. An empty range does not confirm events that were never passed on.
static void own_answered(struct replica *replica, struct link *link,
                         const struct peer_answer *answer)
{
    const struct note_entry *noted = &link->own_noted;
    bool lacks_hash = is_swept(answer->counter, &answer->hash);
    bool is_same = forking_fits_end(noted, answer->counter, &answer->hash) &&
                   !(lacks_hash && unconfirmed_includes(replica, noted->counter));
    link->own_asked = 0;
    if (answer->result == ANSWER_OK && forking_gave_up(replica, noted->actor)) {
        enum likeness likeness = likeness_of(noted, answer->counter, &answer->hash);
        rescuing_compared(replica, link, likeness, answer->swept_first);
    } else if (forking_gave_up(replica, noted->actor) && noted->counter < link->given_up_end) {
        link->given_up = LIKENESS_UNKNOWN; // the rescue does not depend on that earlier chunk
    }
    if (answer->result != ANSWER_OK || noted->actor != replica->actor) {
        return; // its next note is looked at
    }
    if (is_same) {
        unconfirmed_confirm(replica, link, noted->counter);
    } else {
        forking_suspect(replica, link, noted->actor, noted->counter);
    }
}

// Asks whether the member has this chunk of the node's own strand.
static void ask_own(struct replica *replica, struct link *link, uint16_t actor, uint64_t counter,
                    struct hash128 hash)
{
    struct peer_ask question = {
        .kind = ASK_HEAD,
        .actor = actor,
        .counter = counter,
        .node = replica->config.node,
    };
    bool is_busy = link->own_looked_up != 0 || ask_find(replica, link->own_asked);
    uint64_t token = !is_busy && has_room(replica) ? ask_send(replica, link, &question) : 0;
    if (token != 0) {
        link->own_asked = token;
        link->own_noted = (struct note_entry){.actor = actor, .counter = counter, .hash = hash};
    }
}

void forking_answer(struct replica *replica, struct link *link, const struct ask *ask,
                    const struct peer_answer *answer)
{
    if (link->own_asked == ask->token) {
        own_answered(replica, link, answer);
        return;
    }
    struct fork_search *search = fork_search_of(replica, ask->actor);
    if (!search || search->token != ask->token) {
        return;
    }
    search->token = 0;
    if (answer->result != ANSWER_OK || answer->counter > search->probe) {
        search->token = ask->token; // asked again when it is late
        return;
    }
    search->steps += search->probe == search->middle;
    if (answer->counter <= strand_limit(replica, ask->actor, LIMIT_FORKED)) {
        search->low = search->middle;
        search_on(replica, search);
        return;
    }
    if (is_swept(answer->counter, &answer->hash)) {
        pass_swept(search, answer->counter, answer->swept_first);
        search_on(replica, search);
        return;
    }
    search->theirs = answer->counter;
    search->hash = answer->hash;
    search->look_up = forking_look_up(replica, search->actor, answer->counter);
}

// Another member holds less of our own strand than we do. Mostly it lags behind. But if our disk
// lost events that it holds, and we went on without them, it has another branch.
void forking_noted_own(struct replica *replica, struct link *link, const struct note_entry *entry)
{
    const struct hash128 unknown = {0};
    uint64_t held = version_vector_get(&replica->held, replica->actor);
    struct hash128 head = head_hash(replica, replica->actor);
    bool is_compared = link->holds_our_branch && !unconfirmed_includes(replica, entry->counter);
    unconfirmed_review(replica);
    if (is_compared || entry->counter == 0 || hash128_equal(&entry->hash, &unknown)) {
        return;
    }
    if (entry->counter > held) {
        if (held > 0 && starting_pulls_own(replica) && !link->is_newcomer) {
            ask_own(replica, link, replica->actor, held, head); // it may be another branch
        }
    } else if (entry->counter == held) {
        if (hash128_equal(&entry->hash, &head)) {
            unconfirmed_confirm(replica, link, held);
        }
    } else if (link->own_looked_up == 0 && link->own_asked == 0 && has_room(replica)) {
        link->own_looked_up = forking_look_up(replica, entry->actor, entry->counter);
        link->own_noted = *entry;
    }
}

bool forking_compare_given_up(struct replica *replica, struct link *link)
{
    uint16_t actor = replica->forking.rescue.actor;
    uint64_t held = version_vector_get(&replica->held, actor);
    const struct note_entry theirs = {
        .actor = actor,
        .counter = version_vector_get(&link->held, actor),
        .hash = strands_hash(&link->held, link->hashes, actor),
    };
    if (held == 0 || theirs.counter == 0) {
        return true;
    }
    uint64_t end = theirs.counter < held ? theirs.counter : held;
    if (link->given_up == LIKENESS_UNCOMPARED) {
        if (link->own_looked_up != 0 || ask_find(replica, link->own_asked) || !has_room(replica)) {
            return false;
        }
        link->own_asked = 0;
        link->given_up_end = end;
        if (theirs.counter > held) {
            ask_own(replica, link, actor, held, head_hash(replica, actor));
        } else if (theirs.counter < held) {
            link->own_looked_up = forking_look_up(replica, actor, end);
            link->own_noted = theirs;
        } else {
            struct hash128 head = head_hash(replica, actor);
            link->given_up = likeness_of(&theirs, held, &head);
        }
    }
    // A search that began under the old actor has lost its link, and continues with this one. A
    // member that only lags behind would make it end too low.
    const struct fork_search *search = fork_search_of(replica, actor);
    if (link->given_up == LIKENESS_OTHER ||
        (link->given_up == LIKENESS_UNKNOWN && search && end + 1 >= search->high)) {
        forking_suspect(replica, link, actor, end);
    }
    return link->given_up != LIKENESS_UNCOMPARED;
}

static void found_given_up(struct replica *replica, struct link *link,
                           const struct replica_found *found)
{
    const struct note_entry *noted = &link->own_noted;
    bool is_before_range = noted->counter < link->given_up_end;
    if (found->is_unknown) {
        link->given_up = LIKENESS_UNKNOWN;
    } else if (is_before_range && !link->is_ended && found->counter > 0 &&
               !is_swept(found->counter, &found->hash)) {
        ask_own(replica, link, noted->actor, found->counter, found->hash);
    } else {
        rescuing_compared(replica, link, likeness_of(noted, found->counter, &found->hash),
                          found->swept_first);
    }
}

static void found_own(struct replica *replica, struct link *link, const struct replica_found *found)
{
    const struct note_entry *noted = &link->own_noted;
    bool is_same = forking_fits_end(noted, found->counter, &found->hash) &&
                   !(is_swept(found->counter, &found->hash) &&
                     replica_is_unsent(replica, noted->actor, noted->counter));
    link->own_looked_up = 0;
    if (forking_gave_up(replica, noted->actor)) {
        found_given_up(replica, link, found);
    }
    if (link->is_ended || found->is_unknown || noted->actor != replica->actor) {
        return; // its next note is looked at
    }
    if (is_same) {
        unconfirmed_confirm(replica, link, noted->counter);
    } else if (!link->is_newcomer) {
        forking_suspect(replica, link, noted->actor, noted->counter);
    }
}

void forking_found(struct replica *replica, const struct replica_found *found)
{
    struct forking_state *state = &replica->forking;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        if (replica->links[i].own_looked_up == found->token) {
            found_own(replica, &replica->links[i], found);
            return;
        }
    }
    for (uint32_t i = 0; i < FOUND_MAX; i++) {
        struct look_up *look_up = &state->look_ups[i];
        if (look_up->token != found->token) {
            continue;
        }
        struct link *link = link_find(replica, look_up->link);
        struct peer_answer answer = {
            .token = look_up->asked,
            .result = found->is_unknown ? ANSWER_LATER : ANSWER_OK,
            .actor = look_up->actor,
            .counter = found->counter,
            .hash = found->hash,
            .swept_first = found->swept_first,
        };
        *look_up = (struct look_up){0};
        if (link) {
            answer_send(replica, link, &answer);
        }
        return;
    }
    for (uint32_t i = 0; i < SEARCHES_MAX; i++) {
        struct fork_search *search = &state->searches[i];
        if (search->actor == 0 || search->look_up != found->token) {
            continue;
        }
        if (found->is_unknown) {
            return; // asked again when it is late
        }
        search->look_up = 0;
        bool is_same =
            found->counter == search->theirs && hash128_equal(&found->hash, &search->hash);
        if (is_same) {
            strand_limit_of(replica, search->actor, LIMIT_FORKED)->counter = found->counter;
            search->low = search->middle; // no chunk between can be compared
        } else if (found->counter == search->theirs && is_swept(found->counter, &found->hash)) {
            pass_swept(search, found->counter, found->swept_first);
        } else {
            search->high = search->theirs;
        }
        search_on(replica, search);
        return;
    }
}

// --- Suspicion ---------------------------------------------------------------------------------

// The seal of a series decides between its histories. A node that may have the sealed history takes
// no notice of the other one; it only learns that it has lost from a link that holds the seal.
static bool may_have_sealed_history(const struct replica *replica, const struct link *link,
                                    uint16_t actor)
{
    const struct member *member = membership_of_actor(&replica->members, actor);
    if (!member || !member->is_series || !member->is_sealed) {
        return false;
    }
    struct hash128 theirs = strands_hash(&link->held, link->hashes, actor);
    return version_vector_get(&link->held, actor) != member->seal ||
           !hash128_equal(&theirs, &member->seal_hash);
}

// Whether a difference needs no search: it lies beyond the seal, or in a strand that this node is
// fetching back or has given up.
static bool is_explained(const struct replica *replica, uint16_t actor, uint64_t counter)
{
    uint64_t held = version_vector_get(&replica->held, actor);
    bool is_own_return = actor == replica->actor && starting_pulls_own(replica) && counter > held;
    const struct member *member = membership_of_actor(&replica->members, actor);
    bool is_beyond_seal = member && member->is_sealed && counter > member->seal;
    const struct rescue *rescue = &replica->forking.rescue;
    bool is_given_up = actor == rescue->actor && rescue->phase != RESCUE_ADMITTING;
    return is_own_return || is_beyond_seal || is_given_up;
}

void forking_suspect(struct replica *replica, struct link *link, uint16_t actor, uint64_t counter)
{
    if (actor == 0 || is_explained(replica, actor, counter) ||
        may_have_sealed_history(replica, link, actor) || IS_PLANTED(PLANTED_FORK_OVERWRITES)) {
        return;
    }
    struct fork_search *search = fork_search_of(replica, actor);
    if (!search && strand_limit_of(replica, actor, LIMIT_FORKED)) {
        return; // it is known where
    }
    if (!search) {
        search = fork_search_of(replica, 0);
        if (!search || !strand_limit_set(replica, actor, LIMIT_FORKED, 0)) {
            alarm_raise(&replica->alarms, ALARM_FORKED_STRAND, 0,
                        "more than %d strands have forked, too many for this node to track; the "
                        "latest is that of actor %u",
                        SEARCHES_MAX, (unsigned)actor);
            return;
        }
        search->actor = actor;
    }
    if (!link_find(replica, search->link)) {
        uint64_t held = version_vector_get(&replica->held, actor);
        *search = (struct fork_search){
            .actor = actor,
            .link = link->id,
            .node = link->node,
            .low = strand_limit(replica, actor, LIMIT_FORKED),
            .high = (counter < held ? counter : held) + 1,
        };
    }
    replica->forking.due = replica->now;
    unconfirmed_review(replica);
    say_forked(replica, actor);
}

void forking_applied(struct replica *replica, const struct replica_applied *applied)
{
    struct link *link = link_find(replica, applied->link);
    if (link) {
        forking_suspect(replica, link, applied->actor, applied->last);
    }
}

void forking_member_event(struct replica *replica, const struct member_event *event)
{
    if (event->kind == MEMBER_RETIRED) {
        static const enum alarm_kind kinds[] = {ALARM_DIVERGED, ALARM_PROMISE_BROKEN,
                                                ALARM_COUNTER_FROM_NOWHERE, ALARM_COUNTER_JUMP};
        for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
            alarm_clear(&replica->alarms, kinds[i], event->actor); // nothing more comes of it
        }
        const struct member *member = membership_of_actor(&replica->members, event->actor);
        // A rescue needs the fork until it has stored the branch again, and forgets it itself.
        const struct rescue *rescue = &replica->forking.rescue;
        bool is_rescuing = rescue->actor == event->actor && rescue->phase != RESCUE_NOT;
        if (!(member && contradicts_seal(replica, member)) && !is_rescuing) {
            fork_forget(replica, event->actor);
        } else if (!member->is_series) { // no rescue follows, so the alarm of a series stays
            alarm_clear(&replica->alarms, ALARM_FORKED_STRAND, event->actor);
        }
    }
    rescuing_member_event(replica, event);
}

void forking_became(struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        replica->links[i].holds_our_branch = false; // that was another strand
        replica->links[i].given_up = LIKENESS_UNCOMPARED;
    }
    if (replica->forking.rescue.phase == RESCUE_NOT) {
        unconfirmed_end(replica);
    }
    replica->forking.due = replica->now;
}

// --- Time --------------------------------------------------------------------------------------

void forking_tick(struct replica *replica)
{
    struct forking_state *state = &replica->forking;
    bool is_busy = state->rescue.phase != RESCUE_NOT;
    bool needs_round = false;
    for (uint32_t i = 0; i < SEARCHES_MAX; i++) {
        struct fork_search *search = &state->searches[i];
        if (search->actor != 0 && has_room(replica)) {
            search_on(replica, search);
            is_busy = true;
        }
        needs_round |= search->has_round;
    }
    if (!needs_round) {
        round_close(&state->round);
    }
    if (has_room(replica)) {
        rescuing_tick(replica);
    }
    state->due = is_busy ? instant_add(replica->now, duration_ms(TICK_MS)) : INSTANT_NEVER;
}

struct instant forking_deadline(const struct replica *replica)
{
    return replica->forking.due;
}

// --- What others want to know ------------------------------------------------------------------

bool forking_may_produce(const struct replica *replica, struct reason *why)
{
    if (strand_limit_of(replica, replica->actor, LIMIT_FORKED)) {
        (void)reason_set(why, ERR_FOREIGN,
                         "actor %u is this node, and its strand has forked: other nodes have "
                         "different events with the same ids. Nothing is lost; produce on another "
                         "node, then run weir cluster rescue here",
                         (unsigned)replica->actor);
        return false;
    }
    if (replica->forking.rescue.phase != RESCUE_NOT) {
        (void)reason_set(why, ERR_BUSY,
                         "this node is being rescued, which needs the other members to be "
                         "reachable; produce on another node");
        return false;
    }
    return true;
}
