// The way of numbered produces and barriers to the leader and back.

#include "proto/model/numbered/step.h"
#include "server/numbered/jobs.h"
#include "server/numbered/router.h"
#include "server/turn.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/router_fixture.h"

enum { JUST_IN_TIME_MS = ROUTER_TIMEOUT_MS - 100, A_LITTLE_MORE_MS = 300 };

static uint64_t store_plain_event(void)
{
    uint64_t id = routed_produce_plain(2);
    assert_answer(id, REPLY_PRODUCED);
    return routed.answers[id].own_head;
}

// --- This node asks ----------------------------------------------------------------------------

START_TEST(requests_of_all_loops_reach_the_local_leader_in_order)
{
    uint64_t head = store_plain_event();
    routed_lead(7);
    uint64_t ids[] = {routed_produce(0), routed_produce(1), routed_barrier(1)};
    ck_assert_uint_eq(routed.submitted_count, 3);
    ck_assert_uint_eq(routed.submitted[1]->ballot.round, 7);
    ck_assert_uint_eq(routed.submitted[1]->clock, head);
    ck_assert(bytes_equal(routed.submitted[1]->name, bytes_of_text("/a")));
    ck_assert(!routed.submitted[1]->is_barrier && routed.submitted[2]->is_barrier);
    for (unsigned i = 0; i < 3; i++) {
        assert_unanswered(ids[i]);
        routed_finish(i, 0, head);
        assert_answer(ids[i], i < 2 ? REPLY_NUMBERED : REPLY_BARRIER);
    }
    ck_assert_uint_eq(routed.answers[ids[1]].number, 2);
}
END_TEST

START_TEST(answer_waits_until_this_node_holds_the_head)
{
    uint64_t head = store_plain_event() + 1;
    routed_follow(1);
    uint64_t id = routed_produce(1);
    routed_judge(0, 0, head);
    assert_unanswered(id);
    store_plain_event();
    assert_answer(id, REPLY_NUMBERED);
    ck_assert_uint_eq(routed.answers[id].own_head, head);
}
END_TEST

// Notes that holes have arrived up to `head` from a member that has removals up to `removal`.
static void note_holes(uint64_t head, uint64_t removal)
{
    struct gone_state *state = &hand.fixture.nodes[0].store->gone->state;
    ck_assert_int_eq(version_vector_set(&state->unexplained, 1, head), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, 1, removal), 0);
}

START_TEST(barrier_waits_for_a_trim_that_may_have_replaced_an_earlier_one)
{
    uint64_t head = store_plain_event() + 1;
    routed_follow(1);
    uint64_t barrier = routed_barrier(0);
    uint64_t produce = routed_produce(1);
    routed_judge(0, 0, head);
    routed_judge(1, 0, head);
    note_holes(head, head + 1);
    store_plain_event();
    assert_answer(produce, REPLY_NUMBERED);
    assert_unanswered(barrier);
    if (_i == 0) {
        store_plain_event();
        assert_answer(barrier, REPLY_BARRIER);
    } else {
        routed_pass_ms(ROUTER_TIMEOUT_MS + A_LITTLE_MORE_MS);
        assert_error(barrier, WIRE_NO_LEADER);
    }
}
END_TEST

START_TEST(barriers_fail_if_this_node_does_not_gain_on_the_trims)
{
    uint64_t head = store_plain_event();
    routed_follow(1);
    uint64_t ids[] = {routed_barrier(0), routed_barrier(1)};
    note_holes(head, head + 4);
    routed_judge(0, 0, head);
    routed_judge(1, 0, head);
    routed_pass_ms(1000);
    for (uint64_t i = 1; i <= 5; i++) {
        assert_unanswered(ids[0]);
        assert_unanswered(ids[1]);
        note_holes(head + i, head + (i <= 4 ? 5 : 6));
        store_plain_event();
    }
    assert_error(ids[0], WIRE_NO_LEADER);
    assert_error(ids[1], WIRE_NO_LEADER);
}
END_TEST

// Under constant trims, each pull may name a removal that was stored while the pull was read.
START_TEST(barrier_does_not_fail_at_a_node_that_is_only_one_trim_behind)
{
    uint64_t head = store_plain_event();
    routed_follow(1);
    uint64_t barrier = routed_barrier(0);
    note_holes(head, head + 1);
    routed_judge(0, 0, head);
    for (uint64_t i = 1; i <= 3; i++) {
        note_holes(head + i, head + i + 1);
        store_plain_event();
        assert_unanswered(barrier);
    }
    store_plain_event();
    assert_answer(barrier, REPLY_BARRIER);
}
END_TEST

