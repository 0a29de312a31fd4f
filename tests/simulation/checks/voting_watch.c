// Only messages are looked at, a voter's record, and the time of a router's last answer.
#include "tests/simulation/checks/voting_watch.h"

#include "proto/model/events/chunk.h"
#include "proto/wire/peer_wire.h"
#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/router_state.h"
#include "tests/simulation/faults/ambush.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world.h"

enum { RIGHT_AFTER_NS = 100000 };

static void take_slot(struct voting_watch *watch, unsigned from, const struct peer_voting *accept)
{
    const struct watched_slot slot = {.series = accept->series,
                                      .head = accept->head,
                                      .hash = chunk_hash(accept->slot.data),
                                      .ballot = accept->ballot,
                                      .format =
                                          identity_format(&watch->world->machines[from]->identity)};
    for (uint32_t i = 0; i < WATCHED_SLOTS; i++) {
        const struct watched_slot *old = &watch->slots[i];
        if (old->series != slot.series || old->head != slot.head) {
            continue;
        }
        bool is_same = hash128_equal(&old->hash, &slot.hash);
        if (ballot_equal(old->ballot, slot.ballot)) {
            if (!is_same) {
                world_violation(watch->world, "numbered", "one ballot has two slots after %llu.%u",
                                (unsigned long long)slot.head, slot.series);
            }
            return;
        }
        world_note(watch->world, is_same ? RARE_SLOT_PROPOSED_AGAIN : RARE_RIVAL_SLOTS);
    }
    watch->slots[watch->slots_count++ % WATCHED_SLOTS] = slot;
}

uint32_t voting_watch_format(const struct voting_watch *watch, const struct hash128 *hash)
{
    uint32_t format = UINT32_MAX;
    for (uint32_t i = 0; i < WATCHED_SLOTS; i++) {
        const struct watched_slot *slot = &watch->slots[i];
        if (hash128_equal(&slot->hash, hash) && slot->format < format) {
            format = slot->format;
        }
    }
    return format;
}

static void take_vote(struct watched_vote *highest, const struct peer_voting *vote)
{
    if (highest->series != vote->series || highest->incarnation != vote->incarnation ||
        ballot_compare(vote->ballot, highest->ballot) > 0) {
        *highest = (struct watched_vote){vote->series, vote->incarnation, vote->ballot};
    }
}

static bool is_of_round(const struct watched_round *round, const struct peer_voting *voting)
{
    return round->serial == voting->serial && ballot_equal(round->ballot, voting->ballot);
}

static void take_voting(struct voting_watch *watch, unsigned from, unsigned to,
                        const struct peer_voting *voting)
{
    struct world *world = watch->world;
    if (voting->step == VOTING_ACCEPT && voting->serial < PROBE_SERIAL_MIN &&
        !is_of_round(&watch->rounds[from], voting)) {
        watch->rounds[from] =
            (struct watched_round){.ballot = voting->ballot, .serial = voting->serial};
    }
    if (voting->step == VOTING_ACCEPT && voting->slot.length > 0) {
        take_slot(watch, from, voting);
    } else if (voting->step == VOTING_VOTE && (voting->flags & VOTING_GRANTED)) {
        watch->voted_at[from] = world->schedule.now;
        take_vote(&watch->votes[from], voting);
    } else if (voting->step == VOTING_VOTE && ballot_compare(voting->other, voting->ballot) > 0) {
        world_note(world, RARE_OLD_BALLOT_REFUSED);
    }
    ambush_see_message(world->ambush, from, to, voting);
}

void voting_watch_message(struct voting_watch *watch, unsigned from, unsigned to,
                          struct bytes message)
{
    struct peer_scratch scratch = {0};
    struct peer_message decoded;
    struct reason reason;
    if (from >= watch->world->machines_count || watch->world->series.is_forked) {
        return; // the trial of a backup is another cluster, and the book has only one history
    }
    memory_must(peer_decode(message, &scratch, &decoded, &reason));
    if (decoded.kind == PEER_VOTING && !watch->world->options.is_large) {
        take_voting(watch, from, to, &decoded.voting);
    }
    for (uint32_t i = 0; decoded.kind == PEER_PROMISES && i < decoded.promises.count; i++) {
        series_book_check_promise(&watch->world->series, from, &decoded.promises.entries[i]);
    }
    peer_scratch_deinit(&scratch);
}

