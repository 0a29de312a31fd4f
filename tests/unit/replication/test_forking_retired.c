// Forks beside changes of the members: the only member with the other history is retired during the
// search, or that history has admitted or retired a member.

#include <stdlib.h>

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
    struct network *network = with_interrupted_search(3, LENGTH - 2);
    network_start(network, WITNESS);
    network_run(network, 10000);
    network->nodes[OWNER].replica->forking.unconfirmed.above =
        (struct event_id){.counter = end_of_chunks(network, COMMON), .actor = ACTOR};
    retire_other(network);
    expect_fork_after(network, COMMON);
    network_free(network);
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

static void begin_rescue(struct network *network)
{
    for (int i = 0; i <= OWNER; i++) {
        network_start(network, i);
    }
    ck_assert(network_run_until(network, owner_knows_the_fork, 20000));
    struct replica_event rescue = {.kind = REPLICA_COMMAND,
                                   .command = {.kind = COMMAND_RESCUE, .token = 1}};
    network_step(network, OWNER, &rescue);
}

static void await_rescue(struct network *network)
{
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
    begin_rescue(network);
    await_rescue(network);
    network_free(network);
}
END_TEST

START_TEST(rescue_does_not_wait_for_a_member_that_the_other_history_has_retired)
{
    enum { GONE = 4 };
    struct network *network = with_forked_owner(GONE);
    add_to_other_history(network, ACTOR,
                         (struct member_event){.kind = MEMBER_RETIRED, .actor = GONE});
    begin_rescue(network);
    await_rescue(network);
    network_free(network);
}
END_TEST

static bool founder_knows_the_fork(struct network *network)
{
    const struct replica *replica = network->nodes[0].replica;
    return strand_limit_of(replica, 1, LIMIT_FORKED) && !fork_search_of(replica, 1);
}

static bool founder_reissues(struct network *network)
{
    return network->nodes[0].reissued != 0;
}

// The founder, node 0, is back at a time when it was alone, and has a branch. The other history has
// admitted node 1.
static void rescue_founder(bool is_interrupted)
{
    struct network *network = network_new(2, 1, true);
    struct network_strand *strand = &network->strands[1];
    for (uint32_t i = 1; i <= LENGTH; i++) {
        network_produce(network, 0, NULL);
    }
    strand->events[LENGTH] = strand->events[0];
    strand->events[LENGTH].id.counter = strand->counters[LENGTH];
    strand->events[0] = (struct member_event){0};
    network->nodes[0].held[1] = LENGTH;
    network->nodes[1].held[1] = LENGTH + 1;
    network->nodes[1].clock = network->nodes[0].clock;
    network->nodes[1].branch[1] = 1;
    network->nodes[1].common[1] = strand->counters[COMMON - 1];
    network->is_dark_actor[1] = true; // this network ignores the hashes of a pull
    network->nodes[0].is_reissue_slow = is_interrupted;
    network_start_all(network);
    ck_assert(network_run_until(network, founder_knows_the_fork, 20000));
    struct replica_event rescue = {.kind = REPLICA_COMMAND,
                                   .command = {.kind = COMMAND_RESCUE, .token = 1}};
    network_step(network, 0, &rescue);
    ck_assert_msg(network->nodes[0].answer == 0, "%s", network->nodes[0].answer_text.text);
    ck_assert(network_run_until(network, founder_reissues, 20000));
    if (is_interrupted) {
        network_stop(network, 0);
        network->nodes[0].is_reissue_slow = false;
        network_start(network, 0);
    }
    network_run(network, 30000);
    ck_assert(all_produce(network));
    ck_assert_uint_eq(network->nodes[0].reissued_above, strand->counters[COMMON - 1]);
    ck_assert(membership_of_actor(&network->nodes[1].replica->members, 1)->is_retired);

    network_stop(network, 0);
    network->nodes[0].held[1] = COMMON; // the log cuts the branch off
    network->nodes[0].branch[1] = 1;
    network->nodes[0].common[1] = strand->counters[COMMON - 1];
    network->is_dark_actor[1] = false;
    network_start(network, 0);
    network_run(network, 20000);
    ck_assert(all_produce(network) && network_is_level(network));
    network_free(network);
}

START_TEST(founder_that_has_forgotten_all_members_is_rescued)
{
    rescue_founder(false);
}
END_TEST

START_TEST(founder_retires_its_old_actor_after_a_crash_in_the_rescue)
{
    rescue_founder(true);
}
END_TEST

enum { STRANGER = 3 };

// The other history has admitted the node STRANGER, which runs.
static struct network *with_stranger(void)
{
    struct network *network = with_forked_owner(STRANGER + 1);
    struct member_event *admitted = &network->strands[1].events[STRANGER - 1];
    admitted->by = network->nodes[OWNER].node;
    add_to_other_history(network, ACTOR, *admitted);
    *admitted = (struct member_event){0};
    for (uint32_t i = 0; i < network->nodes[OWNER].records_count; i++) {
        network->nodes[OWNER].records[i].value_length = 0; // the snapshot is older than these
    }
    network->nodes[STRANGER].held[ACTOR] = network->strands[ACTOR].length;
    network->nodes[STRANGER].branch[ACTOR] = 1;
    network->nodes[STRANGER].common[ACTOR] = end_of_chunks(network, COMMON);
    network_block(network, OWNER, STRANGER, true); // or it might admit the owner
    network_start(network, STRANGER);
    return network;
}