// Submits a request with one step that has no events, and lets the hand judge it.
static uint64_t judge_step(enum step_kind kind, uint64_t head)
{
    struct buffer steps = {0};
    struct step step = {.kind = kind, .name = bytes_of_text("/a"), .number = 1};
    step.expect = kind == PART_CHECK ? EXPECT_VERSION : EXPECT_NO_NUMBER;
    ck_assert_int_eq(step_append(&steps, &step), 0);
    struct request request = {.kind = REQUEST_NUMBERED};
    request.numbered.conditions.expect = EXPECT_ANY;
    request.numbered.steps = buffer_bytes(&steps);
    uint64_t id = routed_submit(1, request);
    buffer_deinit(&steps);
    assert_unanswered(id);
    const uint8_t result[STEP_RESULT_LENGTH] = {0};
    const struct peer_message message = {
        .kind = PEER_JUDGED,
        .judged = {.token = routed.forwarded[routed.forwarded_count - 1].token,
                   .head = {.counter = head, .actor = 1},
                   .results = bytes_of(result, sizeof result)},
    };
    ck_assert_int_eq(hand_say(&message), 0);
    routed_pass_ms(0);
    return id;
}

static const enum step_kind TRIMS[] = {STEP_TRIM_LENGTH, STEP_TRIM_BEFORE, STEP_DELETE,
                                       PART_TRIM_KEEP, PART_TRIM_BEFORE};

START_TEST(trim_that_may_be_a_hole_waits_for_the_trim_that_replaced_it)
{
    uint64_t head = store_plain_event();
    routed_follow(1);
    uint64_t without_holes = judge_step(TRIMS[_i], head);
    assert_answer(without_holes, REPLY_NUMBERED);
    note_holes(head, head + 1);
    uint64_t check = judge_step(PART_CHECK, head);
    assert_answer(check, REPLY_NUMBERED);
    uint64_t trim = judge_step(TRIMS[_i], head);
    uint64_t produce = routed_produce(1);
    routed_judge(3, 0, head);
    assert_unanswered(trim);
    assert_unanswered(produce); // it must not overtake the trim
    store_plain_event();
    assert_answer(trim, REPLY_NUMBERED);
    assert_answer(produce, REPLY_NUMBERED);
}
END_TEST

START_TEST(trims_wait_together_at_a_node_that_keeps_lagging)
{
    uint64_t head = store_plain_event() + 1;
    routed_follow(1);
    uint64_t ids[] = {judge_step(STEP_DELETE, head), judge_step(STEP_DELETE, head)};
    for (uint64_t i = 0; i <= 2; i++) {
        assert_unanswered(ids[0]);
        assert_unanswered(ids[1]);
        note_holes(head + i, head + i + 2);
        store_plain_event();
    }
    assert_answer(ids[0], REPLY_NUMBERED);
    assert_answer(ids[1], REPLY_NUMBERED);
}
END_TEST

START_TEST(head_that_never_comes_is_unknown)
{
    routed_follow(1);
    uint64_t id = routed_produce(1);
    routed_judge(0, 0, 1000);
    routed_pass_ms(JUST_IN_TIME_MS);
    store_plain_event(); // the head comes closer
    routed_pass_ms(JUST_IN_TIME_MS);
    assert_unanswered(id);
    uint64_t later = routed_produce(1);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(id, WIRE_UNKNOWN_OUTCOME);
    routed_judge(1, 0, 0);
    assert_error(later, WIRE_UNKNOWN_OUTCOME);
}
END_TEST

START_TEST(request_waits_for_a_series_and_its_leader)
{
    routed.series.phase = SERIES_ABSENT;
    uint64_t id = routed_produce(1);
    ck_assert_uint_gt(routed.series_wanted, 0);
    routed_pass_ms(JUST_IN_TIME_MS);
    routed_follow(1);
    routed_judge(0, 0, 0);
    assert_answer(id, REPLY_NUMBERED);
}
END_TEST

START_TEST(wait_for_a_leader_counts_towards_the_timeout)
{
    uint64_t id = routed_produce(1);
    routed_pass_ms(JUST_IN_TIME_MS);
    routed_follow(1);
    routed_pass_ms(ROUTER_GRACE_MS - 100);
    assert_unanswered(id);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(id, WIRE_UNKNOWN_OUTCOME);
}
END_TEST

