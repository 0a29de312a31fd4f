// This node as a candidate and leader: the proposer of Paxos, with one open slot.
//
// A candidate asks the other voters first and promises to itself last, so a node that cannot win
// raises no promise and disturbs nobody. The winner proposes the accepted slot with the highest
// ballot again, then its own TERM, and then serves. Each round names the end of the slot that the
// previous round chose, and the voters append that slot before they vote. The leader's own vote is
// part of every majority, so its log is never more than one slot behind.
//
// A TERM may change the voters. So after a TERM, and after a slot of an earlier leader, the leader
// proposes nothing until its log has that slot and the events in it were reported.

#include <assert.h>

#include "proto/base/code_probe.h"
#include "replication/replica_state.h"

enum {
    SERVING_MS_MAX = 5000, // between two renewals of the lease; stable order waits meanwhile
    STAND_MS_MIN = 30,     // after a voter notices that there is no leader
    STAND_MS_SPREAD = 300,
    YIELD_MS = 500,       // more, after it has let another candidate go first or has failed itself
    DOUBLINGS_MAX = 3,    // of YIELD_MS, one for each further candidacy that has failed
    WRITE_MS_MAX = 10000, // a longer write makes the waits no longer
    STALL_MS = 1500,      // of the leader's own write, before another voter takes over
    STALL_AMONG_SLOW_MS = 10000,  // the same if the other voters are slow too
    DEFER_MS = 3000,              // without a leader, before a voter with a backlog stands too
    DEFER_MS_MAX = 15000,         // the same if the others are linked, and may not have heard yet
    NEEDED_MS = 30000,            // for which it then ignores its backlog
    SLOW_BYTES_PER_MS = 4 * 1024, // these wait longer for a large slot
};

static int64_t transfer_ms(size_t bytes)
{
    return (int64_t)(bytes / SLOW_BYTES_PER_MS);
}

static void stand_after(struct replica *replica, int64_t ms)
{
    int64_t spread = (int64_t)random_below(&replica->random, STAND_MS_SPREAD);
    bool is_sole = replica->series.term.voters.count == 1;
    replica->series.leading.stand_at =
        instant_add(replica->now, duration_ms(is_sole ? ms : ms + STAND_MS_MIN + spread));
}

static int64_t two_writes_ms(int64_t write_ms)
{
    return 2 * (write_ms < WRITE_MS_MAX ? write_ms : WRITE_MS_MAX);
}

// A rival needs two writes to win: a voter's promise, then its own. This node's disk is the best
// guess for their duration, and the doubling covers a rival that is slower.
static int64_t backoff_ms(const struct replica *replica)
{
    uint32_t candidacies = replica->series.leading.candidacies;
    uint32_t doublings = candidacies > 0 ? candidacies - 1 : 0;
    int64_t doubled_ms = YIELD_MS << (doublings < DOUBLINGS_MAX ? doublings : DOUBLINGS_MAX);
    return doubled_ms - YIELD_MS + two_writes_ms(voting_write_ms(replica));
}

void leading_end(struct replica *replica, const char *why)
{
    struct leading_state *state = &replica->series.leading;
    if (state->phase == LEADING_SERVING && has_room(replica)) {
        push_report(replica, SEVERITY_INFO, "this node no longer leads numbered events: %s", why);
    }
    state->phase = LEADING_NOT;
    state->is_round_open = false;
    state->stand_at = INSTANT_NEVER;
    proposal_clear(&state->slot);
    proposal_clear(&state->chosen);
}

void leading_yield(struct replica *replica)
{
    leading_end(replica, "it could not finish a round");
    stand_after(replica, replica_timeout_ms(replica, YIELD_MS) + backoff_ms(replica));
}

static void stand_again(struct replica *replica, const char *why)
{
    leading_end(replica, why);
    replica->series.leading.stand_at = replica->now;
}

void leading_note_ballot(struct replica *replica, struct ballot ballot)
{
    struct leading_state *state = &replica->series.leading;
    if (ballot.round > state->round_seen && ballot.round <= BALLOT_ROUND_MAX) {
        state->round_seen = ballot.round;
    }
}

// --- Rounds ------------------------------------------------------------------------------------

static uint32_t bit_of(const struct leading_state *state, uint16_t actor)
{
    const struct voter *voter = voters_find(&state->voters, actor);
    return voter ? 1U << (voter - state->voters.items) : 0;
}

