// Members that are retired, and that leave: nothing beyond the seal, nothing below it lost.

#include <stdio.h>
#include <string.h>

#include "tests/unit/check_main.h"
#include "tests/unit/replication/retirement_tools.h"

START_TEST(answer_that_comes_after_the_question_was_repeated_counts)
{
    struct network *network = network_of(3);
    network_stop(network, 2);
    network->latency_ms = 700;
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    network_free(network);
}
END_TEST

START_TEST(absent_member_is_retired_and_holds_nothing_back)
{
    struct network *network = network_of(3);
    network_produce(network, 2, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    uint64_t last = network_held(network, 0, 3);
    network_stop(network, 2);
    network_run(network, 3000);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    ck_assert(network_run_until(network, network_is_level, 20000));
    for (int i = 0; i < 2; i++) {
        struct replica_member member = member_of(network, i, 3);
        ck_assert_int_eq(member.state, MEMBER_GONE);
        ck_assert_uint_eq(member.seal, last);
        ck_assert_uint_eq(replica_frontier_waits_for(network->nodes[i].replica) == 3, 0);
        ck_assert(may_produce(network, i));
    }
    uint64_t before = replica_frontier(network->nodes[1].replica);
    network_produce(network, 0, NULL);
    network_run(network, 5000);
    ck_assert_uint_gt(replica_frontier(network->nodes[1].replica), before);
    network_free(network);
}
END_TEST

START_TEST(counter_from_nowhere_ends_with_its_actor)
{
    struct network *network = network_of(3);
    // the clock may move while the message is on its way
    struct promise promise = {.actor = 3, .counter = 2 * COUNTER_JUMP_MAX};
    struct peer_message message = {.kind = PEER_PROMISES,
                                   .promises = {.entries = &promise, .count = 1}};
    network_send(network, 2, 0, &message);
    network_run(network, 1000);
    ck_assert(has_alarm(network, 0, "counter_from_nowhere"));
    network_stop(network, 2);
    network_run(network, 3000);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    ck_assert(!has_alarm(network, 0, "counter_from_nowhere"));
    network_free(network);
}
END_TEST

START_TEST(node_without_a_cluster_does_not_know_who_is_no_member)
{
    struct network *network = network_new(2, test_seed(), false);
    network_start(network, 0); // waits for the other
    network_run(network, 1000);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, ERR_BUSY);
    network_free(network);
}
END_TEST

START_TEST(seal_is_the_highest_that_anybody_holds)
{
    struct network *network = network_of(3);
    network->is_dark[2][0] = true; // node 0 gets nothing of it
    network->is_dark[1][0] = true;
    network_produce(network, 2, NULL);
    network_produce(network, 2, NULL);
    network_run(network, 1000);
    ck_assert_uint_eq(network->nodes[1].held[3], 2);
    ck_assert_uint_eq(network->nodes[0].held[3], 0);
    network_stop(network, 2);
    network_run(network, 3000);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, 0);
    ck_assert_uint_eq(member_of(network, 0, 3).seal, network_held(network, 1, 3));
    network_run(network, 3000);
    ck_assert_uint_lt(replica_frontier(network->nodes[0].replica), network_held(network, 1, 3));
    ck_assert_uint_eq(replica_frontier_waits_for(network->nodes[0].replica), 3);
    ck_assert(has_alarm(network, 0, "sealed_tail"));
    ck_assert(!has_alarm(network, 1, "sealed_tail"));
    network->is_dark[1][0] = false;
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_run(network, 5000);
    ck_assert_uint_ge(replica_frontier(network->nodes[0].replica), network_held(network, 1, 3));
    ck_assert(!has_alarm(network, 0, "sealed_tail"));
    network_free(network);
}
END_TEST