START_TEST(without_a_leader_nothing_is_stored_and_the_pipeline_ends)
{
    uint64_t first = routed_produce(1);
    uint64_t barrier = routed_barrier(0);
    routed_pass_ms(JUST_IN_TIME_MS);
    uint64_t second = routed_produce(1);
    assert_unanswered(first);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(first, WIRE_NO_LEADER);
    ck_assert_ptr_nonnull(strstr(routed.answers[first].text, "the scripted reason"));
    assert_error(second, WIRE_NO_LEADER);
    assert_error(barrier, WIRE_NO_LEADER);
    routed_lead(1);
    assert_error(routed_produce(1), WIRE_NO_LEADER);
    ck_assert_uint_eq(routed.submitted_count, 0);
    routed_produce(0); // a failed barrier stops nothing
    ck_assert_uint_eq(routed.submitted_count, 1);
}
END_TEST

START_TEST(waits_for_a_leader_and_for_the_head_share_one_deadline)
{
    uint64_t id = routed_produce(1);
    routed_pass_ms(JUST_IN_TIME_MS);
    routed_follow(1);
    routed_pass_ms(ROUTER_GRACE_MS - 100);
    routed_judge(0, 0, 1000);
    assert_unanswered(id);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(id, WIRE_UNKNOWN_OUTCOME);
}
END_TEST

START_TEST(ended_link_makes_sent_produces_unknown_and_the_rest_is_sent_again)
{
    routed_follow(1);
    uint64_t sent = routed_produce(1);
    routed_barrier(1);
    hand.is_deaf = true;
    uint64_t after_unknown = routed_produce(1);
    routed_produce(0);
    hand_link_down();
    routed_lead(2);
    assert_error(sent, WIRE_UNKNOWN_OUTCOME);
    assert_error(after_unknown, WIRE_NO_LEADER);
    ck_assert_uint_eq(routed.submitted_count, 2);
    ck_assert(routed.submitted[0]->is_barrier && !routed.submitted[1]->is_barrier);
}
END_TEST

static void assert_submitted_in_order(unsigned count)
{
    ck_assert_uint_eq(routed.submitted_count, count);
    for (unsigned i = 1; i < count; i++) {
        ck_assert_uint_gt(routed.submitted[i]->events.length,
                          routed.submitted[i - 1]->events.length);
    }
}

START_TEST(requests_that_were_turned_away_go_to_the_next_leader_in_order)
{
    routed_follow(1);
    for (size_t length = 1; length <= 3; length++) {
        routed_submit(1, routed_request(length));
    }
    routed_judge(2, WIRE_NO_LEADER, 0);
    routed_submit(1, routed_request(4));
    routed_lead(2);
    routed_judge(0, WIRE_NO_LEADER, 0);
    ck_assert_uint_eq(routed.submitted_count, 0);
    if (_i == 0) {
        routed_judge(1, WIRE_NO_LEADER, 0);
    } else {
        hand_link_down(); // the chain has stopped the second request
        routed_pass_ms(0);
    }
    assert_submitted_in_order(4);
    for (unsigned i = 0; i < 4; i++) {
        routed_finish(i, 0, 0);
        ck_assert_uint_eq(routed.answers[i + 1].number, i + 1);
    }
}
END_TEST

START_TEST(request_that_was_turned_away_does_not_follow_an_unknown_one)
{
    routed_follow(1);
    uint64_t first = routed_produce(1);
    uint64_t second = routed_produce(1);
    routed_judge(1, WIRE_NO_LEADER, 0);
    hand_link_down();
    routed_lead(2);
    assert_error(first, WIRE_UNKNOWN_OUTCOME);
    assert_error(second, WIRE_NO_LEADER);
    ck_assert_uint_eq(routed.submitted_count, 0);
}
END_TEST

START_TEST(term_that_keeps_refusing_is_asked_slowly_until_the_deadline)
{
    routed_follow(1);
    uint64_t id = routed_produce(1);
    for (unsigned i = 0; i < ROUTER_TIMEOUT_MS / ROUTER_PAUSE_MS + 2; i++) {
        if (routed.answers[id].kind == 0) {
            routed_judge(i, WIRE_NO_LEADER, 0);
            ck_assert_uint_eq(routed.forwarded_count, i + 1);
            routed_pass_ms(ROUTER_PAUSE_MS);
        }
    }
    assert_error(id, WIRE_NO_LEADER);
    ck_assert_str_eq(routed.answers[id].text, "the hand's text");
}
END_TEST

