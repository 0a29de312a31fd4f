// A voter of the series, against scripted candidates and leaders.

#include "tests/unit/check_main.h"
#include "tests/unit/replication/series_fixture.h"

static const struct ballot LOW = {.round = 5, .random = 1};
static const struct ballot HIGH = {.round = 6, .random = 0};

// An ACCEPT at the end of `after` (NULL: the start), with an optional slot.
static void accept_slot(uint16_t from, struct ballot ballot, const struct proposal *after,
                        const struct proposal *slot)
{
    fixture_send_voting(from, (struct peer_voting){
                                  .step = VOTING_ACCEPT,
                                  .ballot = ballot,
                                  .head = after ? after->last : 0,
                                  .hash = after ? after->hash : (struct hash128){{0}},
                                  .slot = slot ? proposal_bytes(slot) : bytes_of(NULL, 0),
                              });
}

static void prepare_at_start(uint16_t from, struct ballot ballot)
{
    fixture_send_voting(from, (struct peer_voting){.step = VOTING_PREPARE, .ballot = ballot});
}

static const struct peer_voting *vote_to(uint16_t actor)
{
    ck_assert_uint_gt(fixture.votes_count[actor], 0);
    return &fixture.voting[actor][VOTING_VOTE];
}

static struct proposal open_with_accepted_slot(void)
{
    fixture_open();
    struct proposal slot = fixture_slot(NULL, 200);
    accept_slot(2, LOW, NULL, &slot);
    ck_assert_uint_eq(fixture.votes_count[2], 0);
    fixture_finish_write(0);
    ck_assert_uint_eq(vote_to(2)->flags, VOTING_GRANTED);
    ck_assert_uint_eq(fixture.head.last, 0);
    return slot;
}

START_TEST(the_chosen_slot_and_the_next_record_are_one_write)
{
    struct proposal first = open_with_accepted_slot();
    struct proposal second = fixture_slot(&first, 300);
    accept_slot(2, LOW, &first, &second);
    ck_assert(bytes_equal(fixture.write.chunks, proposal_bytes(&first)));
    ck_assert_uint_gt(fixture.write.record.length, proposal_bytes(&second).length);
    fixture_finish_write(0);
    ck_assert_uint_eq(vote_to(2)->head, 200);
    proposal_clear(&first);
    proposal_clear(&second);
    fixture_close();
}
END_TEST

