// Counters advance in ticks while a member is out of contact, and only then.

#include "proto/model/cluster/tick.h"
#include "replication/replica_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/replication/replica_network.h"

static struct network *running(int count)
{
    struct network *network = network_new(count, test_seed(), true);
    network_start_all(network);
    network_run(network, 3000);
    return network;
}

static int64_t tick_at(const struct network *network, int node)
{
    return (int64_t)tick_of(network->nodes[node].clock);
}

static void cut_off_first(struct network *network, bool is_cut)
{
    for (int node = 1; node < network->count; node++) {
        network_block(network, 0, node, is_cut);
    }
}

static void assert_near(int64_t tick, int64_t expected)
{
    ck_assert_int_ge(tick, expected - 1);
    ck_assert_int_le(tick, expected + 1);
}

START_TEST(a_healthy_cluster_and_a_single_node_never_tick)
{
    for (int count = 1; count <= 5; count += 2) {
        struct network *network = running(count);
        network_run(network, 60000);
        ck_assert_int_eq(tick_at(network, 0), 0);
        ck_assert_uint_eq(replica_ticking_counter(network->nodes[0].replica, network->now), 0);
        network_free(network);
    }
}
END_TEST

START_TEST(both_sides_tick_once_a_second_until_they_meet)
{
    struct network *network = running(3);
    cut_off_first(network, true);
    for (int second = 1; second <= 100; second++) {
        network_run(network, 1000);
        assert_near(tick_at(network, 0), second);
        assert_near(tick_at(network, 1), tick_at(network, 0));
    }
    cut_off_first(network, false);
    network_run(network, 4000);
    int64_t last = tick_at(network, 0);
    network_run(network, 30000);
    ck_assert_int_eq(tick_at(network, 0), last);
    ck_assert_int_eq(tick_at(network, 1), last);
    network_free(network);
}
END_TEST

// That member may be ticking, and its notes wait behind the message.
START_TEST(a_large_message_in_transit_is_no_contact)
{
    struct network *network = running(2);
    const link_id link = link_of_actor(network->nodes[0].replica, 2)->id;
    network->nodes[1].is_frozen = true;
    for (int step = 0; step < 60; step++) {
        network_run(network, 100);
        network_step(network, 0, &(struct replica_event){.kind = REPLICA_TRANSIT, .transit = link});
    }
    ck_assert_uint_eq(link_of_actor(network->nodes[0].replica, 2)->id, link);
    assert_near(tick_at(network, 0), 6);
    network_free(network);
}
END_TEST

START_TEST(a_frozen_member_makes_up_for_its_ticks)
{
    struct network *network = running(2);
    network->nodes[0].is_frozen = true;
    network_run(network, 12000);
    cut_off_first(network, true);
    network->nodes[0].is_frozen = false;
    network_step(network, 0, &(struct replica_event){.kind = REPLICA_TICK});
    assert_near(tick_at(network, 0), tick_at(network, 1));
    ck_assert_int_ge(tick_at(network, 0), 11);
    network_free(network);
}
END_TEST

static int64_t lead_after_start_alone(struct network *network, int64_t down_ms)
{
    network_stop(network, 0);
    cut_off_first(network, true);
    network_run(network, down_ms);
    network_start(network, 0);
    network_run(network, 10000);
    ck_assert(may_produce(network, 0));
    int64_t lead = tick_at(network, 0) - tick_at(network, 1);
    network_free(network);
    return lead;
}

START_TEST(a_crashed_member_that_starts_alone_is_at_most_10_s_ahead)
{
    struct network *network = running(3);
    network_run(network, 26000);
    int64_t lead = lead_after_start_alone(network, 300000);
    ck_assert_int_ge(lead, 0);
    ck_assert_int_le(lead, 10);
}
END_TEST

START_TEST(a_member_that_stops_cleanly_and_starts_alone_is_level)
{
    struct network *network = running(3);
    network_run(network, 26000);
    network_step(network, 0,
                 &(struct replica_event){.kind = REPLICA_LOG_STATE, .log.is_stopping = true});
    network_run(network, 10);
    assert_near(lead_after_start_alone(network, 300000), 0);
}
END_TEST

START_TEST(a_member_that_crashes_during_a_cut_is_level)
{
    struct network *network = running(3);
    network_run(network, 21000);
    cut_off_first(network, true);
    network_run(network, 4000);
    assert_near(lead_after_start_alone(network, 300000), 0);
}
END_TEST