START_TEST(produces_that_fail_alone_let_the_later_ones_go_on)
{
    session_set_failing_alone(routed.clients[1]);
    routed_follow(1);
    uint64_t judged = routed_produce(1);
    routed_judge(0, 0, 1000);
    routed_pass_ms(JUST_IN_TIME_MS + A_LITTLE_MORE_MS);
    assert_answer(judged, REPLY_NUMBERED);
    uint64_t sent = routed_produce(1);
    routed_pass_ms(CLUSTER_TIMEOUT_MS_DEFAULT); // it waits for the missing head
    hand.is_deaf = true;
    routed_submit(1, routed_request(2));
    hand_link_down();
    routed_lead(2);
    assert_error(sent, WIRE_UNKNOWN_OUTCOME);
    routed_submit(1, routed_request(3));
    assert_submitted_in_order(2);
}
END_TEST

START_TEST(silent_leader_makes_requests_unknown_and_may_still_answer)
{
    bool is_local = _i == 0;
    (is_local ? routed_lead : routed_follow)(1);
    uint64_t id = routed_produce(2);
    routed_pass_ms(JUST_IN_TIME_MS);
    assert_unanswered(id);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(id, WIRE_UNKNOWN_OUTCOME);
    ck_assert(!is_local || bytes_equal(routed.submitted[0]->name, bytes_of_text("/a")));
    uint64_t next = routed_produce(2); // this client's requests are independent
    (is_local ? routed_finish : routed_judge)(0, 0, 0);
    (is_local ? routed_finish : routed_judge)(1, 0, 0);
    ck_assert_uint_eq(routed.answers[next].number, 2);
}
END_TEST

START_TEST(deep_pipeline_does_not_time_out_while_verdicts_come)
{
    routed_follow(1);
    for (unsigned i = 0; i < JOBS_MAX + 2; i++) {
        routed_produce(1);
    }
    ck_assert_uint_eq(routed.forwarded_count, JOBS_MAX);
    for (unsigned i = 0; i < JOBS_MAX + 2; i++) {
        routed_pass_ms(i < 3 ? JUST_IN_TIME_MS : 0);
        routed_judge(i, 0, 0);
        ck_assert_uint_eq(routed.answers[i + 1].number, i + 1);
    }
}
END_TEST

START_TEST(slow_voters_give_a_request_more_time_for_its_verdict_and_its_head)
{
    routed_follow(1);
    routed.series.has_slow_voters = true;
    uint64_t id = routed_produce(1);
    if (_i == 1) {
        routed_judge(0, 0, 1000);
    }
    routed_pass_ms(JUST_IN_TIME_MS + ROUTER_SLOW_VOTERS_MS);
    assert_unanswered(id);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(id, WIRE_UNKNOWN_OUTCOME);
}
END_TEST

START_TEST(large_request_gets_more_time_only_while_its_leader_leads)
{
    routed_follow(1);
    hand.is_deaf = true;
    uint64_t large = routed_submit(1, routed_request(NUMBERED_BYTES_MAX - 100));
    uint64_t small = routed_produce(0);
    routed_pass_ms(2 * ROUTER_TIMEOUT_MS);
    hand.is_deaf = false;
    routed_pass_ms(2 * ROUTER_TIMEOUT_MS);
    ck_assert_uint_eq(routed.forwarded_count, 1);
    assert_unanswered(large);
    assert_unanswered(small);
    routed.series.phase = SERIES_LEADERLESS;
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(large, WIRE_UNKNOWN_OUTCOME);
    assert_error(small, WIRE_NO_LEADER);
}
END_TEST

START_TEST(request_with_thousands_of_steps_gets_more_time)
{
    struct buffer steps = {0};
    for (uint64_t number = 1; number <= 3000; number++) {
        struct step step = {.kind = STEP_DELETE, .name = bytes_of_text("/a"), .number = number};
        ck_assert_int_eq(step_append(&steps, &step), 0);
    }
    struct request request = {.kind = REQUEST_NUMBERED};
    request.numbered.conditions.expect = EXPECT_ANY;
    request.numbered.steps = buffer_bytes(&steps);
    routed_follow(1);
    uint64_t id = routed_submit(1, request);
    routed_pass_ms(JUST_IN_TIME_MS + 3000);
    assert_unanswered(id);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(id, WIRE_UNKNOWN_OUTCOME);
    buffer_deinit(&steps);
}
END_TEST