static bool owner_reissues(struct network *network)
{
    return network->nodes[OWNER].reissued != 0;
}

START_TEST(unknown_member_retires_the_old_actor_if_no_other_is_left)
{
    struct network *network = with_stranger();
    network->nodes[OWNER].is_reissue_slow = true;
    begin_rescue(network);
    ck_assert(network_run_until(network, owner_reissues, 20000));
    network_run(network, 5000);
    for (uint16_t actor = WITNESS + 1; actor <= OTHER + 1; actor++) {
        uint64_t seal = network_held(network, STRANGER, actor);
        network_stop(network, actor - 1);
        network_produce(network, STRANGER,
                        &(struct member_event){.kind = MEMBER_RETIRED,
                                               .actor = actor,
                                               .seal = seal,
                                               .seal_hash = network_hash(actor, seal, 0)});
    }
    network_block(network, OWNER, STRANGER, false);
    network_step(network, OWNER, &(struct replica_event){.kind = REPLICA_REISSUED});
    await_rescue(network);
    network_free(network);
}
END_TEST

START_TEST(founder_whose_branch_has_retired_all_members_is_told_what_to_do)
{
    struct network *network = network_new(2, 1, true);
    for (uint32_t i = 1; i <= LENGTH; i++) {
        network_produce(network, 0, NULL);
    }
    network->nodes[1].held[1] = LENGTH;
    network->nodes[1].clock = network->nodes[0].clock;
    network->nodes[1].branch[1] = 1;
    network->nodes[1].common[1] = network->strands[1].counters[COMMON - 1];
    network_produce(network, 0,
                    &(struct member_event){.kind = MEMBER_RETIRED, .actor = 2, .is_forced = true});
    network->is_dark_actor[1] = true;
    network_start_all(network);
    network_run(network, 60000);
    struct replica_event rescue = {.kind = REPLICA_COMMAND,
                                   .command = {.kind = COMMAND_RESCUE, .token = 1}};
    network_step(network, 0, &rescue);
    ck_assert(founder_knows_the_fork(network));
    ck_assert_int_eq(network->nodes[0].answer, ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(network->nodes[0].answer_text.text, "forked_strand"));
    network_free(network);
}
END_TEST

START_TEST(frontier_waits_for_a_member_that_the_other_history_has_admitted)
{
    struct network *network = with_stranger();
    begin_rescue(network);
    await_rescue(network);
    network_run(network, 5000);
    network_stop(network, STRANGER);
    network_produce(network, WITNESS, NULL);
    network_run(network, 5000);
    uint16_t waits_for = 0;
    // The stranger was ticking, so it may have stopped before it could send its last promise.
    const uint64_t promised =
        promises_heard(network->nodes[WITNESS].replica, network->nodes[STRANGER].actor);
    ck_assert_uint_gt(promised, 0);
    ck_assert_uint_lt(promised, network_held(network, WITNESS, WITNESS + 1));
    ck_assert_uint_eq(promises_frontier(network->nodes[OWNER].replica, &waits_for), promised);
    network_start(network, STRANGER);
    network_run(network, 10000);
    ck_assert_uint_ge(promises_frontier(network->nodes[OWNER].replica, &waits_for),
                      network_held(network, WITNESS, WITNESS + 1));
    network_free(network);
}
END_TEST

START_TEST(rescue_retires_the_actor_of_a_forgotten_rescue)
{
    struct network *network = with_forked_owner(3);
    struct network_node *owner = &network->nodes[OWNER];
    struct network_node snapshot = *owner;
    begin_rescue(network);
    await_rescue(network);
    network_run(network, 5000);
    network_stop(network, OWNER);
    uint16_t forgotten = owner->actor;
    for (uint32_t i = 0; i < owner->records_count; i++) {
        free(owner->records[i].value);
    }
    snapshot.records_count = 0;
    *owner = snapshot;
    network_stop(network, WITNESS);
    network_stop(network, OTHER);
    begin_rescue(network);
    await_rescue(network);
    network_run(network, 5000);
    const struct membership *members = &network->nodes[WITNESS].replica->members;
    ck_assert(membership_of_actor(members, forgotten)->is_retired);
    ck_assert_uint_eq(membership_active_count(members), 3);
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
    suite_add(suite, founder_that_has_forgotten_all_members_is_rescued);
    suite_add(suite, founder_retires_its_old_actor_after_a_crash_in_the_rescue);
    suite_add(suite, frontier_waits_for_a_member_that_the_other_history_has_admitted);
    suite_add(suite, unknown_member_retires_the_old_actor_if_no_other_is_left);
    suite_add(suite, founder_whose_branch_has_retired_all_members_is_told_what_to_do);
    suite_add(suite, rescue_retires_the_actor_of_a_forgotten_rescue);
    return check_main(suite);
}