START_TEST(fence_does_not_hide_that_an_awaited_member_is_retired)
{
    struct network *network = network_of(4);
    network_stop(network, 3);
    network->is_dark[1][0] = network->is_dark[2][0] = true;
    command(network, 2, COMMAND_RETIRE, 4, false);
    ck_assert(network_run_until(network, third_has_answer, 20000));
    network_run(network, 1000);
    network_stop(network, 2);
    fence_at(network, 0, 1, 3);
    command(network, 0, COMMAND_RETIRE, 3, false);
    network->is_dark[1][0] = false;
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    network_free(network);
}
END_TEST

START_TEST(fence_is_not_raised_to_what_only_the_fenced_actor_holds)
{
    struct network *network = network_of(3);
    network_stop(network, 1);
    network->is_dark[2][0] = true;
    network_produce(network, 2, NULL);
    fence_at(network, 0, 2, 3);
    command(network, 0, COMMAND_RETIRE, 3, false);
    network->is_dark[2][0] = false;
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_uint_eq(network->nodes[0].held[3], 0); // another round may leave actor 3 out
    network_free(network);
}
END_TEST

START_TEST(member_that_is_alive_fences_itself)
{
    struct network *network = network_of(3);
    network_produce(network, 2, NULL);
    command(network, 0, COMMAND_RETIRE, 3, false);
    network_run(network, 100);
    ck_assert(!may_produce(network, 2));
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, 0);
    ck_assert_uint_eq(member_of(network, 0, 3).seal, network_held(network, 2, 3));
    ck_assert(network_run_until(network, network_is_level, 20000));
    struct reason why = {0};
    ck_assert(!replica_may_produce(network->nodes[2].replica, &why));
    ck_assert_ptr_nonnull(strstr(why.text, "retired"));
    network_free(network);
}
END_TEST

static bool third_knows_that_it_is_retired(struct network *network)
{
    return member_of(network, 2, 3).state == MEMBER_GONE;
}

// The third node is retired, and nobody can fetch its last event.
static struct network *network_with_tail(void)
{
    struct network *network = network_of(3);
    network->is_dark_actor[3] = true;
    network_produce(network, 2, NULL);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, third_knows_that_it_is_retired, 20000));
    return network;
}

START_TEST(answer_waits_for_the_last_events_of_a_node_that_runs)
{
    struct network *network = network_with_tail();
    if (_i == 1) { // a command that is repeated waits too
        ck_assert(network_run_until(network, first_has_answer, 20000));
        ck_assert_int_eq(network->nodes[0].answer, ERR_TIMEOUT);
        ck_assert_ptr_nonnull(strstr(network->nodes[0].answer_text.text, "Keep that node running"));
        command(network, 0, COMMAND_RETIRE, 3, false);
    }
    ck_assert(!network_run_until(network, first_has_answer, 4000));
    network->is_dark_actor[3] = false;
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, 0);
    ck_assert_uint_gt(network->nodes[0].held[3] + network->nodes[1].held[3], 0);
    network_free(network);
}
END_TEST

START_TEST(node_that_stops_with_its_last_events_fails_the_command_and_then_only_warns)
{
    struct network *network = network_with_tail();
    network_stop(network, 2);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, ERR_TIMEOUT);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, 0);
    ck_assert_ptr_nonnull(strstr(network->nodes[0].answer_text.text, "its last events"));
    network_free(network);
}
END_TEST

START_TEST(absent_other_is_waited_for_unless_forced)
{
    struct network *network = network_of(4);
    network_stop(network, 2);
    network_stop(network, 3);
    network_run(network, 3000);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, ERR_TIMEOUT);
    ck_assert_ptr_nonnull(strstr(network->nodes[0].answer_text.text, "actor 4"));
    ck_assert_ptr_nonnull(strstr(network->nodes[0].answer_text.text, "--force"));
    ck_assert_int_eq(member_of(network, 0, 3).state, MEMBER_ACTIVE);
    fence_at(network, 0, 1, 3);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_ptr_nonnull(strstr(network->nodes[0].answer_text.text, "actor 3 stays fenced"));
    command(network, 0, COMMAND_RETIRE, 3, true);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, 0);
    network_run(network, 1000);
    ck_assert_int_eq(member_of(network, 1, 3).state, MEMBER_GONE);
    network_free(network);
}
END_TEST

