// The keeper removes events late and never early, whatever the clocks and other removals do.

#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

enum { ROUNDS_MS = 1100 }; // two rounds of the keeper

// --- Events and bytes ----------------------------------------------------------------------------

START_TEST(three_keepers_write_one_removal_for_each_hundredth)
{
    const struct policy limits[] = {{.events = 1000}, {.bytes = 1000 * KEPT_EVENT_BYTES}};
    keeper_cluster_open(3);
    set_policy(0, "**", limits[_i]);
    produce_to(0, "/a", 1, 1009);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(removals_of(0), 0);
    for (unsigned i = 0; i < 100; i++) {
        produce_to(i % 3, "/a", 1, 2);
        cluster_pass_ms(&cluster, 600);
        ck_assert_uint_ge(count_of(i % 3, "/a"), 1000);
        ck_assert_uint_le(count_of(i % 3, "/a"), 1020);
    }
    ck_assert_uint_le(removals_of(0), 21);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_large_limit_of_bytes_is_counted_by_chunks)
{
    enum { KEPT = 170000 };
    keeper_cluster_open(1);
    produce_to(0, "/a", 1, KEPT + 20000);
    set_policy(0, "**", (struct policy){.bytes = KEPT * KEPT_EVENT_BYTES});
    uint64_t count = count_of(0, "/a");
    ck_assert_uint_ge(count, KEPT);
    ck_assert_uint_le(count, KEPT + KEPT / 100);
    keeper_cluster_close();
}
END_TEST

START_TEST(events_that_another_removal_took_do_not_count)
{
    keeper_cluster_open(1);
    set_policy(0, "**", (struct policy){.events = 100});
    produce_to(0, "/a", 1, 50);
    produce_to(0, "/b", 1, 50);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    if (_i == 0) {
        remove_namespace(0, "/b");
    } else {
        set_policy(0, "/b*", (struct policy){.age_ms = 1});
    }
    produce_to(0, "/c", 1, 60);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(count_of(0, "/a"), 40);
    ck_assert_uint_eq(count_of(0, "/c"), 60);
    keeper_cluster_close();
}
END_TEST

START_TEST(events_that_were_given_up_as_lost_do_not_count)
{
    const struct policy limits[] = {{.events = 100}, {.last = 100}};
    keeper_cluster_open(1);
    set_policy(0, "**", limits[_i]);
    produce_to(0, "/a", 1, 50);
    produce_to(0, "/a", 1, 40);
    struct event_id last = remains_of(0, "/a").newest;
    produce_to(0, "/a", 1, 10);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    const struct request lost = {.kind = REQUEST_CLUSTER,
                                 .cluster = {.which = CLUSTER_LOST,
                                             .actor = last.actor,
                                             .first = last.counter - 39,
                                             .last = last.counter}};
    cluster_lose_chunk(&cluster, 0,
                       (struct event_id){.counter = lost.cluster.first, .actor = last.actor});
    ck_assert_uint_eq(ask(0, lost).error, 0);
    produce_to(0, "/a", 1, 45);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(count_of(0, "/a"), 100);
    keeper_cluster_close();
}
END_TEST

START_TEST(after_a_partition_the_newest_events_of_both_sides_remain)
{
    keeper_cluster_open(2);
    set_policy(0, "/?", (struct policy){.events = 1000});
    cluster_part(&cluster, 0, 1, true);
    produce_to(0, "/a", 1, 3000);
    produce_to(1, "/b", 1, 2600);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(1, "/b"), 1000);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 10000);
    ck_assert(cluster_is_equal(&cluster));
    ck_assert_uint_ge(count_of(0, "/?"), 1000);
    ck_assert_uint_le(count_of(0, "/?"), 1030);
    ck_assert_uint_ge(count_of(0, "/b"), 250);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_restart_repeats_no_removal)
{
    keeper_cluster_open(1);
    produce_to(0, "/a", 1, 100);
    produce_to(0, "/b/", 5, 3);
    produce_to(0, "/c", 1, 100);
    set_policy(0, "/a", (struct policy){.events = 10});
    set_policy(0, "/b/*", (struct policy){.last = 2});
    set_policy(0, "/c", (struct policy){.age_ms = 500});
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(removals_of(0), 7);
    cluster_node_close(&cluster, 0);
    keeper_node_open(0);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(removals_of(0), 7);
    produce_to(0, "/a", 1, 5);
    produce_to(0, "/b/", 5, 1);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(count_of(0, "**"), 20);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_long_log_is_cut_before_all_of_it_is_read)
{
    const struct policy limits[] = {{.events = 100}, {.age_ms = 1}, {.last = 100}};
    keeper_cluster_open(1);
    produce_to(0, "/a", 1, 20000);
    cluster.nodes[0].read_ms = 1000;
    set_policy(0, "**", limits[_i]);
    cluster_pass_ms(&cluster, 3900);
    cluster.nodes[0].read_ms = 0;
    ck_assert_uint_gt(removals_of(0), 0);
    cluster_pass_ms(&cluster, 5000);
    ck_assert_uint_eq(count_of(0, "/a"), _i == 1 ? 0 : 100);
    keeper_cluster_close();
}
END_TEST