START_TEST(members_that_start_together_do_not_count_their_downtime)
{
    struct network *network = running(3);
    for (int node = 0; node < 3; node++) {
        network_stop(network, node);
    }
    network_run(network, 300000);
    network_start_all(network);
    network_run(network, 10000);
    ck_assert_int_eq(tick_at(network, 0), 0);
    network_free(network);
}
END_TEST

static bool first_produces(struct network *network)
{
    return may_produce(network, 0);
}

START_TEST(a_member_that_is_cut_off_while_it_starts_makes_up_for_its_ticks)
{
    struct network *network = running(3);
    network_stop(network, 0);
    network_block(network, 0, 2, true);
    network_run(network, 20000);
    network_start(network, 0);
    network_run(network, 1000);
    assert_near(tick_at(network, 0), tick_at(network, 1));
    cut_off_first(network, true);
    ck_assert(network_run_until(network, first_produces, 10000));
    assert_near(tick_at(network, 0), tick_at(network, 1));
    network_free(network);
}
END_TEST

START_TEST(the_tick_of_a_member_that_is_starting_too_is_not_the_present_one)
{
    struct network *network = running(3);
    network_block(network, 0, 2, true);
    network_block(network, 1, 2, true);
    for (int node = 0; node < 2; node++) {
        network_run(network, 5000);
        network_stop(network, node);
    }
    network_run(network, 300000);
    network_start(network, 0);
    network_run(network, 2000);
    network_start(network, 1);
    ck_assert(network_run_until(network, first_produces, 10000));
    assert_near(tick_at(network, 0), tick_at(network, 2));
    network_free(network);
}
END_TEST

// Node 0 starts, hears only node 2, and then nobody for three seconds.
static void restart_first_and_lose_its_witness(struct network *network)
{
    network_stop(network, 0);
    network_block(network, 0, 1, true);
    network_start(network, 0);
    network_run(network, 500);
    cut_off_first(network, true);
    network_run(network, 3200);
}

static void assert_level_when_second_answers(struct network *network)
{
    network_block(network, 0, 1, false);
    ck_assert(network_run_until(network, first_produces, 10000));
    ck_assert(!network->nodes[0].replica->starting.lacks_answers);
    assert_near(tick_at(network, 0), tick_at(network, 2));
    network_free(network);
}

// The other member has had its answer before the restart, so it does not ask again.
START_TEST(a_starting_member_is_no_witness_even_if_it_does_not_ask)
{
    struct network *network = running(3);
    network_block(network, 1, 2, true);
    network_run(network, 5000);
    network_stop(network, 1);
    network_start(network, 1);
    network_run(network, 300);
    restart_first_and_lose_its_witness(network);
    assert_level_when_second_answers(network);
}
END_TEST

START_TEST(seconds_without_a_witness_are_not_added_to_a_newer_tick)
{
    struct network *network = running(3);
    restart_first_and_lose_its_witness(network);
    network_stop(network, 1);
    network_block(network, 1, 2, true);
    network_start(network, 1);
    assert_level_when_second_answers(network);
}
END_TEST

START_TEST(a_witness_that_restarts_is_none_any_more)
{
    struct network *network = running(3);
    network_stop(network, 0);
    network_block(network, 0, 2, true);
    network_block(network, 1, 2, true);
    network_run(network, 5000);
    network_start(network, 0);
    network_run(network, 500);
    network_stop(network, 1);
    network_run(network, 3000);
    network_start(network, 1);
    ck_assert(network_run_until(network, first_produces, 10000));
    assert_near(tick_at(network, 0), tick_at(network, 2));
    network_free(network);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ticks");
    suite_add(suite, a_healthy_cluster_and_a_single_node_never_tick);
    suite_add(suite, both_sides_tick_once_a_second_until_they_meet);
    suite_add(suite, a_large_message_in_transit_is_no_contact);
    suite_add(suite, a_frozen_member_makes_up_for_its_ticks);
    suite_add(suite, a_crashed_member_that_starts_alone_is_at_most_10_s_ahead);
    suite_add(suite, a_member_that_stops_cleanly_and_starts_alone_is_level);
    suite_add(suite, a_member_that_crashes_during_a_cut_is_level);
    suite_add(suite, members_that_start_together_do_not_count_their_downtime);
    suite_add(suite, a_member_that_is_cut_off_while_it_starts_makes_up_for_its_ticks);
    suite_add(suite, the_tick_of_a_member_that_is_starting_too_is_not_the_present_one);
    suite_add(suite, a_starting_member_is_no_witness_even_if_it_does_not_ask);
    suite_add(suite, seconds_without_a_witness_are_not_added_to_a_newer_tick);
    suite_add(suite, a_witness_that_restarts_is_none_any_more);
    return check_main(suite);
}