START_TEST(what_an_absent_member_has_behind_a_seal_is_issued_again)
{
    struct network *network = network_of(3);
    network_block(network, 0, 1, true);
    network_block(network, 0, 2, true);
    network_produce(network, 2, NULL);
    network_run(network, 3000);
    ck_assert_uint_eq(network->nodes[1].held[3], 1);
    network_stop(network, 2);
    command(network, 0, COMMAND_RETIRE, 3, true);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, 0);
    ck_assert_uint_eq(network->strands[2].length, 0);
    network_block(network, 0, 1, false);
    network_run(network, 10000);
    ck_assert_uint_eq(network->nodes[1].reissued, 3);
    ck_assert_uint_eq(network->strands[2].length, 1);
    ck_assert_uint_eq(network->nodes[0].held[2], 1);
    network_free(network);
}
END_TEST

START_TEST(events_that_pass_a_known_seal_on_their_way_to_the_disk_are_issued_again)
{
    struct network *network = network_of(3);
    network->is_dark[0][1] = network->is_dark[2][1] = true;
    network_produce(network, 2, NULL);
    network_run(network, 1000);
    network->is_dark[2][0] = true;
    network_produce(network, 2, NULL);
    network_stop(network, 2);
    command(network, 1, COMMAND_RETIRE, 3, false);
    network_run(network, 5000);
    ck_assert_uint_eq(member_of(network, 1, 3).seal, network->strands[3].counters[0]);
    network->nodes[1].held[3] = 2;
    struct strand_head head = {.actor = 3, .last = network_held(network, 1, 3)};
    head.hash = network_hash(3, head.last, 0);
    struct replica_event event = {.kind = REPLICA_COMMITTED};
    event.committed = (struct replica_committed){.heads = &head, .count = 1};
    network_step(network, 1, &event);
    network_run(network, 1000);
    ck_assert_uint_eq(member_of(network, 1, 3).source, 0);
    ck_assert_uint_eq(network->nodes[1].reissued, 3);
    network_free(network);
}
END_TEST

// Actor 4 is retired by actor 1 alone, while actors 2 and 3 have an event after the seal.
static struct network *network_with_two_holders(void)
{
    struct network *network = network_of(4);
    for (int i = 1; i < 4; i++) {
        network_block(network, 0, i, true);
    }
    network_produce(network, 3, NULL);
    network_run(network, 3000);
    network_stop(network, 3);
    command(network, 0, COMMAND_RETIRE, 4, true);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, 0);
    return network;
}

static bool has_holder_begun(struct network *network)
{
    return network->nodes[1].reissued != 0 || network->nodes[2].reissued != 0;
}

static bool have_holders_begun(struct network *network)
{
    return network->nodes[1].reissued != 0 && network->nodes[2].reissued != 0;
}

static bool says_stored_again(struct network *network, int node, const char *words)
{
    const struct alarm_set *set = replica_alarms(network->nodes[node].replica);
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->alarms[i].kind == ALARM_STORED_AGAIN && strstr(set->alarms[i].text.text, words)) {
            return true;
        }
    }
    return false;
}

// The driver leaves out the events that are stored again already, if the node holds them.
static void expect_turns(struct network *network)
{
    network->is_dark_actor[2] = network->is_dark_actor[3] = true;
    ck_assert(network_run_until(network, has_holder_begun, 20000));
    network_run(network, 10000);
    ck_assert(!have_holders_begun(network));
    int first = network->nodes[1].reissued != 0 ? 1 : 2;
    network->is_dark_actor[2] = network->is_dark_actor[3] = false;
    ck_assert(network_run_until(network, have_holders_begun, 20000));
    ck_assert_uint_eq(network->nodes[3 - first].held[first + 1], 1);
    ck_assert(!says_stored_again(network, 1, "could not be reached"));
    ck_assert(!says_stored_again(network, 2, "could not be reached"));
}

