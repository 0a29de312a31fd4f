// The invariants of the voter and of the leader that hold between two steps. The simulator and the
// tests check them after each step.

#include <assert.h>

#include "replication/replica_state.h"

// The record that is being written takes back nothing of the durable one.
static void check_write(const struct voting_state *state)
{
    const struct vote_record *saved = &state->saved;
    const struct vote_record *next = &state->next;
    const struct vote_request *request = &state->writing;
    assert(next->incarnation == saved->incarnation && !state->is_drawing);
    assert(ballot_equal(next->promised, request->message.ballot));
    assert(ballot_compare(next->accepted, next->promised) <= 0);
    if (next->series == saved->series) {
        assert(ballot_compare(next->promised, saved->promised) >= 0);
        assert(ballot_compare(next->accepted, saved->accepted) >= 0);
        assert(next->head >= saved->head);
    }
    // A voter accepts only at the end of its log, and appends only up to the leader's head.
    assert(request->message.step != VOTING_ACCEPT || next->head == request->message.head);
    assert(!request->slot.block || next->slot.prev == next->head);
    assert(!state->appended.block ||
           (state->appended.last == next->head &&
            hash128_equal(&state->appended.hash, &request->message.hash)));
}

static void check_voter(const struct replica *replica)
{
    const struct voting_state *state = &replica->series.voting;
    assert(state->writing.is_open || !state->is_erasing);
    if (state->writing.is_open && !state->is_erasing) {
        check_write(state);
    }
}

static void check_round(const struct replica *replica)
{
    const struct leading_state *state = &replica->series.leading;
    const struct voter *self = voters_find(&state->voters, replica->actor);
    assert(state->granted >> state->voters.count == 0);
    assert(!state->slot.block || (state->slot.prev == state->head &&
                                  hash128_equal(&state->slot.prev_hash, &state->hash)));
    assert(!state->chosen.block ||
           (state->chosen.last == state->head && hash128_equal(&state->chosen.hash, &state->hash)));
    // A round ends exactly when a majority that includes this node has voted.
    bool is_won = self && (state->granted >> (self - state->voters.items) & 1) &&
                  (uint32_t)__builtin_popcount(state->granted) >= voters_majority(&state->voters);
    assert(state->is_round_open != is_won);
}

// The election is durable here, and the log lacks at most the last chosen slot.
static void check_elected(const struct replica *replica)
{
    const struct leading_state *state = &replica->series.leading;
    const struct vote_record *saved = &replica->series.voting.saved;
    assert(saved->series == state->series && ballot_compare(saved->promised, state->ballot) >= 0);
    assert(series_head(replica) >= (state->chosen.block ? state->chosen.prev : state->head));
}

static void check_serving(const struct replica *replica)
{
    const struct leading_state *state = &replica->series.leading;
    const struct term_event *term = &replica->series.term;
    assert(state->term_counter != 0 && term->leader == replica->actor);
    assert(state->confirmed_round <= state->serial);
    assert(state->confirmed_head <= series_head(replica));
    assert(state->promised <= term->lease);
    assert(!state->slot.block || state->slot.first > state->promised);
}

static void check_leader(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    const struct leading_state *state = &series->leading;
    if (state->phase == LEADING_NOT) {
        assert(!state->is_round_open && !state->slot.block && !state->chosen.block);
        return;
    }
    if (replica->is_unfinished) {
        return; // the step had no room to end the term; the next step does that first
    }
    assert(series->is_able && state->series == series->open && series->leader_link == 0);
    assert(series_is_voter(replica, &state->voters));
    assert(voters_equal(&state->voters, &series->term.voters));
    assert(series_head(replica) <= state->head);
    check_round(replica);
    if (state->phase >= LEADING_OPENING) {
        check_elected(replica);
    }
    if (state->phase == LEADING_SERVING) {
        check_serving(replica);
    }
}

void series_check(const struct replica *replica)
{
    check_voter(replica);
    check_leader(replica);
}