static const struct disk_ops *memory_ops;
static uint64_t keys_read;

static struct bytes count_key(const struct disk_iterator *iterator)
{
    keys_read++;
    return memory_ops->iterator_key(iterator);
}

// Returns the keys of the log that the first node reads in so many rounds.
static uint64_t produce_at_two_nodes(unsigned rounds)
{
    uint64_t before = keys_read;
    for (unsigned i = 0; i < rounds; i++) {
        for (unsigned k = 0; k < 10; k++) {
            produce_to(0, "/a", 1, 2);
            produce_to(1, "/b", 1, 1);
        }
        cluster_pass_ms(&cluster, 600);
    }
    return keys_read - before;
}

START_TEST(a_cut_does_not_search_the_old_events_of_a_member_without_matching_ones)
{
    static struct disk_ops counting_ops;
    keeper_cluster_open(2);
    cluster.sweeps = true;
    memory_ops = cluster.nodes[0].log->ops;
    counting_ops = *memory_ops;
    counting_ops.iterator_key = count_key;
    cluster.nodes[0].log->ops = &counting_ops;
    set_policy(0, "/a*", (struct policy){.events = 100});
    (void)produce_at_two_nodes(10);
    uint64_t young = produce_at_two_nodes(5);
    (void)produce_at_two_nodes(80);
    ck_assert_uint_le(produce_at_two_nodes(5), 2 * young);
    ck_assert_uint_le(count_of(0, "/a"), 120);
    keeper_cluster_close();
}
END_TEST

// --- Age -----------------------------------------------------------------------------------------