START_TEST(a_probe_keeps_the_accepted_slot_and_gets_no_copy_of_it)
{
    struct proposal slot = open_with_accepted_slot();
    accept_slot(2, LOW, NULL, NULL);
    ck_assert(!fixture.is_writing && fixture.votes_count[2] == 2);
    fixture_send_voting(
        3, (struct peer_voting){.step = VOTING_PREPARE, .ballot = HIGH, .head = COUNTER_MAX});
    fixture_finish_write(0);
    ck_assert(vote_to(3)->flags == VOTING_GRANTED && fixture.slots_bytes[3] == 0);
    prepare_at_start(3, HIGH);
    ck_assert(bytes_equal(vote_to(3)->slot, proposal_bytes(&slot)));
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(a_slot_that_may_be_on_its_way_from_the_leader_is_not_pulled)
{
    const struct note_entry entry = {.actor = SERIES, .counter = 200};
    const struct peer_message note = {PEER_NOTE, .note = {.entries = &entry, .count = 1}};
    fixture_open();
    fixture_send_status(2, INCARNATION_2, LOW);
    fixture_send(3, note);
    fixture_run(3000);
    ck_assert(fixture.replica->series.is_pushed);
    fixture_send(2, _i == 0 ? note : (struct peer_message){.kind = PEER_NOTE});
    ck_assert(!fixture.replica->series.is_pushed);
    fixture_close();
}
END_TEST

START_TEST(only_the_survivor_of_two_voters_appends_its_slot_before_the_seal)
{
    for (uint8_t voters = 2; voters <= 3; voters++) {
        struct proposal slot = open_with_accepted_slot();
        fixture.replica->series.term.voters.count = voters;
        fixture_send_status(2, INCARNATION_2 + 1, (struct ballot){0});
        fixture_send_status(3, INCARNATION_3 + 1, (struct ballot){0});
        fixture_run(100);
        if (fixture.is_writing) {
            fixture_finish_write(0);
        }
        fixture_run(3000);
        ck_assert_int_eq(fixture.ask[2].kind, ASK_FENCE);
        ck_assert_uint_eq(fixture.head.last, voters == 2 ? slot.last : 0);
        proposal_clear(&slot);
        fixture_close();
    }
}
END_TEST

START_TEST(the_survivor_of_two_voters_appends_its_slot_before_it_accepts_a_fence)
{
    const struct peer_message fence = {PEER_ASK, .ask = {.kind = ASK_FENCE, .actor = SERIES}};
    for (int is_starting = 0; is_starting < 2; is_starting++) {
        struct proposal slot = open_with_accepted_slot();
        fixture.replica->series.term.voters.count = 2;
        fixture_send_status(2, INCARNATION_2, LOW); // the leader's link has not ended yet
        fixture.replica->starting.phase = is_starting ? STARTING_JUMPING : STARTING_DONE;
        fixture_send_status(3, INCARNATION_3, (struct ballot){0});
        fixture_send(3, fence);
        ck_assert_int_eq(fixture.answer[3].result, ANSWER_LATER);
        fixture.replica->starting.phase = STARTING_DONE;
        fixture_send_status(3, INCARNATION_3, (struct ballot){0});
        fixture_send(3, fence);
        ck_assert(fixture.is_writing);
        fixture_finish_write(0);
        fixture_send(3, fence);
        ck_assert_uint_eq(strand_limit(fixture.replica, SERIES, LIMIT_FENCED), slot.last);
        proposal_clear(&slot);
        fixture_close();
    }
}
END_TEST

START_TEST(it_also_appends_its_slot_if_the_fence_arrives_while_it_stands)
{
    const struct peer_message fence = {PEER_ASK, .ask = {.kind = ASK_FENCE, .actor = SERIES}};
    struct proposal slot = open_with_accepted_slot();
    fixture.replica->series.term.voters.count = 2;
    fixture_stand();
    fixture_send(3, fence);
    fixture_send_status(2, INCARNATION_2 + 1, (struct ballot){0});
    fixture_send(3, fence);
    ck_assert(fixture.is_writing);
    fixture_finish_write(0);
    fixture_send(3, fence);
    ck_assert_uint_eq(strand_limit(fixture.replica, SERIES, LIMIT_FENCED), slot.last);
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(it_also_appends_its_slot_before_an_operator_seals_the_series)
{
    struct proposal slot = open_with_accepted_slot();
    const struct replica_event retire = {
        REPLICA_COMMAND, .command = {.token = 1, .kind = COMMAND_RETIRE, .actor = SERIES}};
    fixture.replica->series.term.voters.count = 2;
    fixture_step(retire);
    ck_assert_int_eq(fixture.answered, ERR_BUSY);
    fixture_finish_write(0);
    fixture_step(retire);
    ck_assert_uint_eq(strand_limit(fixture.replica, SERIES, LIMIT_FENCED), slot.last);
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(a_slow_voter_appends_the_slots_that_were_chosen_during_its_write)
{
    struct proposal slots[3];
    fixture_open();
    for (unsigned i = 0; i < 3; i++) {
        const struct proposal *after = i > 0 ? &slots[i - 1] : NULL;
        slots[i] = fixture_slot(after, 200 + 100 * i);
        accept_slot(2, LOW, after, &slots[i]);
        accept_slot(2, LOW, &slots[i], NULL);
    }
    fixture_finish_write(0);
    ck_assert(fixture.is_writing && fixture.write.needs_space);
    ck_assert_uint_eq(fixture.write.chunks.length, 3 * proposal_bytes(&slots[0]).length);
    fixture_finish_write(0);
    ck_assert_uint_eq(vote_to(2)->flags, VOTING_GRANTED);
    ck_assert_uint_eq(vote_to(2)->head, 400);
    for (unsigned i = 0; i < 3; i++) {
        proposal_clear(&slots[i]);
    }
    fixture_close();
}
END_TEST

START_TEST(a_skipped_slot_that_was_not_chosen_is_not_appended)
{
    fixture_open();
    struct proposal slot = fixture_slot(NULL, 200);
    fixture_run(10);
    struct proposal other = fixture_slot(NULL, 200);
    accept_slot(2, LOW, NULL, NULL);
    accept_slot(2, LOW, NULL, &slot);
    accept_slot(3, HIGH, &other, NULL);
    fixture_finish_write(0);
    ck_assert(!fixture.is_writing);
    ck_assert_uint_eq(fixture.votes_count[3], 0);
    proposal_clear(&slot);
    proposal_clear(&other);
    fixture_close();
}
END_TEST

START_TEST(a_promise_returns_the_accepted_slot_after_a_restart)
{
    struct proposal slot = open_with_accepted_slot();
    accept_slot(2, LOW, NULL, NULL); // erases nothing
    fixture_restart(false);
    prepare_at_start(3, HIGH);
    fixture_finish_write(0);
    ck_assert(bytes_equal(vote_to(3)->slot, proposal_bytes(&slot)));
    ck_assert(ballot_equal(vote_to(3)->other, LOW));
    ck_assert_uint_eq(vote_to(3)->incarnation, fixture.incarnation);

    accept_slot(2, LOW, &slot, NULL);
    ck_assert(!fixture.is_writing);
    ck_assert(vote_to(2)->flags == 0 && ballot_equal(vote_to(2)->other, HIGH));
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(an_accept_is_also_a_promise)
{
    fixture_open();
    accept_slot(3, HIGH, NULL, NULL);
    fixture_finish_write(0);
    accept_slot(2, LOW, NULL, NULL);
    ck_assert(!fixture.is_writing && vote_to(2)->flags == 0);
    fixture_close();
}
END_TEST

START_TEST(a_failed_write_keeps_the_earlier_slot)
{
    struct proposal first = open_with_accepted_slot();
    struct proposal second = fixture_slot(&first, 300);
    accept_slot(2, LOW, &first, &second);
    fixture_finish_write(ERR_FULL);
    ck_assert_uint_eq(vote_to(2)->flags, 0);
    prepare_at_start(3, HIGH);
    fixture_finish_write(0);
    ck_assert(bytes_equal(vote_to(3)->slot, proposal_bytes(&first)));
    proposal_clear(&first);
    proposal_clear(&second);
    fixture_close();
}
END_TEST

START_TEST(another_slot_with_the_same_counters_is_not_appended)
{
    struct proposal slot = open_with_accepted_slot();
    fixture_run(10);
    struct proposal other = fixture_slot(NULL, 200);
    accept_slot(3, HIGH, &other, NULL);
    ck_assert(!fixture.is_writing);
    ck_assert_uint_eq(fixture.votes_count[3], 0); // it waits until it has pulled that slot
    proposal_clear(&slot);
    proposal_clear(&other);
    fixture_close();
}
END_TEST

START_TEST(a_slot_that_arrives_by_a_pull_leaves_the_record)
{
    struct proposal slot = open_with_accepted_slot();
    size_t length = fixture.record.length;
    fixture.head = (struct strand_head){.actor = SERIES, .last = slot.last, .hash = slot.hash};
    fixture_step((struct replica_event){
        .kind = REPLICA_COMMITTED,
        .committed = {.heads = &fixture.head, .count = 1, .clock = slot.last}});
    fixture_finish_write(0);
    ck_assert_uint_eq(fixture.record.length, length - proposal_bytes(&slot).length);
    ck_assert(!fixture.is_writing);
    ck_assert_uint_eq(fixture.votes_count[2], 1);
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(a_slot_that_is_pulled_during_its_write_leaves_the_record)
{
    fixture_open();
    struct proposal slot = fixture_slot(NULL, 200);
    accept_slot(2, LOW, NULL, &slot);
    accept_slot(2, LOW, &slot, NULL);
    fixture.head = (struct strand_head){.actor = SERIES, .last = slot.last, .hash = slot.hash};
    fixture_step((struct replica_event){
        .kind = REPLICA_COMMITTED,
        .committed = {.heads = &fixture.head, .count = 1, .clock = slot.last}});
    ck_assert(replica_vote_copies_log(fixture.replica));
    fixture_finish_write(0);
    size_t length = fixture.record.length;
    ck_assert(fixture.is_writing);
    ck_assert(replica_vote_copies_log(fixture.replica));
    fixture_finish_write(0);
    ck_assert_uint_eq(fixture.record.length, length - proposal_bytes(&slot).length);
    ck_assert(!replica_vote_copies_log(fixture.replica));
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(an_erasure_sees_the_events_that_only_the_record_has)
{
    struct proposal slot = open_with_accepted_slot();
    struct position removed = {0};
    ck_assert_int_eq(position_add(&removed, SERIES, 1, slot.first - 1), 0);
    ck_assert(!replica_vote_has_events(fixture.replica, &removed));
    ck_assert_int_eq(position_add(&removed, SERIES, 1, slot.first), 0);
    ck_assert(replica_vote_has_events(fixture.replica, &removed));
    accept_slot(2, LOW, &slot, NULL);
    fixture_finish_write(0);
    ck_assert(!replica_vote_has_events(fixture.replica, &removed));
    position_deinit(&removed);
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(a_longer_log_refuses_a_candidate)
{
    struct proposal slot = open_with_accepted_slot();
    accept_slot(2, LOW, &slot, NULL);
    fixture_finish_write(0);
    prepare_at_start(3, HIGH);
    ck_assert(!fixture.is_writing && vote_to(3)->flags == 0);
    ck_assert_uint_eq(vote_to(3)->head, 200);
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(candidates_are_ignored_until_the_leader_is_silent)
{
    fixture_open();
    fixture_send_status(2, INCARNATION_2, LOW);
    fixture_run(3000);
    prepare_at_start(3, HIGH);
    ck_assert(!fixture.is_writing);
    ck_assert_int_eq(fixture_status().leader, 2);
    fixture.is_silent[2] = true;
    fixture_run(LEADER_SILENT_MS);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    prepare_at_start(3, HIGH);
    ck_assert(fixture.is_writing);
    fixture_close();
}
END_TEST

START_TEST(a_node_that_may_have_forgotten_becomes_another_voter)
{
    struct proposal slot = open_with_accepted_slot();
    accept_slot(2, LOW, &slot, NULL);
    fixture_finish_write(0);
    bool is_restored = _i == 0;
    if (!is_restored) {
        fixture.head = (struct strand_head){0}; // the log has lost the slot
    }
    fixture_restart(is_restored);
    uint64_t told = fixture.voting[2][VOTING_STATUS].incarnation;
    ck_assert(told != 0 && told != fixture.incarnation);
    fixture_restart(false);
    ck_assert_uint_eq(fixture.voting[2][VOTING_STATUS].incarnation, told);
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

// The fixture starts with the clock at 100.
START_TEST(a_node_whose_promise_lies_above_its_clock_becomes_another_voter)
{
    fixture_open();
    fixture.start_wait = duration_ms(5000);
    fixture_restart(false);
    fixture_run(200);
    for (uint16_t from = 2; from <= 3; from++) {
        ck_assert_int_eq(fixture.ask[from].kind, ASK_HEAD);
        const struct peer_answer answer = {
            .token = fixture.ask[from].token, .actor = 1, .promised = from == 2 ? 100 : 101};
        fixture_send(from, (struct peer_message){PEER_ANSWER, .answer = answer});
        uint64_t told = fixture.voting[2][VOTING_STATUS].incarnation;
        ck_assert(told != 0 && (told == fixture.incarnation) == (from == 2));
    }
    fixture_close();
}
END_TEST

START_TEST(a_node_whose_own_events_are_missing_becomes_another_voter_once)
{
    struct note_entry own = {.actor = 1, .counter = 90};
    const struct peer_message note = {PEER_NOTE, .note = {.entries = &own, .count = 1}};
    fixture_open();
    fixture.start_wait = duration_ms(5000);
    fixture_restart(false);
    ck_assert_uint_eq(fixture.voting[2][VOTING_STATUS].incarnation, fixture.incarnation);
    fixture_send(2, note);
    uint64_t told = fixture.voting[2][VOTING_STATUS].incarnation;
    ck_assert(told != 0 && told != fixture.incarnation);
    own.counter++;
    fixture_send(3, note);
    fixture_restart(false);
    ck_assert_uint_eq(fixture.voting[2][VOTING_STATUS].incarnation, told);
    fixture_close();
}
END_TEST

START_TEST(a_fenced_member_neither_votes_nor_appends)
{
    struct proposal slot = open_with_accepted_slot();
    fixture_send(3, (struct peer_message){PEER_ASK, .ask = {.kind = ASK_FENCE, .actor = SERIES}});
    accept_slot(2, LOW, &slot, NULL);
    ck_assert(!fixture.is_writing);
    ck_assert_uint_eq(fixture.votes_count[2], 1);
    proposal_clear(&slot);
    fixture_close();
}
END_TEST

START_TEST(an_impossibly_high_ballot_is_refused)
{
    const struct ballot absurd = {.round = COUNTER_MAX - 1};
    const struct peer_voting messages[] = {
        {.step = VOTING_PREPARE, .ballot = absurd},
        {.step = VOTING_ACCEPT, .ballot = absurd},
        {.step = VOTING_STATUS, .ballot = absurd, .incarnation = INCARNATION_3},
        {.step = VOTING_VOTE, .other = absurd},
    };
    fixture_open();
    fixture_send_voting(3, messages[_i]);
    ck_assert(!fixture.is_writing);
    ck_assert_uint_eq(fixture.dropped, 3);
    fixture_stand();
    ck_assert_uint_eq(fixture.voting[2][VOTING_PREPARE].ballot.round, 1);
    fixture_close();
}
END_TEST

START_TEST(a_silent_leader_gets_half_of_the_cluster_timeout)
{
    fixture_open();
    fixture.replica->config.cluster_timeout_ms = 6000;
    fixture_send_status(2, INCARNATION_2, LOW);
    fixture.is_silent[2] = true;
    fixture_run(2900);
    ck_assert_int_eq(fixture_status().leader, 2);
    fixture_run(200);
    ck_assert_int_eq(fixture_status().phase, SERIES_LEADERLESS);
    fixture_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("voting");
    suite_add(suite, the_chosen_slot_and_the_next_record_are_one_write);
    suite_add(suite, a_probe_keeps_the_accepted_slot_and_gets_no_copy_of_it);
    suite_add_loop(suite, a_slot_that_may_be_on_its_way_from_the_leader_is_not_pulled, 0, 2);
    suite_add(suite, only_the_survivor_of_two_voters_appends_its_slot_before_the_seal);
    suite_add(suite, the_survivor_of_two_voters_appends_its_slot_before_it_accepts_a_fence);
    suite_add(suite, it_also_appends_its_slot_if_the_fence_arrives_while_it_stands);
    suite_add(suite, it_also_appends_its_slot_before_an_operator_seals_the_series);
    suite_add(suite, a_slow_voter_appends_the_slots_that_were_chosen_during_its_write);
    suite_add(suite, a_skipped_slot_that_was_not_chosen_is_not_appended);
    suite_add(suite, a_promise_returns_the_accepted_slot_after_a_restart);
    suite_add(suite, an_accept_is_also_a_promise);
    suite_add(suite, a_failed_write_keeps_the_earlier_slot);
    suite_add(suite, another_slot_with_the_same_counters_is_not_appended);
    suite_add(suite, a_slot_that_arrives_by_a_pull_leaves_the_record);
    suite_add(suite, a_slot_that_is_pulled_during_its_write_leaves_the_record);
    suite_add(suite, an_erasure_sees_the_events_that_only_the_record_has);
    suite_add(suite, a_longer_log_refuses_a_candidate);
    suite_add(suite, candidates_are_ignored_until_the_leader_is_silent);
    suite_add_loop(suite, a_node_that_may_have_forgotten_becomes_another_voter, 0, 2);
    suite_add(suite, a_node_whose_promise_lies_above_its_clock_becomes_another_voter);
    suite_add(suite, a_node_whose_own_events_are_missing_becomes_another_voter_once);
    suite_add(suite, a_fenced_member_neither_votes_nor_appends);
    suite_add_loop(suite, an_impossibly_high_ballot_is_refused, 0, 4);
    suite_add(suite, a_silent_leader_gets_half_of_the_cluster_timeout);
    return check_main(suite);
}
