// A newcomer whose actor goes to another node before its admission is an event, and copies
// that ask for a new actor.

#include <stdlib.h>
#include <string.h>

#include "replication/replica_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/replication/replica_network.h"

enum { MEMBER, NEWCOMER, JOIN_MS = 20000 };

static void run_until_next_actor(struct network *network)
{
    uint16_t before = network->nodes[NEWCOMER].actor;
    for (int ms = 0; network->nodes[NEWCOMER].actor == before; ms++) {
        ck_assert_msg(ms < JOIN_MS, "%s", replica_phase(network->nodes[NEWCOMER].replica));
        network_run(network, 1);
    }
}

// Restarts the member with all of its consents given to another node.
static void give_actor_away(struct network *network)
{
    struct network_node *member = &network->nodes[MEMBER];
    network_stop(network, MEMBER);
    for (uint32_t i = 0; i < member->records_count; i++) {
        struct network_record *record = &member->records[i];
        if (memcmp(record->key, "consent/", strlen("consent/")) == 0) {
            memset(record->value, 0xee, record->value_length);
        }
    }
    network_start(network, MEMBER);
}

static bool has_joined(struct network *network)
{
    struct reason why = {0};
    return replica_may_produce(network->nodes[NEWCOMER].replica, &why);
}

static void restart_as_copy(struct network *network, int node)
{
    network_stop(network, node);
    network->nodes[node].run.number = 0; // the members remember another first run
    network->nodes[node].runs_count = 0;
    network_start(network, node);
    network_run(network, JOIN_MS);
    ck_assert(starting_is_copy(network->nodes[node].replica));
}

static void rescue(struct network *network, int node)
{
    struct replica_event event = {.kind = REPLICA_COMMAND,
                                  .command = {.token = 1, .kind = COMMAND_RESCUE}};
    network_step(network, node, &event);
    ck_assert_msg(!network->nodes[node].has_answer, "%s", network->nodes[node].answer_text.text);
}

START_TEST(newcomer_can_forgive_the_jump_of_a_restored_member)
{
    struct network *network = network_new(2, test_seed(), false);
    network->nodes[MEMBER].bootstrap = true;
    network_start_all(network);
    run_until_next_actor(network);
    network_stop(network, MEMBER);
    network->nodes[MEMBER].is_last = true;
    network->nodes[MEMBER].clock_unheard = 5 * COUNTER_JUMP_MAX;
    network_start(network, MEMBER);
    ck_assert(!network_run_until(network, has_joined, JOIN_MS));
    struct replica_event forgive = {.kind = REPLICA_COMMAND,
                                    .command = {.token = 1, .kind = COMMAND_FORGIVE, .actor = 1}};
    network_step(network, NEWCOMER, &forgive);
    network_step(network, NEWCOMER, &forgive); // a repeat succeeds too
    ck_assert(network_run_until(network, has_joined, JOIN_MS));
    ck_assert(network->nodes[NEWCOMER].has_answer && network->nodes[NEWCOMER].answer == 0);
    network_free(network);
}
END_TEST

START_TEST(rescue_gives_no_frontier_to_a_node_that_never_finished_joining)
{
    struct network *network = network_new(2, test_seed(), false);
    struct network_node *newcomer = &network->nodes[NEWCOMER];
    network->nodes[MEMBER].bootstrap = true;
    network_start_all(network);
    run_until_next_actor(network);
    struct network_record *record = newcomer->records;
    while (memcmp(record->key, "joining", strlen("joining")) != 0) {
        ck_assert(++record < newcomer->records + newcomer->records_count);
    }
    struct network_record joining = *record;
    joining.value = malloc(joining.value_length);
    ck_assert_ptr_nonnull(joining.value);
    memcpy(joining.value, record->value, joining.value_length);
    network_run(network, JOIN_MS);

    // The disk goes back to before the node knew all members.
    restart_as_copy(network, NEWCOMER);
    network_stop(network, MEMBER);
    network_stop(network, NEWCOMER);
    newcomer->records[newcomer->records_count++] = joining;
    network_start(network, NEWCOMER);
    ck_assert(joining_is_settling(newcomer->replica));
    rescue(network, NEWCOMER);
    network_run(network, 1000);
    for (uint16_t actor = 1; actor <= 2; actor++) {
        promises_restore(newcomer->replica, &(struct promise){.actor = actor, .counter = 9});
    }
    ck_assert_uint_eq(replica_frontier(newcomer->replica), 0);
    network_free(network);
}
END_TEST