START_TEST(second_holder_stores_its_events_without_a_restart_of_the_first)
{
    struct network *network = network_with_two_holders();
    network_block(network, 0, 1, false);
    network_block(network, 0, 2, false);
    ck_assert(network_run_until(network, have_holders_begun, 20000));
    network_free(network);
}
END_TEST

START_TEST(holders_take_turns_after_a_short_loss_of_their_link)
{
    struct network *network = network_with_two_holders();
    network_block(network, 1, 2, true);
    network_run(network, 3000);
    network_block(network, 0, 1, false);
    network_block(network, 0, 2, false);
    network_run(network, 3000);
    ck_assert(!has_holder_begun(network));
    network_block(network, 1, 2, false);
    expect_turns(network);
    network_free(network);
}
END_TEST

START_TEST(holder_waits_for_a_higher_actor_that_is_storing)
{
    struct network *network = network_with_two_holders();
    network->nodes[2].is_reissue_slow = true;
    network_block(network, 1, 2, true);
    network_block(network, 0, 2, false);
    ck_assert(network_run_until(network, has_holder_begun, 20000));
    network_block(network, 1, 2, false);
    network_block(network, 0, 1, false);
    network_run(network, 10000);
    ck_assert_uint_eq(network->nodes[1].reissued, 0);
    network_step(network, 2, &(struct replica_event){.kind = REPLICA_REISSUED});
    ck_assert(network_run_until(network, have_holders_begun, 20000));
    network_free(network);
}
END_TEST

START_TEST(holders_that_cannot_reach_each_other_say_so)
{
    struct network *network = network_with_two_holders();
    network_block(network, 1, 2, true);
    network_block(network, 0, 1, false);
    network_block(network, 0, 2, false);
    ck_assert(network_run_until(network, have_holders_begun, 20000));
    ck_assert(says_stored_again(network, 1, "Actor 3 could not be reached"));
    ck_assert(says_stored_again(network, 2, "Actor 2 could not be reached"));
    ck_assert(says_stored_again(network, 2, "may have stored them"));
    network_free(network);
}
END_TEST

START_TEST(nothing_behind_a_fence_is_applied_also_after_a_restart)
{
    struct network *network = network_of(4);
    network_stop(network, 3);
    network_block(network, 2, 0, true);
    network_block(network, 2, 1, true);
    network_run(network, 3000);
    fence_at(network, 0, 1, 3);
    command(network, 0, COMMAND_RETIRE, 3, false);
    network_run(network, 1000);
    network_stop(network, 0);
    network_stop(network, 1);
    network_run(network, 100);
    network_start(network, 0);
    network_start(network, 1);
    network_produce(network, 2, NULL); // it knows of nothing
    network_block(network, 2, 0, false);
    network_block(network, 2, 1, false);
    network_run(network, 10000);
    ck_assert_uint_eq(network->nodes[0].held[3], 0);
    ck_assert_uint_eq(network->nodes[1].held[3], 0);
    network_start(network, 3);
    network_run(network, 8000);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    ck_assert(network_run_until(network, network_is_level, 20000)); // it was alive: nothing is lost
    network_free(network);
}
END_TEST

START_TEST(member_that_leaves_takes_nothing_with_it)
{
    struct network *network = network_of(3);
    for (int i = 0; i < 50; i++) {
        network_produce(network, 2, NULL);
    }
    command(network, 2, COMMAND_LEAVE, 0, false);
    network_run(network, 100);
    ck_assert(!may_produce(network, 2));
    ck_assert(network_run_until(network, third_has_answer, 20000));
    ck_assert_msg(network->nodes[2].answer == 0, "%s", network->nodes[2].answer_text.text);
    command(network, 2, COMMAND_LEAVE, 0, false); // again: said at once
    ck_assert(network->nodes[2].has_answer && network->nodes[2].answer == 0);
    network_stop(network, 2);
    network_run(network, 100);
    ck_assert_uint_eq(network->nodes[0].held[3], 50);
    ck_assert(network_run_until(network, network_is_level, 20000));
    ck_assert_int_eq(member_of(network, 0, 3).state, MEMBER_GONE);
    network_free(network);
}
END_TEST

