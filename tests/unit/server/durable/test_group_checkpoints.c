// When a coordinator writes a checkpoint, and when it writes none.

#include "proto/model/subscriptions/subscription_row.h"
#include "server/turn.h"
#include "tests/unit/server/durable/groups_fixture.h"

static struct cluster_fixture fixture;

static void open_group(void (*change)(struct subscription_definition *definition))
{
    struct subscription_definition definition;
    definition_begin(&definition);
    if (change) {
        change(&definition);
    }
    groups_open(&fixture);
    create(&fixture, &definition);
}

START_TEST(what_was_acknowledged_before_a_clean_stop_does_not_come_again)
{
    struct taker taker;
    open_group(NULL);
    produce(&fixture, 10);
    taker_attach(&fixture, &taker, 100);
    ck_assert_uint_eq(taker.count, 10);
    ck_assert_uint_eq(taker_ack(&taker, 0, 7), 7);
    uint64_t before = held(&fixture);
    service_shut_down(fixture.nodes[0].service);
    ck_assert_uint_eq(taker.end_reason, END_SHUTDOWN);
    cluster_settle(&fixture);
    taker_deinit(&taker);
    groups_restart(&fixture);
    ck_assert_uint_gt(held(&fixture), before);
    taker_attach(&fixture, &taker, 100);
    ck_assert_uint_eq(taker.count, 3);
    ck_assert_uint_eq(taker.events[0].id.counter, before - 2);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

START_TEST(a_checkpoint_on_its_way_at_a_clean_stop_is_followed_by_the_last_one)
{
    struct taker taker;
    open_group(NULL);
    produce(&fixture, 10);
    taker_attach(&fixture, &taker, 100);
    taker_ack(&taker, 0, 4);
    cluster_pass_ms(&fixture, 999);
    fixture.nodes[0].is_store_frozen = true;
    cluster_pass_ms(&fixture, 10); // the first is on its way
    taker_ack(&taker, 4, 4);
    service_shut_down(fixture.nodes[0].service);
    fixture.nodes[0].is_store_frozen = false;
    taker_deinit(&taker);
    groups_restart(&fixture);
    taker_attach(&fixture, &taker, 100);
    ck_assert_uint_eq(taker.count, 2);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

START_TEST(a_group_writes_its_last_checkpoint_when_the_last_consumer_leaves)
{
    struct taker taker;
    open_group(NULL);
    produce(&fixture, 10);
    taker_attach(&fixture, &taker, 100);
    taker_ack(&taker, 0, 7);
    uint64_t before = held(&fixture);
    taker_deinit(&taker);
    cluster_settle(&fixture);
    ck_assert_uint_eq(held(&fixture), before + 1);
    taker_attach(&fixture, &taker, 100);
    ck_assert_uint_eq(taker.count, 3);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

START_TEST(unacknowledged_events_cost_a_checkpoint_only_when_they_fail)
{
    struct taker taker;
    open_group(NULL);
    produce(&fixture, 10);
    taker_attach(&fixture, &taker, 100);
    uint64_t before = held(&fixture);
    cluster_pass_ms(&fixture, 5000);
    ck_assert_uint_eq(held(&fixture), before);
    taker_deinit(&taker);
    cluster_pass_ms(&fixture, 60000);
    ck_assert_uint_eq(held(&fixture), before + 1);
    groups_close(&fixture);
}
END_TEST

static void want_others(struct subscription_definition *definition)
{
    definition->entries[0].text = bytes_of_text("/other");
}

START_TEST(a_long_way_without_a_match_is_not_read_again)
{
    struct taker taker;
    open_group(want_others);
    taker_attach(&fixture, &taker, 100);
    for (unsigned i = 0; i < 17; i++) {
        produce(&fixture, 4096);
    }
    uint64_t before = held(&fixture);
    cluster_pass_ms(&fixture, 5000);
    ck_assert_uint_eq(held(&fixture), before); // an idle one writes none
    taker_deinit(&taker);
    cluster_pass_ms(&fixture, 15000);
    ck_assert_uint_eq(held(&fixture), before + 1);
    struct group_row row = look(&fixture);
    ck_assert(!row.is_coordinated);
    ck_assert_uint_ge(version_vector_get(&row.cursor, 1), 17 * 4096);
    version_vector_deinit(&row.cursor);
    groups_close(&fixture);
}
END_TEST

// The members would get that checkpoint only after the next start, and take its old tail for news.
START_TEST(a_group_that_was_handed_over_writes_no_checkpoint_for_what_it_has_passed)
{
    struct taker taker;
    open_group(want_others);
    taker_attach(&fixture, &taker, 100);
    groups_resign(groups_of(&fixture));
    cluster_settle(&fixture);
    ck_assert(groups_are_handed_over(groups_of(&fixture)));
    for (unsigned i = 0; i < 17; i++) {
        produce(&fixture, 4096);
    }
    uint64_t before = held(&fixture);
    service_shut_down(fixture.nodes[0].service);
    cluster_settle(&fixture);
    ck_assert_uint_eq(held(&fixture), before);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

START_TEST(what_did_not_match_is_shown_as_passed)
{
    struct taker taker;
    open_group(want_others);
    taker_attach(&fixture, &taker, 100);
    produce(&fixture, 10);
    struct group_row row = look(&fixture);
    ck_assert(row.is_coordinated);
    ck_assert_uint_eq(version_vector_get(&row.cursor, 1), held(&fixture));
    version_vector_deinit(&row.cursor);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group_checkpoints");
    suite_add(suite, what_was_acknowledged_before_a_clean_stop_does_not_come_again);
    suite_add(suite, a_checkpoint_on_its_way_at_a_clean_stop_is_followed_by_the_last_one);
    suite_add(suite, a_group_writes_its_last_checkpoint_when_the_last_consumer_leaves);
    suite_add(suite, unacknowledged_events_cost_a_checkpoint_only_when_they_fail);
    suite_add(suite, a_long_way_without_a_match_is_not_read_again);
    suite_add(suite, a_group_that_was_handed_over_writes_no_checkpoint_for_what_it_has_passed);
    suite_add(suite, what_did_not_match_is_shown_as_passed);
    return check_main(suite);
}