START_TEST(connection_names_one_ballot_at_a_time)
{
    bool has_failed = _i == 1;
    routed_follow(1);
    routed_produce(1);
    routed_follow(2);
    uint64_t held_back = routed_produce(1);
    routed_produce(0); // another connection goes on
    ck_assert_uint_eq(routed.forwarded_count, 2);
    routed_judge(1, 0, 0);
    routed_judge(0, has_failed ? WIRE_UNKNOWN_OUTCOME : 0, 0);
    ck_assert_uint_eq(routed.forwarded_count, has_failed ? 2 : 3);
    assert_error(held_back, has_failed ? WIRE_NO_LEADER : 0);
    ck_assert_uint_eq(routed.forwarded[2].ballot.round, has_failed ? 0 : 2);
}
END_TEST

START_TEST(new_chain_begins_once_all_results_of_a_broken_chain_are_here)
{
    routed_follow(1);
    uint64_t first = routed_produce(1);
    routed_produce(1);
    ck_assert_uint_eq(routed.forwarded[0].flags, NUMBERED_CHAINED | NUMBERED_NEW_CHAIN);
    ck_assert_uint_eq(routed.forwarded[1].flags, NUMBERED_CHAINED);
    routed_judge(0, WIRE_BUSY, 0);
    ck_assert_str_eq(routed.answers[first].text, "the hand's text");
    routed_produce(0);
    ck_assert_uint_eq(routed.forwarded_count, 2);
    routed_judge(1, WIRE_NO_LEADER, 0);
    routed_pass_ms(2 * ROUTER_PAUSE_MS);
    ck_assert_uint_eq(routed.forwarded[2].flags, NUMBERED_CHAINED | NUMBERED_NEW_CHAIN);
}
END_TEST

START_TEST(full_leader_refuses_a_whole_chain_without_a_pause)
{
    session_set_failing_alone(routed.clients[1]);
    routed_lead(1);
    uint64_t alone[] = {routed_produce(1), routed_produce(1), routed_produce(1)};
    uint64_t native = routed_produce(0);
    for (unsigned i = 0; i < 4; i++) {
        routed_finish(i, i == 0 ? WIRE_DISK_FULL : WIRE_NO_LEADER, 0);
    }
    for (unsigned i = 0; i < 3; i++) {
        assert_error(alone[i], WIRE_DISK_FULL);
    }
    routed_finish(4, 0, 0); // it repeats a produce that is stored already
    assert_answer(native, REPLY_NUMBERED);

    uint64_t later = routed_produce(1); // a new chain forgets the full disk
    routed_finish(5, WIRE_NO_LEADER, 0);
    assert_unanswered(later);
}
END_TEST

START_TEST(failure_of_one_request_does_not_pause_the_others)
{
    routed_follow(1);
    routed_produce(0);
    uint64_t other = routed_produce(1);
    routed_judge(0, _i == 0 ? WIRE_TOO_LARGE : WIRE_BUSY, 0);
    routed_judge(1, WIRE_NO_LEADER, 0);
    routed_judge(2, 0, 0);
    assert_answer(other, REPLY_NUMBERED);
}
END_TEST

START_TEST(later_barriers_do_not_keep_a_refused_produce_waiting)
{
    routed_follow(1);
    uint64_t id = routed_produce(1);
    unsigned judged = 0;
    for (unsigned i = 0; i < ROUTER_TIMEOUT_MS / ROUTER_PAUSE_MS + 2; i++) {
        routed_barrier(0);
        for (; judged < routed.forwarded_count; judged++) {
            bool is_barrier = (routed.forwarded[judged].flags & NUMBERED_BARRIER) != 0;
            routed_judge(judged, is_barrier ? 0 : WIRE_NO_LEADER, 0);
        }
        routed_pass_ms(ROUTER_PAUSE_MS);
    }
    assert_error(id, WIRE_NO_LEADER);
}
END_TEST