// The node that issued them can be damaged there, and a third one not have them yet.
START_TEST(member_that_leaves_passes_on_what_others_issued)
{
    struct network *network = network_of(3);
    network->is_dark[1][0] = true;
    network->is_dark[2][0] = true;
    network_produce(network, 1, NULL);
    command(network, 2, COMMAND_LEAVE, 0, false);
    network_run(network, 20000);
    ck_assert_int_eq(member_of(network, 2, 3).state, MEMBER_GONE);
    ck_assert_uint_eq(network->nodes[0].held[2], 0);
    ck_assert(!network->nodes[2].has_answer);
    network->is_dark[2][0] = false;
    ck_assert(network_run_until(network, third_has_answer, 20000));
    ck_assert_int_eq(network->nodes[2].answer, 0);
    ck_assert_uint_eq(network->nodes[0].held[2], network->nodes[2].held[2]);
    network_free(network);
}
END_TEST

static bool is_third_fenced(struct network *network)
{
    return member_of(network, 0, 3).state == MEMBER_RETIRING;
}

START_TEST(leave_is_not_sealed_without_who_leaves)
{
    struct network *network = network_of(3);
    network->is_dark[2][0] = true;
    network->is_dark[2][1] = true;
    network_produce(network, 2, NULL); // nobody else has it
    network_block(network, 2, 1, true);
    network_run(network, 3000);
    fence_at(network, 2, 0, 3);
    command(network, 2, COMMAND_LEAVE, 0, false);
    network_run(network, 400);
    network->nodes[1].is_frozen = true; // so that the other cannot be done at once
    ck_assert(network_run_until(network, is_third_fenced, 2000));
    network_stop(network, 2); // asked, and not answered
    network_block(network, 2, 1, false);
    network->nodes[1].is_frozen = false;
    network_run(network, 20000);
    network->is_dark[2][0] = false;
    network->is_dark[2][1] = false;
    network_start(network, 2);
    network_run(network, 8000);
    command(network, 2, COMMAND_LEAVE, 0, false);
    ck_assert(network_run_until(network, third_has_answer, 20000));
    ck_assert_msg(network->nodes[2].answer == 0, "%s", network->nodes[2].answer_text.text);
    ck_assert_uint_eq(network->nodes[0].held[3], 1);
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_free(network);
}
END_TEST

START_TEST(what_was_accepted_before_a_fence_is_below_its_head)
{
    struct network *network = network_of(3);
    network->nodes[2].is_slow = true; // an event is accepted, and not yet on its disk
    command(network, 0, COMMAND_RETIRE, 3, false);
    network_run(network, 4000);
    ck_assert(!may_produce(network, 2));
    ck_assert_int_eq(member_of(network, 0, 3).state, MEMBER_RETIRING);
    network_produce(network, 2, NULL);
    network_quicken(network, 2);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    ck_assert_uint_eq(member_of(network, 0, 3).seal, network_held(network, 2, 3));
    ck_assert(network_run_until(network, network_is_level, 20000));
    ck_assert_uint_eq(network->nodes[1].held[3], 1);
    network_free(network);
}
END_TEST

START_TEST(retired_member_stays_until_what_it_holds_is_held)
{
    struct network *network = network_of(3);
    network->is_dark[2][0] = true;
    network->is_dark[2][1] = true;
    network_produce(network, 2, NULL); // nobody else has it
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, ERR_TIMEOUT);
    network_run(network, 15000);
    network->is_dark[2][0] = false;
    network->is_dark[2][1] = false;
    ck_assert(network_run_until(network, network_is_level, 20000));
    ck_assert_uint_eq(network->nodes[0].held[3], 1);
    network_free(network);
}
END_TEST

static void cut_off_third(struct network *network, bool is_cut)
{
    network_block(network, 2, 0, is_cut);
    network_block(network, 2, 1, is_cut);
}