static void ask_self(struct replica *replica)
{
    struct leading_state *state = &replica->series.leading;
    struct vote_request request = {.is_open = true, .message = leading_request(state)};
    if (state->phase != LEADING_PREPARING) {
        proposal_copy(&request.slot, &state->slot);
        proposal_copy(&request.chosen, &state->chosen);
    }
    state->has_asked_self = true;
    voting_take(replica, &request);
}

static void choose_slot(struct leading_state *state)
{
    state->head = state->slot.last;
    state->hash = state->slot.hash;
    proposal_move(&state->chosen, &state->slot);
}

// The slot, if there is one, is in state->slot.
static void begin_round(struct replica *replica)
{
    struct leading_state *state = &replica->series.leading;
    assert(!state->is_round_open);
    assert(!state->slot.block || state->slot.prev == state->head);
    if (state->voters.count == 1 && state->slot.block && state->phase != LEADING_PREPARING) {
        assert(!state->chosen.block);
        choose_slot(state); // nobody else can propose, so the record can be skipped
    }
    state->serial++;
    state->is_round_open = true;
    state->round_began = replica->now;
    state->granted = 0;
    state->has_asked_self = false;
    memset(state->deliveries, 0, sizeof state->deliveries);
    leading_ask_others(replica);
    if (state->phase != LEADING_PREPARING) {
        ask_self(replica);
    }
}

static void finish_round(struct replica *replica)
{
    struct leading_state *state = &replica->series.leading;
    state->is_round_open = false;
    if (state->phase == LEADING_PREPARING) {
        state->phase = LEADING_OPENING;
        return;
    }
    state->confirmed_round = state->serial;
    state->confirmed_head = state->head;
    proposal_clear(&state->chosen);
    if (state->slot.block) {
        choose_slot(state);
    }
}

// False: the vote must not count, because its slot cannot be kept.
static bool note_accepted(struct leading_state *state, const struct peer_voting *vote)
{
    int order = ballot_compare(vote->other, state->found);
    bool is_better = IS_PLANTED(PLANTED_LOWEST_BALLOT_TAKEN) ? order < 0 : order > 0;
    if (vote->slot.length == 0 || (state->slot.block && !is_better) ||
        IS_PLANTED(PLANTED_ACCEPTED_IGNORED)) {
        return true;
    }
    struct proposal slot = {0};
    if (proposal_of_bytes(&slot, vote->slot) || slot.prev != state->head ||
        !hash128_equal(&slot.prev_hash, &state->hash)) {
        proposal_clear(&slot);
        return false;
    }
    proposal_move(&state->slot, &slot);
    state->found = vote->other;
    return true;
}

static void take_refusal(struct replica *replica, uint16_t actor, const struct peer_voting *vote)
{
    struct leading_state *state = &replica->series.leading;
    bool is_outbid = ballot_compare(vote->other, state->ballot) > 0;
    leading_note_ballot(replica, vote->other);
    if (is_outbid && state->phase == LEADING_PREPARING) {
        leading_end(replica, "");
        stand_after(replica, backoff_ms(replica));
    } else if (is_outbid) {
        stand_again(replica, "a voter has promised a higher ballot");
    } else if (actor == replica->actor ||
               (vote->head > state->head && state->phase != LEADING_PREPARING)) {
        leading_yield(replica);
    }
}

void leading_vote(struct replica *replica, uint16_t actor, const struct peer_voting *vote)
{
    struct leading_state *state = &replica->series.leading;
    const struct voter *voter = voters_find(&state->voters, actor);
    if (!state->is_round_open || !ballot_equal(vote->ballot, state->ballot) || !voter ||
        voter->incarnation != vote->incarnation) {
        return;
    }
    uint32_t index = (uint32_t)(voter - state->voters.items);
    bool is_probe = vote->serial >= PROBE_SERIAL_MIN;
    bool is_current = vote->serial == state->serial ||
                      (IS_PLANTED(PLANTED_OLD_SERIAL_COUNTS) && actor != replica->actor);
    if (is_probe ? vote->serial != state->deliveries[index].probe_serial : !is_current) {
        return;
    }
    if (!(vote->flags & VOTING_GRANTED)) {
        take_refusal(replica, actor, vote);
        return;
    }
    if (is_probe) {
        leading_probe_granted(replica, index);
        return;
    }
    if (state->phase == LEADING_PREPARING && !note_accepted(state, vote)) {
        return;
    }
    state->granted |= bit_of(state, actor);
    if ((state->granted & bit_of(state, replica->actor)) &&
        (uint32_t)__builtin_popcount(state->granted) >= voters_majority(&state->voters)) {
        finish_round(replica);
    }
}

// --- Standing ----------------------------------------------------------------------------------