START_TEST(full_follower_tells_clients_without_features_to_move_on)
{
    bool is_redis = _i == 1;
    if (is_redis) {
        session_set_failing_alone(routed.clients[1]);
    } else {
        session_set_features(routed.clients[1], FEATURE_ACCOUNTED);
    }
    routed_follow(1);
    routed.is_full = true;
    uint64_t plain = routed_produce(0);
    assert_error(plain, WIRE_NO_LEADER);
    ck_assert_ptr_nonnull(strstr(routed.answers[plain].text, "the disk is full"));
    assert_error(routed_produce(1), WIRE_DISK_FULL);
    assert_error(routed_produce(2), WIRE_DISK_FULL);
    ck_assert_uint_eq(routed.forwarded_count, 0);
}
END_TEST

START_TEST(full_follower_fails_a_barrier_at_once_unless_it_holds_the_head)
{
    uint64_t head = store_plain_event();
    routed_follow(1);
    routed.is_full = true;
    uint64_t lacking = routed_barrier(0);
    routed_judge(0, 0, head + 1);
    assert_error(lacking, WIRE_NO_LEADER);
    ck_assert_ptr_nonnull(strstr(routed.answers[lacking].text, "the disk is full"));
    uint64_t held = routed_barrier(0);
    routed_judge(1, 0, head);
    assert_answer(held, REPLY_BARRIER);
}
END_TEST

START_TEST(request_that_waited_long_does_not_shorten_the_time_of_later_ones)
{
    session_set_failing_alone(routed.clients[1]);
    uint64_t oldest = routed_produce(1);
    uint64_t barrier = routed_barrier(0);
    routed_pass_ms(JUST_IN_TIME_MS);
    uint64_t fresh[] = {routed_produce(1), routed_produce(0)};
    routed_follow(1);
    routed_pass_ms(ROUTER_GRACE_MS + 100);
    assert_error(oldest, WIRE_UNKNOWN_OUTCOME);
    assert_error(barrier, WIRE_NO_LEADER);
    routed_pass_ms(JUST_IN_TIME_MS - ROUTER_GRACE_MS - 100);
    bool is_answered = _i == 0;
    for (unsigned i = 0; is_answered && i < 4; i++) {
        routed_judge(i, 0, 0);
    }
    routed_pass_ms(A_LITTLE_MORE_MS);
    for (unsigned i = 0; i < 2; i++) {
        assert_answer(fresh[i], is_answered ? REPLY_NUMBERED : REPLY_ERROR);
    }
}
END_TEST

START_TEST(native_produce_behind_one_that_has_timed_out_is_unknown_too)
{
    routed_follow(1);
    uint64_t first = routed_produce(1);
    routed_pass_ms(JUST_IN_TIME_MS);
    uint64_t second = routed_produce(1);
    uint64_t other = routed_produce(0);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(first, WIRE_UNKNOWN_OUTCOME);
    for (unsigned i = 0; i < 3; i++) {
        routed_judge(i, 0, 0);
    }
    assert_error(second, WIRE_UNKNOWN_OUTCOME);
    assert_answer(other, REPLY_NUMBERED);
}
END_TEST

START_TEST(verdict_for_another_client_does_not_undo_the_wait_for_a_leader)
{
    routed_produce(1);
    uint64_t behind = routed_produce(1);
    uint64_t other = routed_produce(0);
    routed_pass_ms(JUST_IN_TIME_MS);
    routed_follow(1);
    routed_judge(0, 0, 0);
    routed_pass_ms(ROUTER_GRACE_MS + 100);
    assert_error(other, WIRE_UNKNOWN_OUTCOME);
    routed_judge(1, 0, 0); // its own client has seen progress
    assert_answer(behind, REPLY_NUMBERED);
}
END_TEST

START_TEST(refusal_of_the_judge_stops_nothing)
{
    routed_lead(1);
    uint64_t id = routed_produce(1);
    routed_finish(0, WIRE_REFUSED, 0);
    assert_error(id, WIRE_REFUSED);
    routed_produce(1);
    ck_assert_uint_eq(routed.submitted_count, 2);
}
END_TEST

START_TEST(shutdown_answers_every_request)
{
    routed_follow(1);
    uint64_t judged = routed_produce(2);
    routed_judge(0, 0, 1000);
    uint64_t sent = routed_produce(0);
    routed.series.phase = SERIES_LEADERLESS;
    uint64_t waiting = routed_barrier(0);
    service_shut_down(hand.fixture.nodes[0].service);
    uint64_t late = routed_produce(1); // its loop has not heard of the shutdown
    assert_error(judged, WIRE_UNKNOWN_OUTCOME);
    assert_error(sent, WIRE_UNKNOWN_OUTCOME);
    assert_error(waiting, WIRE_SHUTTING_DOWN);
    assert_error(late, WIRE_SHUTTING_DOWN);
    ck_assert(service_is_idle(routed.second));
}
END_TEST