START_TEST(events_expire_within_a_hundredth_of_their_age)
{
    keeper_cluster_open(3);
    set_policy(0, "/a", (struct policy){.age_ms = 100000});
    produce_to(0, "/b", 1, 1);
    for (unsigned i = 0; i < 100; i++) {
        produce_to(i % 3, "/a", 1, 1);
        cluster_pass_ms(&cluster, 100);
    }
    cluster_pass_ms(&cluster, 89900);
    for (unsigned i = 0; i < 120; i++) {
        uint64_t young = i < 100 ? 100 - i : 0;
        ck_assert_uint_ge(count_of(0, "/a"), young);
        ck_assert_uint_le(count_of(0, "/a"), young + 17);
        cluster_pass_ms(&cluster, 100);
    }
    ck_assert_uint_eq(count_of(0, "**"), 1);
    ck_assert_uint_le(removals_of(0), 11);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_timestamp_from_the_future_holds_up_only_its_own_events)
{
    keeper_cluster_open(1);
    produce_to(0, "/a", 1, 1);
    cluster.nodes[0].clock_ahead_ms += 10 * HOUR_MS;
    produce_to(0, "/b", 1, 2);
    cluster.nodes[0].clock_ahead_ms -= 10 * HOUR_MS;
    produce_to(0, "/c", 1, 4);
    set_policy(0, "**", (struct policy){.age_ms = 5000});
    cluster_pass_ms(&cluster, 7000);
    ck_assert_uint_eq(count_of(0, "**"), 2);
    skip_ms(10 * HOUR_MS - 3000);
    ck_assert_uint_eq(count_of(0, "/b"), 2);
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(count_of(0, "**"), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(old_events_that_arrive_late_expire_too)
{
    keeper_cluster_open(2);
    cluster_part(&cluster, 0, 1, true);
    produce_to(1, "/b", 1, 10);
    cluster_pass_ms(&cluster, 20000);
    produce_to(0, "/a", 1, 100);
    set_policy(0, "**", (struct policy){.age_ms = 30000});
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 15000);
    ck_assert(cluster_is_equal(&cluster));
    ck_assert_uint_eq(count_of(0, "/b"), 0);
    ck_assert_uint_eq(count_of(0, "/a"), 100);
    keeper_cluster_close();
}
END_TEST

// --- Clocks --------------------------------------------------------------------------------------

START_TEST(a_member_whose_clock_is_years_ahead_removes_nothing_early)
{
    keeper_cluster_open(2);
    set_policy(0, "**", (struct policy){.age_ms = 30000});
    produce_to(0, "/a", 1, 10);
    cluster.nodes[1].clock_ahead_ms += 10 * YEAR_MS;
    cluster_pass_ms(&cluster, 5000);
    ck_assert(!has_clock_alarm(1));
    cluster_part(&cluster, 0, 1, true);
    cluster_pass_ms(&cluster, 10000);
    ck_assert(has_clock_alarm(1));
    ck_assert_uint_eq(count_of(1, "/a"), 10);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 10000);
    ck_assert(!has_clock_alarm(1));
    ck_assert_uint_eq(count_of(1, "/a"), 10);
    cluster_pass_ms(&cluster, 7000);
    ck_assert_uint_eq(count_of(1, "/a"), 0);
    keeper_cluster_close();
}
END_TEST

// The clock goes wrong before or after the links end.
START_TEST(a_node_without_links_keeps_the_time_of_the_members)
{
    enum { AFTER_SKIP_MS = 3500 + ROUNDS_MS }; // a member takes a skip for a pause, and waits
    keeper_cluster_open(2);
    set_policy(0, "**", (struct policy){.age_ms = HOUR_MS});
    produce_to(0, "/a", 1, 10);
    cluster.nodes[1].clock_ahead_ms += _i == 0 ? 2 * HOUR_MS : 0;
    cluster_pass_ms(&cluster, 2000);
    cluster_part(&cluster, 0, 1, true);
    cluster.nodes[1].clock_ahead_ms += _i == 1 ? 2 * HOUR_MS : 0;
    cluster_pass_ms(&cluster, 10000);
    skip_ms(HOUR_MS - 20000);
    cluster_pass_ms(&cluster, AFTER_SKIP_MS);
    ck_assert_uint_eq(count_of(1, "/a"), 10);
    ck_assert(has_clock_alarm(1));
    ck_assert(!has_clock_alarm(0));
    skip_ms(60000);
    cluster_pass_ms(&cluster, AFTER_SKIP_MS);
    ck_assert_uint_eq(count_of(1, "/a"), 0);
    keeper_cluster_close();
}
END_TEST

// With a link for a moment, or without any: then it trusts its clock after a minute.
START_TEST(a_member_that_starts_with_a_fast_clock_waits_for_the_others)
{
    keeper_cluster_open(2);
    set_policy(0, "**", (struct policy){.age_ms = HOUR_MS});
    produce_to(0, "/a", 1, 10);
    cluster_node_close(&cluster, 1);
    cluster.nodes[1].clock_ahead_ms += 2 * HOUR_MS;
    cluster_part(&cluster, 0, 1, _i == 0);
    keeper_node_open(1);
    for (unsigned waited = 0; !atomic_load(&cluster.nodes[1].node->view.may_produce); waited++) {
        ck_assert_uint_lt(waited, 2000);
        cluster_pass_ms(&cluster, 10);
    }
    cluster_part(&cluster, 0, 1, true);
    cluster_pass_ms(&cluster, 30000);
    ck_assert_uint_eq(count_of(1, "/a"), 10);
    cluster_pass_ms(&cluster, 32000);
    ck_assert_uint_eq(count_of(1, "/a"), _i == 0 ? 0 : 10);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_busy_link_carries_the_clock_too)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.age_ms = DAY_MS});
    produce_to(0, "/a", 1, 10);
    for (unsigned i = 0; i < 40; i++) {
        for (unsigned node = 0; node < 2; node++) {
            cluster.nodes[node].clock_ahead_ms += i == 10 ? 7 * DAY_MS : 0;
            produce_to(node, "/b", 1, 1);
        }
        cluster_pass_ms(&cluster, 100);
    }
    ck_assert_uint_eq(count_of(0, "/a"), 0);
    ck_assert(!has_clock_alarm(0));
    keeper_cluster_close();
}
END_TEST