// Every round waits for the leader's own disk, but only for a majority of the others.
static bool is_quicker_elsewhere(const struct replica *replica, const struct voters *voters)
{
    const uint32_t bad_disk = VOTING_DISK_SLOW | VOTING_DISK_FULL;
    return replica->series.log.is_slow &&
           series_voters_available(replica, voters, bad_disk) >= voters_majority(voters) &&
           series_voters_available(replica, voters, bad_disk | VOTING_LACKS_ROWS) > 0;
}

// A node that cannot serve lets another voter lead, if that voter can. Without rows the node still
// votes for new events; with a full disk it does not, so the others need a majority without it.
static bool should_make_way(const struct replica *replica, const struct voters *voters)
{
    const struct replica_log_state *log = &replica->series.log;
    bool is_better_elsewhere =
        log->lacks_rows ||
        (log->is_full &&
         series_voters_available(replica, voters, VOTING_DISK_FULL) >= voters_majority(voters));
    return is_better_elsewhere &&
           series_voters_available(replica, voters, VOTING_DISK_FULL | VOTING_LACKS_ROWS) > 0;
}

static uint32_t count_indirect_voters(const struct replica *replica, const struct voters *voters)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        count += indirect_members_has(&replica->fitness.indirect, voters->items[i].actor);
    }
    return count;
}

// On the lines of a node with a backlog, every vote waits behind chunks. A successor may reach
// voters that this node does not.
bool leading_has_successor(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    const struct voters *voters = &series->term.voters;
    const uint32_t unwell = VOTING_BACKLOG | VOTING_DISK_FULL | VOTING_DISK_SLOW;
    return log_has_backlog(&series->log) &&
           instant_reached(series->leading.needed_until, replica->now) &&
           series_voters_available(replica, voters, unwell) +
                   count_indirect_voters(replica, voters) >=
               voters_majority(voters) &&
           series_voters_available(replica, voters, unwell | VOTING_LACKS_ROWS) > 0;
}

static bool may_stand(const struct replica *replica)
{
    const struct series_state *series = &replica->series;
    const struct voters *voters = &series->term.voters;
    // A strand begins with a TERM: if none was reported, it is damaged.
    bool knows_terms = series->has_all_news && !series->log.is_series_damaged &&
                       (series_head(replica) == 0 || series->term.id.counter != 0);
    return knows_terms && !series->log.is_stopping && !series->voting.writing.is_open &&
           !series_has_leftovers(replica) &&
           series_voters_available(replica, voters, 0) >= voters_majority(voters) &&
           !should_make_way(replica, voters) && !is_quicker_elsewhere(replica, voters) &&
           !leading_has_successor(replica);
}

static void begin_candidacy(struct replica *replica)
{
    struct series_state *series = &replica->series;
    struct leading_state *state = &series->leading;
    leading_note_ballot(replica, series->voting.saved.promised);
    state->phase = LEADING_PREPARING;
    state->candidacies++;
    state->series = series->open;
    state->voters = series->term.voters;
    state->ballot.round = ++state->round_seen;
    state->ballot.random = random_u64(&replica->random);
    state->head = series_head(replica);
    state->hash = head_hash(replica, series->open);
    state->found = (struct ballot){0};
    state->term_counter = 0;
    state->term_began = (struct instant){0};
    begin_round(replica);
}

// Whether a voter without a backlog reaches a majority, apart from this node.
static bool can_others_elect(const struct replica *replica)
{
    const struct voters *voters = &replica->series.term.voters;
    for (const struct voter *voter = voters->items; voter < voters->items + voters->count;
         voter++) {
        const struct link *link = series_link(replica, voter->actor);
        uint32_t count = 1;
        for (uint32_t i = 0; link && !(link->voter.flags & VOTING_BACKLOG) && i < voters->count;
             i++) {
            uint16_t actor = voters->items[i].actor;
            count += actor != replica->actor && actor != voter->actor &&
                     version_vector_get(&link->reaches, actor) > 0;
        }
        if (count >= voters_majority(voters)) {
            return true;
        }
    }
    return false;
}

// The voters to which this node defers may lack links to each other. Otherwise its resignation may
// still be waiting behind its backlog.
static void limit_deferring(struct replica *replica)
{
    struct leading_state *state = &replica->series.leading;
    state->defers_since = leading_has_successor(replica)
                              ? instant_earlier(state->defers_since, replica->now)
                              : INSTANT_NEVER;
    struct duration patience =
        replica_timeout(replica, can_others_elect(replica) ? DEFER_MS_MAX : DEFER_MS);
    if (instant_reached(instant_add(state->defers_since, patience), replica->now)) {
        state->defers_since = INSTANT_NEVER;
        state->needed_until = instant_add(replica->now, replica_timeout(replica, NEEDED_MS));
    }
}