START_TEST(verdict_that_nobody_asked_for_ends_the_link)
{
    routed_follow(1);
    routed_produce(1);
    routed_judge(0, 0, 0);
    const struct peer_message message = {PEER_JUDGED, .judged = {.token = (uint64_t)_i}};
    ck_assert_int_lt(hand_say(&message), 0);
}
END_TEST

// --- Another node asks -------------------------------------------------------------------------

static int forward_request(uint64_t token, uint32_t flags, struct request request)
{
    const struct peer_message message = {
        .kind = PEER_NUMBERED,
        .numbered = {token, flags, .ballot = {5, 1}, .clock = 77,
                     .conditions = request.numbered.conditions,
                     .events_count = request.numbered.events_count,
                     .events = request.numbered.events},
    };
    int result = hand_say(&message);
    routed_pass_ms(0);
    return result;
}

START_TEST(forwarded_request_is_judged_and_answered)
{
    scripted.held = &hand.ahead;
    struct request request = routed_request(3);
    request.numbered.conditions.producer_kind = PRODUCER_KEY;
    request.numbered.conditions.producer = bytes_of_text("key");
    ck_assert_int_eq(forward_request(9, NUMBERED_CHAINED | NUMBERED_NEW_CHAIN, request), 0);
    struct leader_request *first = routed.submitted[0];
    ck_assert(first->ballot.round == 5 && first->clock == 77);
    ck_assert(bytes_equal(first->events, request.numbered.events));
    ck_assert(bytes_equal(first->name, bytes_of_text("/a")));
    ck_assert(bytes_equal(first->conditions.producer, bytes_of_text("key")));
    first->chain->failed_at = 1;
    ck_assert_int_eq(forward_request(10, NUMBERED_CHAINED, request), 0);
    ck_assert_uint_eq(routed.submitted[1]->chain->failed_at, 1);
    routed_finish(0, 0, 33);
    routed_finish(1, WIRE_NO_LEADER, 0);
    ck_assert(routed.judged[0].token == 9 && routed.judged[0].head.counter == 33);
    ck_assert(routed.judged[1].token == 10 && routed.judged[1].error == WIRE_NO_LEADER);
    ck_assert_int_eq(forward_request(11, NUMBERED_CHAINED | NUMBERED_NEW_CHAIN, request), 0);
    ck_assert_uint_eq(routed.submitted[2]->chain->failed_at, 0);
    hand_link_down(); // the leader finishes that request after its link has gone
}
END_TEST

START_TEST(request_of_a_stranger_is_not_judged_nor_is_the_rest_of_its_chain)
{
    ck_assert_int_eq(forward_request(0, NUMBERED_CHAINED | NUMBERED_NEW_CHAIN, routed_request(1)),
                     0);
    scripted.held = &hand.ahead; // it is a member now
    ck_assert_int_eq(forward_request(1, NUMBERED_CHAINED, routed_request(1)), 0);
    ck_assert_uint_eq(routed.submitted_count, 0);
    ck_assert_uint_eq(routed.judged[0].error, WIRE_NO_LEADER);
    ck_assert_uint_eq(routed.judged[1].error, WIRE_NO_LEADER);
}
END_TEST

START_TEST(invalid_forwarded_events_end_the_link)
{
    scripted.held = &hand.ahead;
    struct request request = routed_request(1);
    request.numbered.events_count = 2;
    ck_assert_int_lt(forward_request(0, 0, request), 0);
    ck_assert_uint_eq(routed.submitted_count, 0);
}
END_TEST

START_TEST(too_many_forwarded_bytes_end_the_link)
{
    scripted.held = &hand.ahead;
    ck_assert_int_eq(forward_request(0, 0, routed_request(JOBS_BYTES_MAX)), 0);
    ck_assert_int_lt(forward_request(1, 0, routed_request(1)), 0);
}
END_TEST

