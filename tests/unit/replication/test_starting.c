// What a node asks before it produces again, and how copies of a node are found.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/check_main.h"
#include "tests/unit/replication/running_network.h"

static bool has_alarm(const struct network *network, int node, const char *code)
{
    const struct replica *replica = network->nodes[node].replica;
    for (uint32_t i = 0; i < replica_alarms(replica)->count; i++) {
        if (strcmp(alarm_code(replica_alarms(replica)->alarms[i].kind), code) == 0) {
            return true;
        }
    }
    return false;
}

START_TEST(first_start_of_all_compares_and_produces)
{
    struct network *network = network_of(3);
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(replica_alarms(network->nodes[i].replica)->count, 0);
    }
    network_free(network);
}
END_TEST

START_TEST(node_alone_produces_after_start_wait)
{
    struct network *network = network_new(3, test_seed(), true);
    network_start(network, 0);
    network_run(network, 4900);
    ck_assert(!may_produce(network, 0));
    network_run(network, 300);
    ck_assert(may_produce(network, 0));
    network_free(network);
}
END_TEST

START_TEST(founder_with_peers_tries_them_for_start_wait)
{
    for (int count = 1; count <= 2; count++) {
        struct network *network = network_new(count, test_seed(), false);
        network->nodes[0].bootstrap = true;
        network_start(network, 0);
        network_run(network, 100);
        ck_assert(may_produce(network, 0)); // it has nothing to compare
        network_produce(network, 0, NULL);
        network_stop(network, 0);
        network_start(network, 0);
        network_run(network, 4900);
        ck_assert_int_eq(may_produce(network, 0), count == 1);
        network_run(network, 300);
        ck_assert(may_produce(network, 0));
        network_free(network);
    }
}
END_TEST

// The disk goes back to what it was; what the records said is gone.
static void restore(struct network_node *node, const struct network_node *backup)
{
    memcpy(node->held, backup->held, sizeof node->held);
    memcpy(node->runs, backup->runs, sizeof node->runs);
    node->run = backup->run;
    node->runs_count = backup->runs_count;
    node->clock = backup->clock;
    while (node->records_count > 0) {
        free(node->records[--node->records_count].value);
    }
}

// A founder that was alone, with an event, when its backup was made.
static struct network *founder_alone(struct network_node *backup_out)
{
    struct network *network = network_new(2, test_seed(), false);
    network->nodes[0].bootstrap = true;
    network_start(network, 0);
    network_run(network, 100);
    network_produce(network, 0, NULL);
    network_stop(network, 0);
    *backup_out = network->nodes[0];
    network_start(network, 0);
    network_start(network, 1);
    return network;
}