// Returns whether the message is the sender's first vote for the round.
static bool take_first_vote(struct watched_round *round, unsigned from,
                            const struct peer_voting *voting)
{
    if (voting->step != VOTING_VOTE || !(voting->flags & VOTING_GRANTED) ||
        !is_of_round(round, voting) || round->has_vote_of[from]) {
        return false;
    }
    round->has_vote_of[from] = true;
    return true;
}

void voting_watch_arrival(struct voting_watch *watch, unsigned from, unsigned to,
                          struct bytes message)
{
    struct peer_scratch scratch = {0};
    struct peer_message decoded;
    struct reason reason;
    if (from >= watch->world->machines_count || to >= watch->world->machines_count ||
        watch->world->options.is_large) {
        return;
    }
    memory_must(peer_decode(message, &scratch, &decoded, &reason));
    if (decoded.kind == PEER_JUDGED
            ? decoded.judged.error == 0 || decoded.judged.error == WIRE_REFUSED
            : take_first_vote(&watch->rounds[to], from, &decoded.voting)) {
        watch->verdict_at[to] = watch->world->schedule.now;
    }
    peer_scratch_deinit(&scratch);
}

void voting_watch_write(struct voting_watch *watch, const struct machine *machine)
{
    const struct term_event *term = series_book_newest(&watch->world->series);
    if (machine->index < HOSTS_WITH_PATHS_MAX && term && term->leader == machine->identity.actor) {
        watch->verdict_at[machine->index] = watch->world->schedule.now;
    }
}

void voting_watch_answer(struct voting_watch *watch, const struct operation *operation)
{
    watch->answered_at[operation->machine] = watch->world->schedule.now;
    ambush_see_answer(watch->world->ambush, operation);
}

static bool is_right_after(const struct world *world, struct instant at)
{
    return at.ns > 0 && world->schedule.now.ns - at.ns <= RIGHT_AFTER_NS;
}

void voting_watch_crash(struct voting_watch *watch, unsigned machine)
{
    if (machine >= HOSTS_WITH_PATHS_MAX || watch->world->is_calm) {
        return;
    }
    if (is_right_after(watch->world, watch->voted_at[machine])) {
        world_note(watch->world, RARE_CRASH_AFTER_VOTE);
    }
    if (is_right_after(watch->world, watch->answered_at[machine])) {
        world_note(watch->world, RARE_CRASH_AFTER_ANSWER);
    }
}

void voting_watch_lose_disk(struct voting_watch *watch, unsigned machine)
{
    if (machine < HOSTS_WITH_PATHS_MAX) {
        watch->votes[machine] = (struct watched_vote){0};
    }
}

uint64_t voting_watch_incarnation(const struct machine *machine)
{
    const struct cluster *cluster = machine->service->cluster;
    return cluster ? cluster->replica->series.voting.saved.incarnation : 0;
}

void voting_watch_start(struct voting_watch *watch, const struct machine *machine)
{
    if (machine->is_trial || machine->index >= HOSTS_WITH_PATHS_MAX || !machine->service->cluster) {
        return;
    }
    const struct vote_record *record = &machine->service->cluster->replica->series.voting.saved;
    struct watched_vote *vote = &watch->votes[machine->index];
    if (machine->has_torn_log && vote->incarnation != 0) {
        world_note(watch->world, RARE_TORN_LOG);
    }
    if (record->incarnation == vote->incarnation && record->series == vote->series &&
        ballot_compare(record->promised, vote->ballot) < 0) {
        world_violation(watch->world, "numbered",
                        "m%u has voted in round %llu, and does not know that after its start",
                        machine->index, (unsigned long long)vote->ballot.round);
    }
}

bool voting_watch_has_moved_up(const struct machine *machine, struct instant since, int ms)
{
    struct instant now = machine->world->schedule.now;
    if (!machine->is_up || instant_reached(instant_add(since, duration_ms(3 * ms)), now)) {
        return false;
    }
    struct instant verdict_at = machine->world->voting.verdict_at[machine->index];
    // A verdict may also be for a timer, or for a client that has left.
    struct instant passed_on_at = machine->service->cluster->router->answered_at;
    return !instant_reached(instant_add(verdict_at, duration_ms(ms)), now) ||
           !instant_reached(instant_add(passed_on_at, duration_ms(ms)), machine->service->now);
}