START_TEST(the_wait_for_a_leader_grows_with_the_cluster_timeout)
{
    hand.fixture.nodes[0].node->cluster_timeout_ms = 6000;
    uint64_t id = routed_produce(1);
    routed_pass_ms(7400);
    assert_unanswered(id);
    routed_pass_ms(A_LITTLE_MORE_MS);
    assert_error(id, WIRE_NO_LEADER);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/routing/router");
    TCase *test_case = tcase_create("router");
    tcase_add_checked_fixture(test_case, routed_setup, routed_teardown);
    tcase_set_timeout(test_case, 120);
    tcase_add_test(test_case, requests_of_all_loops_reach_the_local_leader_in_order);
    tcase_add_test(test_case, answer_waits_until_this_node_holds_the_head);
    tcase_add_loop_test(test_case, barrier_waits_for_a_trim_that_may_have_replaced_an_earlier_one,
                        0, 2);
    tcase_add_test(test_case, barriers_fail_if_this_node_does_not_gain_on_the_trims);
    tcase_add_test(test_case, barrier_does_not_fail_at_a_node_that_is_only_one_trim_behind);
    tcase_add_loop_test(test_case, trim_that_may_be_a_hole_waits_for_the_trim_that_replaced_it, 0,
                        sizeof TRIMS / sizeof TRIMS[0]);
    tcase_add_test(test_case, trims_wait_together_at_a_node_that_keeps_lagging);
    tcase_add_test(test_case, head_that_never_comes_is_unknown);
    tcase_add_test(test_case, request_waits_for_a_series_and_its_leader);
    tcase_add_test(test_case, wait_for_a_leader_counts_towards_the_timeout);
    tcase_add_test(test_case, without_a_leader_nothing_is_stored_and_the_pipeline_ends);
    tcase_add_test(test_case, waits_for_a_leader_and_for_the_head_share_one_deadline);
    tcase_add_test(test_case, ended_link_makes_sent_produces_unknown_and_the_rest_is_sent_again);
    tcase_add_loop_test(test_case, requests_that_were_turned_away_go_to_the_next_leader_in_order, 0,
                        2);
    tcase_add_test(test_case, request_that_was_turned_away_does_not_follow_an_unknown_one);
    tcase_add_test(test_case, term_that_keeps_refusing_is_asked_slowly_until_the_deadline);
    tcase_add_test(test_case, produces_that_fail_alone_let_the_later_ones_go_on);
    tcase_add_loop_test(test_case, silent_leader_makes_requests_unknown_and_may_still_answer, 0, 2);
    tcase_add_test(test_case, deep_pipeline_does_not_time_out_while_verdicts_come);
    tcase_add_loop_test(test_case,
                        slow_voters_give_a_request_more_time_for_its_verdict_and_its_head, 0, 2);
    tcase_add_test(test_case, large_request_gets_more_time_only_while_its_leader_leads);
    tcase_add_test(test_case, request_with_thousands_of_steps_gets_more_time);
    tcase_add_loop_test(test_case, connection_names_one_ballot_at_a_time, 0, 2);
    tcase_add_test(test_case, new_chain_begins_once_all_results_of_a_broken_chain_are_here);
    tcase_add_test(test_case, full_leader_refuses_a_whole_chain_without_a_pause);
    tcase_add_loop_test(test_case, failure_of_one_request_does_not_pause_the_others, 0, 2);
    tcase_add_test(test_case, later_barriers_do_not_keep_a_refused_produce_waiting);
    tcase_add_test(test_case, full_follower_fails_a_barrier_at_once_unless_it_holds_the_head);
    tcase_add_loop_test(test_case, full_follower_tells_clients_without_features_to_move_on, 0, 2);
    tcase_add_loop_test(test_case, request_that_waited_long_does_not_shorten_the_time_of_later_ones,
                        0, 2);
    tcase_add_test(test_case, native_produce_behind_one_that_has_timed_out_is_unknown_too);
    tcase_add_test(test_case, verdict_for_another_client_does_not_undo_the_wait_for_a_leader);
    tcase_add_test(test_case, refusal_of_the_judge_stops_nothing);
    tcase_add_test(test_case, shutdown_answers_every_request);
    tcase_add_loop_test(test_case, verdict_that_nobody_asked_for_ends_the_link, 0, 2);
    tcase_add_test(test_case, forwarded_request_is_judged_and_answered);
    tcase_add_test(test_case, request_of_a_stranger_is_not_judged_nor_is_the_rest_of_its_chain);
    tcase_add_test(test_case, invalid_forwarded_events_end_the_link);
    tcase_add_test(test_case, too_many_forwarded_bytes_end_the_link);
    tcase_add_test(test_case, the_wait_for_a_leader_grows_with_the_cluster_timeout);
    suite_add_tcase(suite, test_case);
    return check_main(suite);
}