START_TEST(founder_restored_from_when_it_was_alone_does_not_produce)
{
    struct network_node backup;
    struct network *network = founder_alone(&backup);
    struct network_node *founder = &network->nodes[0];
    ck_assert(network_run_until(network, all_produce, 20000));
    network_produce(network, 0, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_stop(network, 0);
    restore(founder, &backup);
    network_start(network, 0);
    network_run(network, 0);
    ck_assert(!may_produce(network, 0));
    network_run(network, 10000);
    ck_assert(!may_produce(network, 0));
    ck_assert(has_alarm(network, 0, "copy"));
    ck_assert(network_is_level(network));
    network_free(network);
}
END_TEST

// The newcomer, which is no member yet, knows that the founder ran later than its backup says.
START_TEST(founder_restored_while_another_still_joins_does_not_produce)
{
    struct network_node backup;
    struct network *network = founder_alone(&backup);
    network->is_dark[0][1] = true; // so it stays a newcomer
    network_run(network, 10000);
    ck_assert(may_produce(network, 0));
    ck_assert_uint_ne(network->nodes[1].actor, 0);
    ck_assert(!may_produce(network, 1));
    network_produce(network, 0, NULL);
    network_stop(network, 0);
    restore(&network->nodes[0], &backup);
    network_start(network, 0);
    network_run(network, 10000);
    ck_assert(!may_produce(network, 0));
    ck_assert(has_alarm(network, 0, "copy"));
    network_free(network);
}
END_TEST

START_TEST(lost_tail_is_fetched_back_before_produce)
{
    struct network *network = network_of(3);
    for (int i = 0; i < 20; i++) {
        network_produce(network, 1, NULL);
    }
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_stop(network, 1);
    network->nodes[1].held[2] = 5;
    network->is_dark[0][1] = true;
    network->is_dark[2][1] = true;
    network_start(network, 1);
    network_run(network, 8000);
    ck_assert(!may_produce(network, 1)); // they have said that there is more
    network->is_dark[0][1] = false;
    network->is_dark[2][1] = false;
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert_uint_eq(network->nodes[1].held[2], 20);
    network_produce(network, 1, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_free(network);
}
END_TEST

// What only a member held that is gone again since it said so.
START_TEST(lost_tail_that_nobody_can_send_is_given_up_by_rescue)
{
    struct network *network = network_of(3);
    network_block(network, 1, 0, true);
    network_block(network, 0, 2, true);
    network_run(network, 5000);
    for (int i = 0; i < 3; i++) {
        network_produce(network, 1, NULL);
    }
    network_run(network, 1000);
    ck_assert_uint_eq(network->nodes[2].held[2], 3);
    ck_assert_uint_eq(network->nodes[0].held[2], 0);
    network_stop(network, 1);
    network->nodes[1].held[2] = 1;
    network_block(network, 1, 0, false);
    network->is_dark[2][1] = true;
    network_start(network, 1);
    network_run(network, 8000);
    struct reason why = {0};
    ck_assert(!replica_may_produce(network->nodes[1].replica, &why));
    ck_assert_msg(strstr(why.text, "actor 3") && strstr(why.text, "wait"), "%s", why.text);
    struct replica_event event = {.kind = REPLICA_COMMAND,
                                  .command = {.token = 1, .kind = COMMAND_RESCUE}};
    network_step(network, 1, &event);
    ck_assert_int_eq(network->nodes[1].answer, ERR_INVALID); // it can still come
    network_stop(network, 2);
    network_run(network, 8000);
    ck_assert(!replica_may_produce(network->nodes[1].replica, &why));
    ck_assert_msg(strstr(why.text, "node:2") && strstr(why.text, "start it") &&
                      strstr(why.text, "weir cluster retire 3, then weir cluster rescue"),
                  "%s", why.text);
    struct replica_event retire = {
        .kind = REPLICA_COMMAND,
        .command = {.token = 2, .kind = COMMAND_RETIRE, .actor = 3, .is_forced = true}};
    network_step(network, 0, &retire);
    network_run(network, 8000);
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    event.command.token = 3;
    network_step(network, 1, &event);
    ck_assert(network_run_until(network, all_produce, 60000));
    ck_assert_uint_eq(network->nodes[1].actor, 4);
    network_produce(network, 1, NULL);
    network_run(network, 8000);
    ck_assert_msg(network->nodes[1].answer == 0, "%s", network->nodes[1].answer_text.text);
    ck_assert_uint_eq(network_held(network, 0, 4), network_held(network, 1, 4));
    network_free(network);
}
END_TEST

START_TEST(every_member_is_compared)
{
    struct network *network = network_of(3);
    network_block(network, 1, 0, true); // only node 2 gets what node 1 produces
    network_block(network, 0, 2, true);
    network_run(network, 5000);
    network_produce(network, 1, NULL);
    network_run(network, 1000);
    ck_assert_uint_eq(network->nodes[2].held[2], 1);
    ck_assert_uint_eq(network->nodes[0].held[2], 0);
    network_stop(network, 1);
    network->nodes[1].held[2] = 0;
    network_block(network, 1, 0, false);
    network_block(network, 1, 2, true);
    network_start(network, 1);
    network_run(network, 3000);
    ck_assert(!may_produce(network, 1)); // node 0 has answered, it holds nothing
    network_block(network, 1, 2, false);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert_uint_eq(network->nodes[1].held[2], 1);
    network_free(network);
}
END_TEST

START_TEST(clock_goes_above_the_promise_that_others_remember)
{
    struct network *network = network_of(3);
    network_produce(network, 1, NULL);
    network_run(network, 5000);
    uint64_t promised = network->nodes[1].promise.counter;
    ck_assert_uint_gt(promised, 0);
    network_stop(network, 1);
    network->nodes[1].clock = 0;
    network_start(network, 1);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert_uint_ge(network->nodes[1].clock, promised);
    network_free(network);
}
END_TEST

START_TEST(restarts_are_no_copies)
{
    struct network *network = network_of(3);
    for (int i = 0; i < 40; i++) {
        network_stop(network, 1);
        network_run(network, i % 3 == 0 ? 3000 : 10);
        network_start(network, 1);
        network_run(network, i % 2 == 0 ? 3000 : 20);
    }
    ck_assert(network_run_until(network, all_produce, 20000));
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(replica_alarms(network->nodes[i].replica)->count, 0);
    }
    network_free(network);
}
END_TEST

static bool is_copy_known(struct network *network)
{
    return has_alarm(network, 1, "copy") && has_alarm(network, 0, "copy");
}

START_TEST(nothing_is_promised_before_the_own_strand_is_compared)
{
    struct network *network = network_of(3);
    network_stop(network, 2);
    network_produce(network, 1, NULL);
    network_run(network, 3000);
    uint64_t lost = network_held(network, 0, 2);
    ck_assert_uint_gt(lost, 0);
    network_stop(network, 1);
    network->nodes[1].held[2] = 0; // node 0 alone has it
    network_block(network, 0, 1, true);
    network_block(network, 0, 2, true);
    network_start(network, 1);
    network_start(network, 2);
    network_run(network, 3000); // start_wait is not over
    ck_assert(!may_produce(network, 1));
    ck_assert_uint_lt(replica_frontier(network->nodes[2].replica), lost);
    for (uint32_t i = 0; i < replica_members_count(network->nodes[2].replica); i++) {
        struct replica_member member;
        replica_member_at(network->nodes[2].replica, i, &member);
        ck_assert(member.actor != 2 || member.promised < lost);
    }
    network_free(network);
}
END_TEST

START_TEST(node_that_lost_its_table_of_members_is_no_founder)
{
    struct network *network = network_of(3);
    network_produce(network, 1, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_run(network, 2000);
    network_stop(network, 1);
    network->nodes[1].held[1] = 0; // all the events about members
    network_block(network, 1, 0, true);
    network_block(network, 1, 2, true);
    network_start(network, 1);
    network_run(network, 20000);
    ck_assert(!may_produce(network, 1));
    ck_assert_uint_eq(replica_frontier(network->nodes[1].replica), 0);
    ck_assert(has_alarm(network, 1, "members_lost"));
    network_block(network, 1, 0, false);
    network_block(network, 1, 2, false);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert(network_run_until(network, network_is_level, 20000));
    ck_assert_uint_gt(replica_frontier(network->nodes[1].replica), 0);
    ck_assert(!has_alarm(network, 1, "members_lost"));
    network_free(network);
}
END_TEST

START_TEST(retired_node_that_lost_an_admission_can_still_leave)
{
    struct network *network = network_of(3);
    struct replica_event leave = {.kind = REPLICA_COMMAND,
                                  .command = {.kind = COMMAND_LEAVE, .token = 1}};
    network_run(network, 2000);
    network_step(network, 2, &leave);
    network_run(network, 10000);
    network_stop(network, 2);
    network->strands[1].events[0].kind = 0; // the admission of actor 2 cannot be read
    network_start(network, 2);
    network_run(network, 10000);
    ck_assert(has_alarm(network, 2, "members_lost") && has_alarm(network, 2, "retired"));
    network->nodes[2].has_answer = false;
    network_step(network, 2, &leave);
    network_run(network, 10000);
    ck_assert(network->nodes[2].has_answer);
    ck_assert_msg(network->nodes[2].answer == 0, "%s", network->nodes[2].answer_text.text);
    network_free(network);
}
END_TEST

START_TEST(new_admission_does_not_make_up_for_a_lost_one)
{
    struct network *network = network_of(3);
    network_run(network, 2000);
    for (int i = 0; i < 3; i++) {
        network_stop(network, i);
    }
    struct member_event *admission = &network->strands[1].events[1];
    admission->actor = 4; // instead of 3
    admission->node.bytes[0] ^= 1;
    network_start(network, 0);
    ck_assert(has_alarm(network, 0, "members_lost"));
    network_free(network);
}
END_TEST

START_TEST(restored_directory_is_a_copy_and_takes_its_events_back)
{
    struct network *network = network_of(3);
    struct network_node *node = &network->nodes[1];
    struct run run = node->run;
    uint64_t runs[RUNS_REMEMBERED_MAX];
    memcpy(runs, node->runs, sizeof runs);
    uint32_t runs_count = node->runs_count;
    network_stop(network, 1); // the backup is taken here
    network_start(network, 1);
    ck_assert(network_run_until(network, all_produce, 20000));
    network_produce(network, 1, NULL);
    network_produce(network, 1, NULL);
    ck_assert(network_run_until(network, network_is_level, 20000));
    network_stop(network, 1);
    node->run = run;
    memcpy(node->runs, runs, sizeof runs);
    node->runs_count = runs_count;
    node->held[2] = 0;
    network_start(network, 1);
    ck_assert(network_run_until(network, is_copy_known, 20000));
    network_run(network, 10000);
    ck_assert(!may_produce(network, 1));
    ck_assert_uint_eq(node->held[2], 2);
    network_stop(network, 1); // it knows by itself after the next start
    network_start(network, 1);
    network_run(network, 10);
    ck_assert(has_alarm(network, 1, "copy"));
    network_free(network);
}
END_TEST

// Also one that never was: the greeting of a run that is over, read after the news of the next.
START_TEST(copy_that_is_stopped_is_forgotten)
{
    struct network *network = network_of(3);
    struct network_node *node = &network->nodes[1];
    struct network_node backup = *node;
    network_stop(network, 1);
    network_start(network, 1);
    ck_assert(network_run_until(network, all_produce, 20000));
    network_stop(network, 1);
    node->run = backup.run;
    memcpy(node->runs, backup.runs, sizeof node->runs);
    node->runs_count = backup.runs_count;
    network_start(network, 1);
    ck_assert(network_run_until(network, is_copy_known, 20000));
    network_stop(network, 1);
    network_run(network, 5000);
    ck_assert(!has_alarm(network, 0, "copy"));
    ck_assert(!has_alarm(network, 2, "copy"));
    network_free(network);
}
END_TEST

static bool all_have_actors(struct network *network)
{
    for (int i = 0; i < network->count; i++) {
        if (network->nodes[i].replica && network->nodes[i].actor == 0) {
            return false;
        }
    }
    return true;
}

// The founder gives actor 3 to the node. Both stop before the node is a member.
static void join_halfway(struct network *network, int node)
{
    network->nodes[node].wanted = 3;
    network_start(network, 0);
    network_start(network, node);
    ck_assert(network_run_until(network, all_have_actors, 20000));
    network_stop(network, 0);
    network_stop(network, node);
    network->nodes[node].wanted = 0;
}

static void forget_consents(struct network_node *node)
{
    while (node->records_count > 0) {
        free(node->records[--node->records_count].value);
    }
}

// The founder forgets its consent and gives the actor to another node, so no member event names it.
START_TEST(copy_alarm_ends_when_a_newcomer_gets_another_actor)
{
    struct network *network = network_new(4, test_seed(), false);
    struct network_node *founder = &network->nodes[0];
    struct network_node *newcomer = &network->nodes[1];
    struct network_node *copy = &network->nodes[2];
    founder->bootstrap = true;
    join_halfway(network, 1);
    forget_consents(founder);
    join_halfway(network, 3);
    *copy = *newcomer;
    copy->records_count = 0;
    network_block(network, 0, 1, true);
    network_block(network, 0, 2, true);
    network_start(network, 0);
    network_run(network, 6000);
    network_start(network, 1);
    network_start(network, 2);
    network_run(network, 500);
    ck_assert(has_alarm(network, 1, "copy"));
    network_stop(network, 2);
    network_block(network, 0, 1, false);
    network_run(network, 20000);
    ck_assert(all_produce(network));
    ck_assert_uint_ne(newcomer->actor, copy->actor);
    ck_assert(!has_alarm(network, 1, "copy"));
    network_free(network);
}
END_TEST

// Node 1 returns with a moved directory. Its actor has gone to node 3, which was retired since.
START_TEST(alarms_of_a_former_actor_end)
{
    struct network *network = network_new(4, test_seed(), false);
    network->nodes[0].bootstrap = true;
    join_halfway(network, 1);
    forget_consents(&network->nodes[0]);
    join_halfway(network, 3);
    network_start(network, 0);
    network_start(network, 2);
    network_start(network, 3);
    ck_assert(network_run_until(network, all_produce, 20000));
    network_stop(network, 3);
    struct replica_event retire = {.kind = REPLICA_COMMAND,
                                   .command = {.token = 1, .kind = COMMAND_RETIRE, .actor = 3}};
    network_step(network, 0, &retire);
    network_run(network, 5000);
    ck_assert(network->nodes[0].has_answer && network->nodes[0].answer == 0);
    network_stop(network, 2); // without its consent the newcomer gets no other actor
    network->nodes[1].is_restored = true;
    network_start(network, 1);
    network_run(network, 5000);
    network_start(network, 2);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert_uint_ne(network->nodes[1].actor, 3);
    ck_assert(!has_alarm(network, 1, _i == 0 ? "restored" : "retired"));
    network_free(network);
}
END_TEST

// Node 1 starts once more, and is then reverted to the time before that start.
static void revert_second(struct network *network)
{
    struct network_node *node = &network->nodes[1];
    struct run run = node->run;
    uint32_t runs_count = node->runs_count;
    uint64_t runs[RUNS_REMEMBERED_MAX];
    memcpy(runs, node->runs, sizeof runs);
    network_stop(network, 1);
    network_start(network, 1);
    ck_assert(network_run_until(network, all_produce, 20000));
    network_stop(network, 1);
    node->run = run;
    node->runs_count = runs_count;
    memcpy(node->runs, runs, sizeof runs);
}

START_TEST(copy_with_more_starts_than_its_original_stays_a_copy)
{
    struct network *network = network_of(3);
    revert_second(network);
    network_start(network, 1);
    network_stop(network, 1);
    network_start(network, 1);
    ck_assert(network_run_until(network, is_copy_known, 20000));
    network_run(network, 3000);
    network_stop(network, 1);
    network_run(network, 3000);
    network_start(network, 1);
    network_run(network, 5000);
    ck_assert(has_alarm(network, 0, "copy"));
    ck_assert(has_alarm(network, 2, "copy"));
    network_free(network);
}
END_TEST

START_TEST(rescue_calls_no_strand_intact_before_it_is_compared)
{
    struct network *network = network_of(3);
    revert_second(network);
    network_start(network, 1);
    struct replica_event event = {.kind = REPLICA_COMMAND};
    event.command = (struct replica_command){.token = 77, .kind = COMMAND_RESCUE};
    network_step(network, 1, &event);
    ck_assert(network->nodes[1].has_answer);
    ck_assert_int_eq(network->nodes[1].answer, ERR_BUSY);
    network_free(network);
}
END_TEST

START_TEST(node_of_which_another_run_is_known_stops_producing)
{
    struct network *network = network_of(3);
    network_stop(network, 1);
    struct peer_members members = {0};
    struct member_note note = {
        .node = network->nodes[1].node,
        .actor = 2,
        .run = {.number = network->nodes[1].run.number + 1, .random = 4711},
        .is_reachable = true,
    };
    members.entries = &note;
    members.count = 1;
    network_start(network, 1);
    network_run(network, 3000);
    ck_assert(may_produce(network, 1));
    struct peer_message message = {.kind = PEER_MEMBERS, .members = members};
    network_send(network, 0, 1, &message);
    network_run(network, 100);
    ck_assert(!may_produce(network, 1)); // another run of its actor is known
    ck_assert(has_alarm(network, 1, "copy"));
    network_free(network);
}
END_TEST

enum { UNHEARD = 1000000000 }; // above the ticks of four minutes, which no test here lasts

START_TEST(ids_of_a_node_that_was_always_alone_jump)
{
    for (int is_restored = 0; is_restored <= 1; is_restored++) {
        struct network *network = network_new(2, test_seed(), false);
        struct network_node *node = &network->nodes[0];
        node->bootstrap = true;
        network_start(network, 0);
        network_run(network, 100);
        network_produce(network, 0, NULL);
        network_stop(network, 0);
        node->clock_unheard = UNHEARD;
        node->is_restored = is_restored != 0;
        network_start(network, 0);
        network_run(network, 100);
        ck_assert(!may_produce(network, 0)); // its peer may have been a member
        ck_assert_uint_lt(node->clock, UNHEARD);
        network_run(network, 5100);
        ck_assert(may_produce(network, 0));
        ck_assert_uint_ge(node->clock, UNHEARD);
        ck_assert(!has_alarm(network, 0, "restored"));
        network_free(network);
    }
}
END_TEST

// The newcomer has a clock already, and is no member yet.
START_TEST(ids_do_not_jump_once_a_newcomer_was_consented_to)
{
    struct network_node backup;
    struct network *network = founder_alone(&backup);
    struct network_node *founder = &network->nodes[0];
    network->is_dark[0][1] = true;
    network_run(network, 10000);
    ck_assert_uint_ne(network->nodes[1].actor, 0);
    network_stop(network, 0);
    network_stop(network, 1);
    founder->clock_unheard = UNHEARD;
    network_start(network, 0);
    network_run(network, 10000);
    ck_assert(may_produce(network, 0));
    ck_assert_uint_lt(founder->clock, UNHEARD);
    network_free(network);
}
END_TEST

START_TEST(restored_member_waits_for_an_answer)
{
    struct network *network = network_of(3);
    for (int i = 0; i < 3; i++) {
        network_stop(network, i);
    }
    struct network_node *node = &network->nodes[1];
    node->is_restored = true;
    node->clock_unheard = UNHEARD;
    network_start(network, 1);
    network_run(network, 60000);
    ck_assert(!may_produce(network, 1));
    ck_assert(has_alarm(network, 1, "restored"));
    network_start(network, 2);
    network_run(network, 2000);
    ck_assert(!has_alarm(network, 1, "restored"));
    ck_assert(!may_produce(network, 1)); // the other one has its time
    network_run(network, 5000);
    ck_assert(may_produce(network, 1));
    ck_assert_uint_lt(node->clock, UNHEARD);
    network_free(network);
}
END_TEST

static bool one_produces(struct network *network)
{
    return may_produce(network, 1);
}

START_TEST(ids_of_a_cluster_that_was_restored_jump)
{
    for (int last = 0; last <= 1; last++) {
        struct network *network = network_of(3);
        for (int i = 0; i < 3; i++) {
            network_stop(network, i);
            network->nodes[i].is_restored = last == 0;
            network->nodes[i].is_last = last != 0;
            network->nodes[i].clock_unheard = UNHEARD;
        }
        network->nodes[1].clock_unheard = UNHEARD / 2; // it has forgotten the first events, too
        network_start(network, 0);
        network_start(network, 1);
        network_run(network, 4000);
        ck_assert(!may_produce(network, 0)); // the third one may have run on
        network_start(network, 2);
        ck_assert(network_run_until(network, all_produce, 20000));
        for (int i = 0; i < 3; i++) {
            ck_assert_uint_ge(network->nodes[i].clock, UNHEARD);
            ck_assert_uint_eq(replica_alarms(network->nodes[i].replica)->count, 0);
        }
        network_free(network);
    }
}
END_TEST

START_TEST(restored_member_believes_one_that_ran_on)
{
    struct network *network = network_of(3);
    for (int i = 0; i < 2; i++) {
        network_stop(network, i);
        network->nodes[i].is_restored = true;
        network->nodes[i].clock_unheard = UNHEARD;
        network_start(network, i);
    }
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert_uint_lt(network->nodes[0].clock, UNHEARD);
    ck_assert_uint_lt(network->nodes[1].clock, UNHEARD);
    network_free(network);
}
END_TEST

// The first one is started with --last-member and goes on before the second one asks it. Years of
// counters lie between what that one knows and where they go on.
START_TEST(restored_member_goes_on_above_one_that_has_jumped)
{
    const uint64_t unheard = 5 * COUNTER_JUMP_MAX;
    struct network *network = network_of(3);
    for (int i = 0; i < 3; i++) {
        network_stop(network, i);
        network->nodes[i].is_restored = true;
        network->nodes[i].is_last = i == 0;
        network->nodes[i].clock_unheard = unheard;
    }
    network_start(network, 0);
    network_run(network, 6000);
    ck_assert(may_produce(network, 0));
    network_start(network, 1);
    ck_assert(network_run_until(network, one_produces, 20000));
    ck_assert_uint_ge(network->nodes[1].clock, unheard);
    ck_assert(!has_alarm(network, 1, "counter_from_nowhere"));
    network_free(network);
}
END_TEST

START_TEST(last_member_waits_for_nobody_and_jumps)
{
    struct network *network = network_of(3);
    for (int i = 0; i < 3; i++) {
        network_stop(network, i);
    }
    struct network_node *node = &network->nodes[1];
    node->is_restored = true;
    node->is_last = true;
    node->clock_unheard = UNHEARD;
    network_start(network, 1);
    network_run(network, 5100);
    ck_assert(may_produce(network, 1));
    ck_assert_uint_ge(node->clock, UNHEARD);
    network_free(network);
}
END_TEST

START_TEST(last_member_that_is_answered_does_not_jump)
{
    struct network *network = network_of(3);
    network_stop(network, 1);
    struct network_node *node = &network->nodes[1];
    node->is_last = true;
    node->clock_unheard = UNHEARD;
    network_start(network, 1);
    ck_assert(network_run_until(network, all_produce, 20000));
    ck_assert_uint_lt(node->clock, UNHEARD);
    network_free(network);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("starting");
    suite_add(suite, first_start_of_all_compares_and_produces);
    suite_add(suite, node_alone_produces_after_start_wait);
    suite_add(suite, founder_with_peers_tries_them_for_start_wait);
    suite_add(suite, founder_restored_from_when_it_was_alone_does_not_produce);
    suite_add(suite, founder_restored_while_another_still_joins_does_not_produce);
    suite_add(suite, lost_tail_is_fetched_back_before_produce);
    suite_add(suite, lost_tail_that_nobody_can_send_is_given_up_by_rescue);
    suite_add(suite, every_member_is_compared);
    suite_add(suite, clock_goes_above_the_promise_that_others_remember);
    suite_add(suite, restarts_are_no_copies);
    suite_add(suite, nothing_is_promised_before_the_own_strand_is_compared);
    suite_add(suite, node_that_lost_its_table_of_members_is_no_founder);
    suite_add(suite, retired_node_that_lost_an_admission_can_still_leave);
    suite_add(suite, new_admission_does_not_make_up_for_a_lost_one);
    suite_add(suite, restored_directory_is_a_copy_and_takes_its_events_back);
    suite_add(suite, copy_that_is_stopped_is_forgotten);
    suite_add_loop(suite, alarms_of_a_former_actor_end, 0, 2);
    suite_add(suite, copy_alarm_ends_when_a_newcomer_gets_another_actor);
    suite_add(suite, copy_with_more_starts_than_its_original_stays_a_copy);
    suite_add(suite, rescue_calls_no_strand_intact_before_it_is_compared);
    suite_add(suite, node_of_which_another_run_is_known_stops_producing);
    suite_add(suite, ids_of_a_node_that_was_always_alone_jump);
    suite_add(suite, ids_do_not_jump_once_a_newcomer_was_consented_to);
    suite_add(suite, restored_member_waits_for_an_answer);
    suite_add(suite, ids_of_a_cluster_that_was_restored_jump);
    suite_add(suite, restored_member_believes_one_that_ran_on);
    suite_add(suite, restored_member_goes_on_above_one_that_has_jumped);
    suite_add(suite, last_member_waits_for_nobody_and_jumps);
    suite_add(suite, last_member_that_is_answered_does_not_jump);
    return check_main(suite);
}