START_TEST(two_copies_are_rescued_together)
{
    struct network *network = network_new(3, test_seed(), true);
    network_start_all(network);
    ck_assert(network_run_until(network, all_produce, JOIN_MS));
    restart_as_copy(network, 1);
    restart_as_copy(network, 2);
    rescue(network, 1);
    bool is_advised = false;
    for (int ms = 0; ms < JOIN_MS; ms += 10) {
        network_run(network, 10);
        const char *phase = replica_phase(network->nodes[1].replica);
        ck_assert_ptr_null(strstr(phase, "this data directory"));
        is_advised |= strstr(phase, "weir cluster rescue on the copy") != NULL;
    }
    ck_assert(is_advised);
    rescue(network, 2);
    ck_assert(network_run_until(network, all_produce, 3 * JOIN_MS));
    network_free(network);
}
END_TEST

START_TEST(copy_is_rescued_while_a_newcomer_waits_for_its_consent)
{
    struct network *network = network_new(3, test_seed(), false);
    network->nodes[0].bootstrap = true;
    network_start(network, 0);
    network_start(network, 1);
    network_run(network, JOIN_MS);
    restart_as_copy(network, 1);
    network_start(network, 2);
    network_run(network, JOIN_MS);
    ck_assert_uint_eq(network->nodes[2].actor, 0); // a mere copy cannot consent
    rescue(network, 1);
    ck_assert(network_run_until(network, all_produce, 3 * JOIN_MS));
    network_free(network);
}
END_TEST

START_TEST(newcomer_asks_for_another_actor_each_time_it_loses_one)
{
    struct network *network = network_new(2, test_seed(), false);
    network->latency_ms = 10;
    network->nodes[MEMBER].bootstrap = true;
    network_start(network, MEMBER);
    network_run(network, 100);
    network_start(network, NEWCOMER);
    run_until_next_actor(network);
    for (int losses = 0; losses < 3; losses++) {
        give_actor_away(network);
        run_until_next_actor(network);
    }
    ck_assert(network_run_until(network, has_joined, JOIN_MS));
    ck_assert_uint_eq(replica_members_count(network->nodes[MEMBER].replica), 2);
    network_free(network);
}
END_TEST

START_TEST(node_cannot_leave_by_the_seal_of_another_node)
{
    for (int is_anothers = 0; is_anothers < 2; is_anothers++) {
        struct network *network = network_new(3, test_seed(), true);
        struct network_node *node = &network->nodes[2];
        struct member_event *admissions = network->strands[1].events;
        struct replica_event leave = {.kind = REPLICA_COMMAND,
                                      .command = {.kind = COMMAND_LEAVE, .token = 1}};
        network_start_all(network);
        network_run(network, 5000);
        network_step(network, 2, &leave);
        network_run(network, 10000);
        network_stop(network, 2);
        admissions[0].kind = 0; // the admission of actor 2 cannot be read
        if (is_anothers) {
            memset(&admissions[1].node, 0xee, sizeof admissions[1].node);
        } else {
            admissions[1].kind = 0; // nor can the node's own
        }
        network_start(network, 2);
        ck_assert(!joining_knows_members(node->replica));
        node->has_answer = false;
        network_step(network, 2, &leave);
        ck_assert_int_eq(node->has_answer && node->answer == ERR_BUSY, is_anothers);
        network_free(network);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replication/joining_again");
    suite_add(suite, newcomer_can_forgive_the_jump_of_a_restored_member);
    suite_add(suite, rescue_gives_no_frontier_to_a_node_that_never_finished_joining);
    suite_add(suite, two_copies_are_rescued_together);
    suite_add(suite, copy_is_rescued_while_a_newcomer_waits_for_its_consent);
    suite_add(suite, newcomer_asks_for_another_actor_each_time_it_loses_one);
    suite_add(suite, node_cannot_leave_by_the_seal_of_another_node);
    return check_main(suite);
}