START_TEST(retired_member_is_dialled_for_what_only_it_holds)
{
    struct network *network = network_of(3);
    network->is_dark[2][0] = true;
    network->is_dark[2][1] = true;
    network_produce(network, 2, NULL); // nobody else has it
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, third_knows_that_it_is_retired, 20000));
    cut_off_third(network, true);
    network_run(network, 5000);
    ck_assert_int_eq(network_links(network, 2), 0);
    network->is_dark[2][0] = false;
    network->is_dark[2][1] = false;
    cut_off_third(network, false);
    ck_assert(network_run_until(network, network_is_level, 20000));
    ck_assert_uint_eq(network->nodes[0].held[3], 1);
    network_free(network);
}
END_TEST

START_TEST(member_that_leaves_dials_until_it_has_left)
{
    struct network *network = network_of(3);
    network->is_dark[2][0] = true;
    network->is_dark[1][0] = true;
    network_produce(network, 2, NULL); // the first node lacks it
    command(network, 2, COMMAND_LEAVE, 0, false);
    ck_assert(network_run_until(network, third_knows_that_it_is_retired, 20000));
    network_block(network, 2, 1, true);
    network_run(network, 5000);
    cut_off_third(network, true);
    network->is_dark[1][0] = false;
    network_run(network, 5000);
    ck_assert_int_eq(network_links(network, 2), 0);
    ck_assert_uint_eq(network->nodes[0].held[3], 1); // nobody else has a reason to dial
    ck_assert(!network->nodes[2].has_answer);
    cut_off_third(network, false);
    ck_assert(network_run_until(network, third_has_answer, 20000));
    ck_assert_msg(network->nodes[2].answer == 0, "%s", network->nodes[2].answer_text.text);
    network_run(network, 15000); // the others let it go
    ck_assert_int_eq(network_links(network, 2), 0);
    network_free(network);
}
END_TEST

START_TEST(leaving_again_ends_the_same)
{
    struct network *network = network_of(2);
    network->is_dark[1][0] = true;
    network_produce(network, 1, NULL); // the other lacks it
    for (int i = 0; i < 3; i++) {
        command(network, 1, COMMAND_LEAVE, 0, false);
        network_run(network, 5000);
        ck_assert_int_eq(member_of(network, 1, 2).state, MEMBER_GONE);
        bool is_superseded = network->nodes[1].answer == ERR_BUSY; // the command before
        ck_assert_msg(!network->nodes[1].has_answer || is_superseded, "%s",
                      network->nodes[1].answer_text.text);
        if (i == 1) {
            network_stop(network, 1);
            network_start(network, 1);
        }
    }
    network->is_dark[1][0] = false;
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_run(network, 5000);
    ck_assert(network->nodes[1].has_answer && network->nodes[1].answer == 0);
    ck_assert_uint_eq(network->nodes[0].held[2], 1);
    network_free(network);
}
END_TEST

START_TEST(member_that_fenced_itself_answers_also_after_a_restart)
{
    struct network *network = network_of(3);
    network_stop(network, 1);
    network_run(network, 3000);
    fence_at(network, 0, 2, 3);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_int_eq(network->nodes[0].answer, ERR_TIMEOUT);
    network_stop(network, 2);
    network_run(network, 100);
    network_start(network, 1);
    network_start(network, 2);
    network_run(network, 8000);
    command(network, 0, COMMAND_RETIRE, 3, false);
    ck_assert(network_run_until(network, first_has_answer, 20000));
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    network_free(network);
}
END_TEST