static void consider_standing(struct replica *replica)
{
    struct series_state *series = &replica->series;
    struct leading_state *state = &series->leading;
    if (series->leader_link != 0 || !series->is_able ||
        !series_is_voter(replica, &series->term.voters)) {
        state->stand_at = INSTANT_NEVER;
        state->defers_since = INSTANT_NEVER;
        return;
    }
    if (state->stand_at.ns == INSTANT_NEVER.ns) {
        stand_after(replica, 0);
    }
    if (!instant_reached(state->stand_at, replica->now)) {
        return;
    }
    limit_deferring(replica);
    if (may_stand(replica)) {
        begin_candidacy(replica);
    } else {
        stand_after(replica, SERIES_POLL_MS);
    }
}

// --- Leading -----------------------------------------------------------------------------------

static struct instant stalled_at(const struct replica *replica)
{
    const struct voting_state *voting = &replica->series.voting;
    const struct voters *voters = &replica->series.leading.voters;
    if (!voting->writing.is_open ||
        series_voters_available(replica, voters, 0) <= voters_majority(voters)) {
        return INSTANT_NEVER; // the others would have no majority without this node
    }
    size_t bytes = voting->value.length + proposal_bytes(&voting->appended).length;
    uint32_t quick_others = series_voters_available(replica, voters, VOTING_DISK_SLOW) -
                            !(series_own_flags(replica) & VOTING_DISK_SLOW);
    int64_t ms =
        quick_others >= voters_majority(voters)
            ? replica_timeout_ms(replica, STALL_MS)
            : replica_timeout_ms(replica, STALL_AMONG_SLOW_MS) + two_writes_ms(voting->written_ms);
    return instant_add(voting->write_began, duration_ms(ms + transfer_ms(bytes)));
}

// A TERM is reported before the head of its chunk, so it can be the first sign of another leader.
static bool has_foreign_slot(const struct replica *replica)
{
    uint64_t own_head = replica->series.leading.head;
    return series_head(replica) > own_head || replica->series.term.id.counter > own_head;
}

static void check_term(struct replica *replica)
{
    struct series_state *series = &replica->series;
    struct leading_state *state = &series->leading;
    if (!series->is_able || state->series != series->open) {
        leading_end(replica, "it can no longer vote");
    } else if (has_foreign_slot(replica) && !IS_PLANTED(PLANTED_TERM_SURVIVES_SLOT)) {
        leading_end(replica, "another leader has stored events");
    } else if (!voters_equal(&state->voters, &series->term.voters)) {
        if (IS_PLANTED(PLANTED_VOTERS_WITHOUT_PREPARE)) {
            state->voters = series->term.voters;
            state->granted = state->granted != 0 ? bit_of(state, replica->actor) : 0;
            return;
        }
        stand_again(replica, "the voters have changed");
    } else if (series_voters_available(replica, &state->voters, 0) <
               voters_majority(&state->voters)) {
        leading_end(replica, "it cannot reach a majority of the voters");
    } else if (series->log.is_stopping) {
        leading_end(replica, "it is stopping");
    } else if (should_make_way(replica, &state->voters)) {
        leading_end(replica, "its disk is full, or its index or log is damaged");
    } else if (instant_reached(stalled_at(replica), replica->now) ||
               is_quicker_elsewhere(replica, &state->voters)) {
        CODE_PROBE(!instant_reached(stalled_at(replica), replica->now),
                   "a leader resigns whose syncs are slow but do not stall");
        leading_end(replica, "its disk is too slow");
    }
}

uint64_t leading_counter(const struct replica *replica)
{
    const struct leading_state *state = &replica->series.leading;
    uint64_t counter = replica->clock > state->head ? replica->clock : state->head;
    return counter > state->promised ? counter : state->promised;
}

static bool is_term_pending(const struct replica *replica)
{
    return replica->series.term.id.counter < replica->series.leading.term_counter;
}