START_TEST(a_single_node_waits_an_hour_after_a_jump_or_a_week_of_rest)
{
    keeper_cluster_open(1);
    set_policy(0, "**", (struct policy){.age_ms = DAY_MS});
    produce_to(0, "/a", 1, 10);
    if (_i == 1) {
        cluster_node_close(&cluster, 0);
    }
    cluster.nodes[0].clock_ahead_ms += 7 * DAY_MS;
    if (_i == 1) {
        keeper_node_open(0);
    }
    cluster_pass_ms(&cluster, 2000);
    skip_ms(HOUR_MS - 10000);
    ck_assert(has_clock_alarm(0));
    ck_assert_uint_eq(count_of(0, "/a"), 10);
    cluster_pass_ms(&cluster, 12000);
    ck_assert(!has_clock_alarm(0));
    ck_assert_uint_eq(count_of(0, "/a"), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_jump_raises_no_alarm_without_a_limit_of_age)
{
    keeper_cluster_open(1);
    set_policy(0, "**", (struct policy){.events = 5});
    cluster.nodes[0].clock_ahead_ms += 7 * DAY_MS;
    produce_to(0, "/a", 1, 10);
    cluster_pass_ms(&cluster, 2000);
    ck_assert(!has_clock_alarm(0));
    ck_assert_uint_eq(count_of(0, "/a"), 5);
    keeper_cluster_close();
}
END_TEST

// --- Last ----------------------------------------------------------------------------------------

START_TEST(each_changed_namespace_gets_one_removal)
{
    keeper_cluster_open(2);
    set_policy(0, "/k/*", (struct policy){.last = 3});
    produce_to(0, "/k/", 20, 3);
    produce_to(0, "/z", 1, 10);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(removals_of(0), 0);
    produce_to(1, "/k/", 5, 7);
    struct event_id newest = remains_of(0, "/k/4").newest;
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(removals_of(0), 5);
    ck_assert_uint_eq(count_of(0, "**"), 70);
    ck_assert_uint_eq(remains_of(1, "/k/4").oldest.counter, newest.counter - 10);
    keeper_cluster_close();
}
END_TEST

// The sweep would thin each chunk once for each part of the namespaces that it gets.
START_TEST(all_due_namespaces_are_cut_in_one_wave_and_a_rest_follows)
{
    enum { NAMES = 20000 };
    keeper_cluster_open(1);
    produce_to(0, "/k/", NAMES, 2);
    set_policy(0, "/k/*", (struct policy){.last = 1});
    ck_assert_uint_eq(removals_of(0), NAMES);
    produce_to(0, "/k/", 10, 1);
    cluster_pass_ms(&cluster, 1000);
    ck_assert_uint_eq(removals_of(0), NAMES);
    cluster_pass_ms(&cluster, 1000);
    ck_assert_uint_eq(removals_of(0), NAMES + 10);
    ck_assert_uint_eq(count_of(0, "**"), NAMES);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_wave_without_room_waits_for_the_sweep_and_stays_whole)
{
    enum { NAMES = 66000, TWO_WAVES = 2 * NAMES };
    keeper_cluster_open(1);
    cluster.sweeps = false;
    produce_to(0, "/k/", NAMES, 2);
    set_policy(0, "/k/*", (struct policy){.last = 1});
    ck_assert_uint_eq(removals_of(0), NAMES);
    produce_to(0, "/k/", NAMES, 1);
    cluster_pass_ms(&cluster, 20000);
    ck_assert_uint_eq(removals_of(0), NAMES);
    cluster.sweeps = true;
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(removals_of(0), TWO_WAVES);
    keeper_cluster_close();
}
END_TEST

START_TEST(an_erased_event_is_not_among_the_last)
{
    keeper_cluster_open(1);
    set_policy(0, "**", (struct policy){.last = 3});
    produce_to(0, "/a", 1, 3);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    remove_event(0, remains_of(0, "/a").newest);
    produce_to(0, "/a", 1, 1);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(count_of(0, "/a"), 3);
    keeper_cluster_close();
}
END_TEST

START_TEST(namespaces_that_the_table_has_forgotten_are_read_again)
{
    enum { NAMES = 8000 }; // 64 tables share the memory, and each has room for half of them
    keeper_cluster_open(1);
    for (unsigned i = 0; i < 63; i++) {
        const char glob[] = {'/', 'x', (char)('0' + i / 8), (char)('0' + i % 8), '\0'};
        set_policy(0, glob, (struct policy){.last = 1});
    }
    set_policy(0, "/k/*", (struct policy){.last = 1});
    produce_to(0, "/k/", NAMES, 1);
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(removals_of(0), 0);
    produce_to(0, "/k/", 50, 1);
    cluster_pass_ms(&cluster, ROUNDS_MS);
    ck_assert_uint_eq(removals_of(0), 50);
    ck_assert_uint_eq(count_of(0, "**"), NAMES);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_wait_for_a_repair_does_not_lengthen_the_rest_after_a_recount)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.events = 1000});
    produce_to(0, "/a", 1, 1000);
    cluster_pass_ms(&cluster, 2000);
    const struct event_id first = remains_of(0, "/a").oldest;
    remove_event(0, first); // so its bucket must be counted again
    cluster_part(&cluster, 0, 1, true);
    cluster_lose_chunk(&cluster, 0, first);
    produce_to(0, "/a", 1, 100);
    cluster_pass_ms(&cluster, 30000);

    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 10000);
    cluster_part(&cluster, 0, 1, true); // the other keeper must not help
    produce_to(0, "/a", 1, 500);
    cluster_pass_ms(&cluster, 5000);
    ck_assert_uint_le(count_of(0, "/a"), 1020);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("keeper");
    suite_add_loop(suite, three_keepers_write_one_removal_for_each_hundredth, 0, 2);
    suite_add(suite, a_large_limit_of_bytes_is_counted_by_chunks);
    suite_add_loop(suite, events_that_another_removal_took_do_not_count, 0, 2);
    suite_add(suite, after_a_partition_the_newest_events_of_both_sides_remain);
    suite_add_loop(suite, events_that_were_given_up_as_lost_do_not_count, 0, 2);
    suite_add(suite, a_restart_repeats_no_removal);
    suite_add_loop(suite, a_long_log_is_cut_before_all_of_it_is_read, 0, 3);
    suite_add(suite, a_cut_does_not_search_the_old_events_of_a_member_without_matching_ones);
    suite_add(suite, events_expire_within_a_hundredth_of_their_age);
    suite_add(suite, a_timestamp_from_the_future_holds_up_only_its_own_events);
    suite_add(suite, old_events_that_arrive_late_expire_too);
    suite_add(suite, a_member_whose_clock_is_years_ahead_removes_nothing_early);
    suite_add_loop(suite, a_node_without_links_keeps_the_time_of_the_members, 0, 2);
    suite_add_loop(suite, a_member_that_starts_with_a_fast_clock_waits_for_the_others, 0, 2);
    suite_add(suite, a_busy_link_carries_the_clock_too);
    suite_add_loop(suite, a_single_node_waits_an_hour_after_a_jump_or_a_week_of_rest, 0, 2);
    suite_add(suite, a_jump_raises_no_alarm_without_a_limit_of_age);
    suite_add(suite, each_changed_namespace_gets_one_removal);
    suite_add(suite, all_due_namespaces_are_cut_in_one_wave_and_a_rest_follows);
    suite_add(suite, a_wave_without_room_waits_for_the_sweep_and_stays_whole);
    suite_add(suite, an_erased_event_is_not_among_the_last);
    suite_add(suite, namespaces_that_the_table_has_forgotten_are_read_again);
    suite_add(suite, a_wait_for_a_repair_does_not_lengthen_the_rest_after_a_recount);
    return check_main(suite);
}
