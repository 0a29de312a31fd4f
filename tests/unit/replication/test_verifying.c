// `weir cluster verify` asks every member, and reports those that do not answer.

#include "tests/unit/check_main.h"
#include "tests/unit/replication/running_network.h"

static void verify(struct network *network, int node)
{
    network->nodes[node].has_answer = false;
    struct replica_event event = {.kind = REPLICA_COMMAND,
                                  .command = {.kind = COMMAND_VERIFY, .token = 1}};
    network_step(network, node, &event);
}

static bool first_has_answer(struct network *network)
{
    return network->nodes[0].has_answer;
}

static int verdict_on(const struct network *network, int of)
{
    struct replica_member member;
    replica_member_at(network->nodes[0].replica, (uint32_t)of, &member);
    return (int)member.verified;
}

START_TEST(verify_asks_all_and_waits_for_nobody_for_long)
{
    struct network *network = network_of(3);
    verify(network, 0);
    ck_assert(network_run_until(network, first_has_answer, 500));
    ck_assert_str_eq(network->nodes[0].answer_text.text, "2 of 2 other members answered");
    network->nodes[2].is_frozen = true;
    verify(network, 0);
    ck_assert(network_run_until(network, first_has_answer, 2100));
    ck_assert_str_eq(network->nodes[0].answer_text.text, "1 of 2 other members answered");
    ck_assert_int_eq(verdict_on(network, 1), VERIFIED_EQUAL);
    ck_assert_int_eq(verdict_on(network, 2), VERIFIED_UNKNOWN);
    network->nodes[2].is_frozen = false;
    network_run(network, 5000);
    ck_assert_int_eq(verdict_on(network, 2), VERIFIED_EQUAL);
    network_free(network);
}
END_TEST

START_TEST(who_has_gone_since_it_answered_is_not_equal)
{
    struct network *network = network_of(3);
    verify(network, 0);
    ck_assert(network_run_until(network, first_has_answer, 500));
    network_stop(network, 2);
    network_run(network, 100);
    verify(network, 0);
    ck_assert(network_run_until(network, first_has_answer, 2100));
    ck_assert_int_eq(verdict_on(network, 1), VERIFIED_EQUAL);
    ck_assert_int_eq(verdict_on(network, 2), VERIFIED_UNKNOWN);
    network_free(network);
}
END_TEST

enum { LARGE = 24, ASKED = 20 };

static bool asked_has_answer(struct network *network)
{
    return network->nodes[ASKED].has_answer;
}

static void assert_verified(struct network *network, int stopped)
{
    for (uint32_t i = 0; i < replica_members_count(network->nodes[ASKED].replica); i++) {
        struct replica_member member;
        replica_member_at(network->nodes[ASKED].replica, i, &member);
        int expected = (int)i == stopped ? VERIFIED_UNKNOWN : VERIFIED_EQUAL;
        ck_assert_msg((int)member.verified == expected, "actor %u: %d", member.actor,
                      (int)member.verified);
    }
}

START_TEST(verify_asks_members_without_a_link)
{
    struct network *network = network_of(LARGE);
    network_run(network, 20000);
    ck_assert_int_lt(network_links(network, ASKED), LARGE - 1);
    verify(network, ASKED);
    ck_assert(network_run_until(network, asked_has_answer, 10000));
    ck_assert_str_eq(network->nodes[ASKED].answer_text.text, "23 of 23 other members answered");
    assert_verified(network, -1);
    network_stop(network, 5);
    network_run(network, 20000); // what was said has been forgotten
    verify(network, ASKED);
    ck_assert(network_run_until(network, asked_has_answer, 10000));
    ck_assert_str_eq(network->nodes[ASKED].answer_text.text, "22 of 23 other members answered");
    assert_verified(network, 5);
    network_run(network, 20000);
    ck_assert_int_lt(network_links(network, ASKED), LARGE - 2);
    network_free(network);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("verifying");
    suite_add(suite, verify_asks_all_and_waits_for_nobody_for_long);
    suite_add(suite, who_has_gone_since_it_answered_is_not_equal);
    suite_add(suite, verify_asks_members_without_a_link);
    return check_main(suite);
}