static void propose_term(struct replica *replica, struct term_event *term)
{
    struct series_state *series = &replica->series;
    struct leading_state *state = &series->leading;
    uint64_t counter = leading_counter(replica);
    // An earlier leader may have promised up to its lease, and may still do so.
    if (state->term_counter == 0 && series->term.lease > counter &&
        !IS_PLANTED(PLANTED_IDS_BELOW_LEASE)) {
        counter = series->term.lease;
    }
    if (counter >= COUNTER_MAX - COUNTER_LEASE_STEP) {
        leading_yield(replica);
        return;
    }
    term->id = (struct event_id){.counter = counter + 1, .actor = state->series};
    term->lease = counter + COUNTER_LEASE_STEP;
    if (proposal_of_term(&state->slot, term, state->head, state->hash, series->wall_ms)) {
        leading_yield(replica);
        return;
    }
    state->term_counter = term->id.counter;
    state->term_began = replica->now;
    begin_round(replica);
}

static void begin_own_round(struct replica *replica)
{
    struct series_state *series = &replica->series;
    struct leading_state *state = &series->leading;
    bool is_opening = state->phase == LEADING_OPENING;
    if (state->slot.block || (state->chosen.block && (is_opening || state->chosen.is_term))) {
        begin_round(replica);
        return;
    }
    if (is_term_pending(replica) || (is_opening && !series->has_all_news)) {
        return;
    }
    // If a TERM takes longer than a tick, renewals would otherwise leave no round for requests.
    if (state->term_began.ns != 0) {
        const struct duration took = {replica->now.ns - state->term_began.ns};
        state->serves_until =
            instant_earlier(instant_add(replica->now, took),
                            instant_add(replica->now, duration_ms(SERVING_MS_MAX)));
        state->term_began = (struct instant){0};
    }
    if (is_opening && state->term_counter != 0) {
        state->phase = LEADING_SERVING;
        promises_clock_raised(replica);
        push_report(replica, SEVERITY_INFO, "this node leads numbered events, with %u voter%s",
                    state->voters.count, state->voters.count == 1 ? "" : "s");
    }
    struct term_event term;
    if (leading_needs_term(replica, &term)) {
        propose_term(replica, &term);
    }
}

void leading_step(struct replica *replica)
{
    struct leading_state *state = &replica->series.leading;
    if (state->phase != LEADING_NOT) {
        check_term(replica);
    }
    if (state->phase == LEADING_NOT) {
        consider_standing(replica);
    }
    if (state->phase >= LEADING_OPENING && !state->is_round_open) {
        begin_own_round(replica);
    }
    if (!state->is_round_open) {
        return;
    }
    if (!state->has_asked_self &&
        (uint32_t)__builtin_popcount(state->granted) + 1 >= voters_majority(&state->voters)) {
        ask_self(replica);
    }
    if (instant_reached(state->resend_at, replica->now)) {
        leading_ask_others(replica);
    }
}

struct instant leading_deadline(const struct replica *replica)
{
    const struct leading_state *state = &replica->series.leading;
    if (state->phase == LEADING_NOT) {
        return state->stand_at;
    }
    if (state->is_round_open) {
        return instant_earlier(state->resend_at, stalled_at(replica));
    }
    if (!leading_may_propose(replica)) {
        return instant_add(replica->now, duration_ms(SERIES_POLL_MS));
    }
    return instant_reached(state->serves_until, replica->now) ? INSTANT_NEVER : state->serves_until;
}

// --- Serving -----------------------------------------------------------------------------------

bool leading_may_propose(const struct replica *replica)
{
    const struct leading_state *state = &replica->series.leading;
    return state->phase == LEADING_SERVING && !state->is_round_open && !is_term_pending(replica);
}

void leading_propose(struct replica *replica, struct block *slot)
{
    struct leading_state *state = &replica->series.leading;
    assert(leading_may_propose(replica));
    if (slot) {
        int err = proposal_of_block(&state->slot, slot);
        assert(err == 0 && state->slot.first > leading_counter(replica) && !state->slot.is_term);
    }
    begin_round(replica);
}

bool leading_promise(struct replica *replica, uint64_t clock, struct promise *promise_out)
{
    struct series_state *series = &replica->series;
    struct leading_state *state = &series->leading;
    if (state->phase != LEADING_SERVING || !series->is_able) {
        return false;
    }
    uint64_t head = series_head(replica);
    uint64_t counter = clock;
    if (counter > series->term.lease && !IS_PLANTED(PLANTED_PROMISE_PASSES_LEASE)) {
        counter = series->term.lease;
    }
    const struct proposal *next = state->chosen.last > head ? &state->chosen : &state->slot;
    if (next->block && counter >= next->first && !IS_PLANTED(PLANTED_PROMISE_PASSES_SLOT)) {
        counter = next->first - 1;
    }
    if (counter < head) {
        return false;
    }
    state->promised = counter > state->promised ? counter : state->promised;
    *promise_out = (struct promise){.actor = state->series, .counter = counter, .head = head};
    return true;
}
