// Forks beside changes of the members: the only member with the other history is retired during the
// search, or that history has admitted or retired a member.

#include "replication/replica_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/replication/running_network.h"

enum { WITNESS, OTHER, OWNER, ACTOR = OWNER + 1, LENGTH = 20, COMMON = 4 };

static uint64_t end_of_chunks(const struct network *network, uint32_t count)
{
    return network->strands[ACTOR].counters[count - 1];
}

static struct fork_search *search_at(const struct network *network, int node)
{
    return fork_search_of(network->nodes[node].replica, ACTOR);
}

static bool owner_searches(struct network *network)
{
    return search_at(network, OWNER) != NULL;
}

static bool witness_searches(struct network *network)
{
    return search_at(network, WITNESS) != NULL;
}

// All nodes are stopped. OTHER has different chunks of the owner's strand after the common ones.
static struct network *with_two_histories(int count)
{
    struct network *network = network_of(count);
    for (uint32_t i = 0; i < LENGTH; i++) {
        network_produce(network, OWNER, NULL);
    }
    ck_assert(network_run_until(network, network_is_level, 20000));
    for (int i = 0; i < count; i++) {
        network_stop(network, i);
    }
    network->nodes[OTHER].branch[ACTOR] = 1;
    network->nodes[OTHER].common[ACTOR] = end_of_chunks(network, COMMON);
    return network;
}

// The owner has begun its search and runs alone. All members but OTHER hold so many chunks.
static struct network *with_interrupted_search(int count, uint32_t held)
{
    struct network *network = with_two_histories(count);
    for (int i = 0; i < count; i++) {
        network->nodes[i].held[ACTOR] = i == OWNER || i == OTHER ? LENGTH : held;
    }
    network->is_dark_actor[ACTOR] = true; // this network ignores the limits of senders
    network_start(network, OTHER);
    network_start(network, OWNER);
    ck_assert(network_run_until(network, owner_searches, 20000));
    network_stop(network, OTHER);
    return network;
}

static void retire_other(struct network *network)
{
    const struct member_event retired = {.kind = MEMBER_RETIRED, .actor = OTHER + 1};
    network_produce(network, WITNESS, &retired);
    network_run(network, 20000);
}

static void expect_fork_after(const struct network *network, uint32_t chunks)
{
    ck_assert_ptr_null(search_at(network, OWNER));
    ck_assert_uint_eq(strand_limit(network->nodes[OWNER].replica, ACTOR, LIMIT_FORKED),
                      end_of_chunks(network, chunks));
}

// Node `count - 1` holds the most of the strand, and is the last to start.
static void search_with_late_member(int count)
{
    struct network *network = with_interrupted_search(count, COMMON - 2);
    network->nodes[count - 1].held[ACTOR] = COMMON;
    network_start(network, WITNESS);
    for (int i = OWNER + 1; i < count - 1; i++) {
        network_start(network, i);
    }
    network_run(network, 10000);
    retire_other(network);
    ck_assert(owner_searches(network));
    network_start(network, count - 1);
    network_run(network, 20000);
    expect_fork_after(network, COMMON);
    network_free(network);
}

START_TEST(owner_hears_all_members_before_it_continues)
{
    search_with_late_member(4);
}
END_TEST

START_TEST(owner_dials_the_members_of_a_large_cluster)
{
    search_with_late_member(30);
}
END_TEST

START_TEST(events_that_were_accepted_alone_stay_in_the_branch)
{
    for (int has_second_pass = 0; has_second_pass < 2; has_second_pass++) {
        struct network *network = with_interrupted_search(3, LENGTH - 2);
        network_start(network, WITNESS);
        network_run(network, 10000);
        network->nodes[OWNER].replica->forking.unconfirmed.above =
            (struct event_id){.counter = end_of_chunks(network, COMMON), .actor = ACTOR};
        if (has_second_pass) { // as if OTHER had answered from an empty range of unknown start
            search_at(network, OWNER)->swept = end_of_chunks(network, LENGTH / 2);
            search_at(network, OWNER)->low = end_of_chunks(network, LENGTH / 2);
        }
        retire_other(network);
        expect_fork_after(network, COMMON);
        network_free(network);
    }
}
END_TEST

START_TEST(another_member_ends_its_search_and_takes_the_strand_again)
{
    struct network *network = with_two_histories(3);
    network_start(network, WITNESS);
    network_start(network, OTHER);
    ck_assert(network_run_until(network, witness_searches, 20000));
    network_stop(network, OTHER);
    network_start(network, OWNER);
    ck_assert(network_run_until(network, all_produce, 20000));
    network_produce(network, OWNER, NULL);
    network_run(network, 10000);
    ck_assert(witness_searches(network) && !network_is_level(network));
    retire_other(network);
    ck_assert(network_is_level(network));
    ck_assert_uint_eq(replica_alarms(network->nodes[WITNESS].replica)->count, 0);
    network_free(network);
}
END_TEST

