// When a node says that it is far behind or cannot store.

#include "replication/fitness.h"
#include "tests/unit/check_main.h"
#include "tests/unit/replication/series_fixture.h"

static enum fitness own_fitness(void)
{
    return replica_fitness(fixture.replica, 0);
}

static void set_full(bool is_full)
{
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE, .log.is_full = is_full});
}

START_TEST(a_node_that_was_far_behind_says_so_for_a_while_longer)
{
    fixture_open_without_series();
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE, .log.is_far_behind = true});
    ck_assert_int_eq(own_fitness(), FITNESS_BACKLOG);
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE});
    fixture_run(9000);
    ck_assert_int_eq(own_fitness(), FITNESS_BEHIND);
    fixture_run(2000);
    ck_assert_int_eq(own_fitness(), FITNESS_GOOD);
    fixture_close();
}
END_TEST

START_TEST(a_full_disk_counts_at_once)
{
    fixture_open_without_series();
    set_full(true);
    ck_assert_int_eq(own_fitness(), FITNESS_CANNOT_STORE);
    ck_assert_int_eq(replica_fitness(fixture.replica, 2), FITNESS_GOOD);
    set_full(false);
    ck_assert_int_eq(own_fitness(), FITNESS_BEHIND);
    fixture_close();
}
END_TEST

START_TEST(a_slow_disk_counts_at_once_and_for_a_while_longer)
{
    fixture_open_without_series();
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE, .log.is_slow = true});
    ck_assert_int_eq(own_fitness(), FITNESS_BEHIND);
    fixture_step((struct replica_event){.kind = REPLICA_LOG_STATE});
    fixture_run(9000);
    ck_assert_int_eq(own_fitness(), FITNESS_BEHIND);
    fixture_run(2000);
    ck_assert_int_eq(own_fitness(), FITNESS_GOOD);
    fixture_close();
}
END_TEST

START_TEST(a_node_with_a_branch_is_behind_also_after_its_rescue)
{
    enum { FORMER_ACTOR = 2 };
    fixture_open_without_series();
    struct replica *replica = fixture.replica;
    const struct strand_head head = {.actor = FORMER_ACTOR, .last = 1000};
    fixture_step((struct replica_event){.kind = REPLICA_COMMITTED,
                                        .committed = {.heads = &head, .count = 1}});
    if (_i == 0) {
        ck_assert_ptr_nonnull(strand_limit_set(replica, replica->actor, LIMIT_FORKED, 0));
    } else {
        replica->forking.rescue.actor = FORMER_ACTOR;
        ck_assert_ptr_nonnull(strand_limit_set(replica, FORMER_ACTOR, LIMIT_GIVEN_UP, 14));
    }
    fixture_run(20000);
    ck_assert_int_eq(own_fitness(), FITNESS_BEHIND);
    fixture_close();
}
END_TEST

START_TEST(records_of_promises_do_not_pile_up_before_a_slow_disk)
{
    fixture_open_without_series();
    for (uint64_t second = 1; second <= 5; second++) {
        struct promise promise = {.actor = 2, .counter = 1000 * second};
        fixture_send(2, (struct peer_message){.kind = PEER_PROMISES,
                                              .promises = {.entries = &promise, .count = 1}});
        fixture_run(1000);
    }
    ck_assert_uint_eq(fixture.promise_records, 1);
    fixture_step(
        (struct replica_event){.kind = REPLICA_SAVED, .saved = {bytes_of_text("promises")}});
    fixture_run(900); // messages leave at once meanwhile
    ck_assert_uint_eq(fixture.promise_records, 1);
    fixture_run(200);
    ck_assert_uint_eq(fixture.promise_records, 2);
    fixture_close();
}
END_TEST

START_TEST(a_node_is_behind_while_only_others_reach_a_member)
{
    fixture_open_without_series();
    struct member_note note = {
        .node = link_find(fixture.replica, 3)->node, .actor = 3, .is_reachable = true};
    const struct peer_message gossip = {PEER_MEMBERS, .members = {.entries = &note, .count = 1}};
    fixture_send(2, gossip);
    ck_assert_uint_eq(replica_indirect_members(fixture.replica).count, 0);
    fixture_step((struct replica_event){.kind = REPLICA_LINK_DOWN, .link_down.id = 3});
    ck_assert_uint_eq(replica_indirect_members(fixture.replica).actors[0], 3);
    fixture_run(800);
    ck_assert_int_eq(own_fitness(), FITNESS_GOOD);
    fixture_run(400);
    ck_assert_int_eq(own_fitness(), FITNESS_BEHIND);
    ck_assert(!replica_indirect_members(fixture.replica).send_late[0]);
    note.sends_late = true;
    fixture_send(2, gossip);
    ck_assert(replica_indirect_members(fixture.replica).send_late[0]);
    note.is_reachable = false;
    fixture_send(2, gossip);
    ck_assert_int_eq(own_fitness(), FITNESS_GOOD);
    fixture_close();
}
END_TEST

START_TEST(a_node_hears_of_the_slow_line_of_a_member_that_only_others_reach)
{
    fixture_open_without_series();
    const struct member_note note = {
        .node = link_find(fixture.replica, 3)->node, .actor = 3, .is_reachable = true};
    fixture_send(2, (struct peer_message){PEER_MEMBERS, .members = {.entries = &note, .count = 1}});
    fixture_send(2, (struct peer_message){PEER_NOTE, .note.flags = NOTE_FEEDS_SLOW_LINE});
    ck_assert(!replica_sees_slow_line(fixture.replica));
    fixture_step((struct replica_event){.kind = REPLICA_LINK_DOWN, .link_down.id = 3});
    ck_assert(replica_sees_slow_line(fixture.replica));
    fixture_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replication/fitness");
    suite_add(suite, a_node_that_was_far_behind_says_so_for_a_while_longer);
    suite_add(suite, a_full_disk_counts_at_once);
    suite_add(suite, a_slow_disk_counts_at_once_and_for_a_while_longer);
    suite_add_loop(suite, a_node_with_a_branch_is_behind_also_after_its_rescue, 0, 2);
    suite_add(suite, records_of_promises_do_not_pile_up_before_a_slow_disk);
    suite_add(suite, a_node_is_behind_while_only_others_reach_a_member);
    suite_add(suite, a_node_hears_of_the_slow_line_of_a_member_that_only_others_reach);
    return check_main(suite);
}