START_TEST(two_that_retire_each_other_issue_nothing_behind_their_seals)
{
    struct network *network = network_of(3);
    fence_at(network, 0, 2, 2);
    fence_at(network, 1, 2, 1);
    network->nodes[2].is_frozen = true; // both wait for it
    command(network, 0, COMMAND_RETIRE, 2, false);
    command(network, 1, COMMAND_RETIRE, 1, false);
    network_run(network, 1500);
    uint32_t held[2] = {network->nodes[0].held[1], network->nodes[1].held[2]};
    network->nodes[2].is_frozen = false;
    network_run(network, 20000);
    ck_assert_uint_eq(network->nodes[0].held[1], held[0]);
    ck_assert_uint_eq(network->nodes[1].held[2], held[1]);
    ck_assert_int_ne(network->nodes[0].answer, 0);
    ck_assert_int_ne(network->nodes[1].answer, 0);
    for (uint16_t actor = 1; actor <= 2; actor++) { // the one that is left can finish it
        network->nodes[2].has_answer = false;
        command(network, 2, COMMAND_RETIRE, actor, true);
        ck_assert(network_run_until(network, third_has_answer, 20000));
        ck_assert_msg(network->nodes[2].answer == 0, "%s", network->nodes[2].answer_text.text);
    }
    ck_assert(may_produce(network, 2));
    network_free(network);
}
END_TEST

START_TEST(only_member_does_not_leave)
{
    struct network *network = network_of(1);
    command(network, 0, COMMAND_LEAVE, 0, false);
    ck_assert_int_eq(network->nodes[0].answer, ERR_INVALID);
    command(network, 0, COMMAND_RETIRE, 1, false);
    ck_assert_int_eq(network->nodes[0].answer, ERR_INVALID);
    command(network, 0, COMMAND_RETIRE, 9, false);
    ck_assert_int_eq(network->nodes[0].answer, ERR_NOT_FOUND);
    ck_assert(may_produce(network, 0));
    network_free(network);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("retiring");
    suite_add(suite, absent_member_is_retired_and_holds_nothing_back);
    suite_add(suite, counter_from_nowhere_ends_with_its_actor);
    suite_add(suite, node_without_a_cluster_does_not_know_who_is_no_member);
    suite_add(suite, seal_is_the_highest_that_anybody_holds);
    suite_add(suite, fence_does_not_hide_that_an_awaited_member_is_retired);
    suite_add(suite, fence_is_not_raised_to_what_only_the_fenced_actor_holds);
    suite_add(suite, member_that_is_alive_fences_itself);
    suite_add_loop(suite, answer_waits_for_the_last_events_of_a_node_that_runs, 0, 2);
    suite_add(suite, node_that_stops_with_its_last_events_fails_the_command_and_then_only_warns);
    suite_add(suite, absent_other_is_waited_for_unless_forced);
    suite_add(suite, what_an_absent_member_has_behind_a_seal_is_issued_again);
    suite_add(suite, events_that_pass_a_known_seal_on_their_way_to_the_disk_are_issued_again);
    suite_add(suite, second_holder_stores_its_events_without_a_restart_of_the_first);
    suite_add(suite, holders_take_turns_after_a_short_loss_of_their_link);
    suite_add(suite, holder_waits_for_a_higher_actor_that_is_storing);
    suite_add(suite, holders_that_cannot_reach_each_other_say_so);
    suite_add(suite, nothing_behind_a_fence_is_applied_also_after_a_restart);
    suite_add(suite, member_that_leaves_takes_nothing_with_it);
    suite_add(suite, member_that_leaves_passes_on_what_others_issued);
    suite_add(suite, leave_is_not_sealed_without_who_leaves);
    suite_add(suite, what_was_accepted_before_a_fence_is_below_its_head);
    suite_add(suite, retired_member_stays_until_what_it_holds_is_held);
    suite_add(suite, retired_member_is_dialled_for_what_only_it_holds);
    suite_add(suite, member_that_leaves_dials_until_it_has_left);
    suite_add(suite, leaving_again_ends_the_same);
    suite_add(suite, member_that_fenced_itself_answers_also_after_a_restart);
    suite_add(suite, two_that_retire_each_other_issue_nothing_behind_their_seals);
    suite_add(suite, only_member_does_not_leave);
    suite_add(suite, answer_that_comes_after_the_question_was_repeated_counts);
    return check_main(suite);
}