START_TEST(another_member_finds_the_fork_again_if_the_owner_has_the_other_history)
{
    struct network *network = with_two_histories(3);
    network->nodes[OWNER].branch[ACTOR] = 1;
    network->nodes[OWNER].common[ACTOR] = end_of_chunks(network, COMMON);
    network_start(network, WITNESS);
    network_start(network, OTHER);
    ck_assert(network_run_until(network, witness_searches, 20000));
    network_stop(network, OTHER);
    network_run(network, 10000);
    retire_other(network);
    network_start(network, OWNER);
    network_run(network, 10000);
    ck_assert_uint_eq(replica_send_limit(network->nodes[WITNESS].replica, ACTOR),
                      end_of_chunks(network, COMMON));
    expect_fork_after(network, COMMON);
    network_free(network);
}
END_TEST

// The stopped members other than the owner get one more event of the actor.
static void add_to_other_history(struct network *network, uint16_t actor, struct member_event event)
{
    struct network_strand *strand = &network->strands[actor];
    uint64_t counter = ++network->nodes[OWNER].clock;
    event.id = (struct event_id){.counter = counter, .actor = actor};
    strand->counters[strand->length] = counter;
    strand->events[strand->length++] = event;
    network->nodes[WITNESS].held[actor] = network->nodes[OTHER].held[actor] = strand->length;
}

static bool owner_knows_the_fork(struct network *network)
{
    return strand_limit_of(network->nodes[OWNER].replica, ACTOR, LIMIT_FORKED) &&
           !owner_searches(network);
}

static bool owner_has_answer(struct network *network)
{
    return network->nodes[OWNER].has_answer;
}

static struct network *with_forked_owner(int count)
{
    struct network *network = with_two_histories(count);
    network->nodes[WITNESS].branch[ACTOR] = 1;
    network->nodes[WITNESS].common[ACTOR] = end_of_chunks(network, COMMON);
    return network;
}

static void start_and_rescue(struct network *network)
{
    for (int i = 0; i <= OWNER; i++) {
        network_start(network, i);
    }
    ck_assert(network_run_until(network, owner_knows_the_fork, 20000));
    struct replica_event rescue = {.kind = REPLICA_COMMAND,
                                   .command = {.kind = COMMAND_RESCUE, .token = 1}};
    network_step(network, OWNER, &rescue);
    ck_assert(network_run_until(network, owner_has_answer, 60000));
    ck_assert_msg(network->nodes[OWNER].answer == 0, "%s", network->nodes[OWNER].answer_text.text);
    ck_assert_uint_eq(network->nodes[OWNER].reissued_above, end_of_chunks(network, COMMON));
    ck_assert(network_run_until(network, all_produce, 20000));
}

START_TEST(rescue_does_not_wait_for_an_admission_in_the_other_history)
{
    enum { VISITOR = 9 };
    struct network *network = with_forked_owner(3);
    const struct member_event admitted = {
        .kind = MEMBER_ADMITTED, .actor = VISITOR, .node = {{9}}, .by = network->nodes[OWNER].node};
    add_to_other_history(network, ACTOR, admitted);
    add_to_other_history(network, VISITOR, (struct member_event){0});
    const struct member_event retired = {
        .kind = MEMBER_RETIRED, .actor = VISITOR, .seal = network->strands[VISITOR].counters[0]};
    add_to_other_history(network, ACTOR, retired);
    start_and_rescue(network);
    network_free(network);
}
END_TEST

START_TEST(rescue_does_not_wait_for_a_member_that_the_other_history_has_retired)
{
    enum { GONE = 4 };
    struct network *network = with_forked_owner(GONE);
    add_to_other_history(network, ACTOR,
                         (struct member_event){.kind = MEMBER_RETIRED, .actor = GONE});
    start_and_rescue(network);
    network_free(network);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("forking_retired");
    suite_add(suite, owner_hears_all_members_before_it_continues);
    suite_add(suite, owner_dials_the_members_of_a_large_cluster);
    suite_add(suite, events_that_were_accepted_alone_stay_in_the_branch);
    suite_add(suite, another_member_ends_its_search_and_takes_the_strand_again);
    suite_add(suite, another_member_finds_the_fork_again_if_the_owner_has_the_other_history);
    suite_add(suite, rescue_does_not_wait_for_an_admission_in_the_other_history);
    suite_add(suite, rescue_does_not_wait_for_a_member_that_the_other_history_has_retired);
    return check_main(suite);
}
