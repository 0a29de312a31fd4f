// Events with a time to live go late and never early, with few and narrow removals.

#include <stdio.h>

#include "proto/model/removal/ttl.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

enum { LATE_MS = 1600 }; // the pause between passes, and one round

// With several names, each has its number between `name` and `suffix`.
static uint32_t try_produce(unsigned index, const char *name, const char *suffix, unsigned names,
                            uint64_t ttl_ms)
{
    struct buffer attributes = {0};
    struct buffer events = {0};
    ck_assert_int_eq(attributes_append_ttl(&attributes, NULL, 0, (struct event_id){0}, ttl_ms), 0);
    for (unsigned i = 0; i < names; i++) {
        char text[64];
        snprintf(text, sizeof text, names > 1 ? "%s%u%s" : "%s", name, i, suffix);
        ck_assert_int_eq(event_append(&events, bytes_of_text(text), bytes_of_text("x"),
                                      buffer_bytes(&attributes)),
                         0);
    }
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .produce = {.events = buffer_bytes(&events), .events_count = names}};
    uint32_t error = ask(index, request).error;
    buffer_deinit(&attributes);
    buffer_deinit(&events);
    return error;
}

static void produce(unsigned index, const char *name, unsigned names, uint64_t ttl_ms)
{
    ck_assert_uint_eq(try_produce(index, name, "", names, ttl_ms), 0);
}

static bool has_ttls(unsigned index)
{
    return store_next_due_ms(cluster.nodes[index].store) != UINT64_MAX;
}

START_TEST(events_go_from_all_members_after_their_time_and_the_keepers_rest_again)
{
    keeper_cluster_open(3);
    produce(0, "/a/kept", 1, 0);
    ck_assert(!has_ttls(0));
    produce(0, "/a/", 200, 10000);
    produce(1, "/b/", 2, 5000);
    cluster_pass_ms(&cluster, 4900);
    ck_assert_uint_eq(count_of(2, "**"), 203);
    ck_assert_uint_eq(removals_of(2), 0);
    cluster_pass_ms(&cluster, 5000);
    ck_assert_uint_eq(count_of(2, "**"), 201);
    cluster_pass_ms(&cluster, 2 * LATE_MS);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(count_of(i, "**"), 1);
        ck_assert_uint_le(removals_of(i), 2 * 3);
        ck_assert(!has_ttls(i));
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(a_member_removes_the_events_of_one_that_is_away_also_after_a_restart)
{
    keeper_cluster_open(2);
    produce(0, "/a/", 3, 20000);
    cluster_pass_ms(&cluster, 1000);
    cluster_node_close(&cluster, 0);
    cluster_node_close(&cluster, 1);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 18000);
    ck_assert_uint_eq(count_of(1, "**"), 3);
    cluster_pass_ms(&cluster, 1000 + LATE_MS);
    ck_assert_uint_eq(count_of(1, "**"), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_clock_that_is_years_ahead_removes_nothing_early)
{
    keeper_cluster_open(1 + (unsigned)_i);
    produce(0, "/a/1", 1, HOUR_MS);
    cluster_pass_ms(&cluster, LATE_MS);
    cluster.nodes[0].clock_ahead_ms += 10 * YEAR_MS;
    cluster_pass_ms(&cluster, 3 * LATE_MS);
    ck_assert_uint_eq(count_of(0, "**"), 1);
    ck_assert(has_clock_alarm(0) == (_i == 0));
    keeper_cluster_close();
}
END_TEST

START_TEST(a_fast_clock_without_links_ends_no_time_to_live_early)
{
    keeper_cluster_open(2);
    produce(0, "/a/1", 1, HOUR_MS);
    cluster.nodes[1].clock_ahead_ms += 2 * HOUR_MS;
    cluster_pass_ms(&cluster, LATE_MS);
    cluster_part(&cluster, 0, 1, true);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(1, "**"), 1);
    ck_assert(has_clock_alarm(1));
    keeper_cluster_close();
}
END_TEST

START_TEST(a_folder_gets_one_removal_a_second_and_none_twice_while_the_sweep_lags)
{
    keeper_cluster_open(1);
    cluster.sweeps = false;
    for (unsigned i = 0; i < 50; i++) {
        produce(0, "/a/", 10, 1);
        cluster_pass_ms(&cluster, 100);
    }
    cluster_pass_ms(&cluster, LATE_MS);
    uint64_t removals = removals_of(0);
    ck_assert_uint_eq(count_of(0, "**"), 0);
    ck_assert_uint_le(removals, 7);
    cluster_pass_ms(&cluster, 3 * LATE_MS);
    ck_assert_uint_eq(removals_of(0), removals);
    keeper_cluster_close();
}
END_TEST

static const struct disk_ops *memory_ops;
static uint64_t gets_count;

static int count_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value)
{
    gets_count++;
    return memory_ops->get(disk, family, key, value);
}

// Leaves so many expired chunks that the keeper resumes its passes.
static void open_with_unswept_chunks(unsigned count)
{
    keeper_cluster_open(1);
    cluster.sweeps = false;
    for (unsigned i = 0; i < count; i++) {
        produce(0, "/a/1", 1, 1);
    }
    cluster_pass_ms(&cluster, 2 * LATE_MS);
    ck_assert_uint_eq(count_of(0, "**"), 0);
}

START_TEST(a_pass_does_not_read_the_chunks_that_wait_for_the_sweep)
{
    enum { CHUNKS = 400 };
    static struct disk_ops counting_ops;
    open_with_unswept_chunks(CHUNKS);
    memory_ops = cluster.nodes[0].log->ops;
    counting_ops = *memory_ops;
    counting_ops.get = count_get;
    cluster.nodes[0].log->ops = &counting_ops;
    for (unsigned i = 0; i < 5; i++) {
        produce(0, "/a/1", 1, 1);
        cluster_pass_ms(&cluster, LATE_MS);
    }
    ck_assert_uint_lt(gets_count, 2 * CHUNKS); // one whole pass may be among them
    ck_assert_uint_eq(count_of(0, "**"), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(the_later_events_of_an_unswept_chunk_go_on_time)
{
    static const uint64_t ttls_ms[] = {1, 8000, 20000, 45000, 100000};
    enum { COUNT = sizeof ttls_ms / sizeof *ttls_ms };
    struct buffer events = {0};
    open_with_unswept_chunks(300);
    for (unsigned i = 0; i < COUNT; i++) {
        struct buffer attributes = {0};
        ck_assert(!attributes_append_ttl(&attributes, NULL, 0, (struct event_id){0}, ttls_ms[i]));
        ck_assert(!event_append(&events, bytes_of_text("/b/1"), bytes_of_text("x"),
                                buffer_bytes(&attributes)));
        buffer_deinit(&attributes);
    }
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .produce = {.events = buffer_bytes(&events), .events_count = COUNT}};
    ck_assert_uint_eq(ask(0, request).error, 0);
    cluster_pass_ms(&cluster, LATE_MS);
    for (unsigned i = 0; i < COUNT; i++) {
        cluster_pass_ms(&cluster, (int64_t)(ttls_ms[i] - (i > 0 ? ttls_ms[i - 1] : 0)));
        ck_assert_uint_eq(count_of(0, "**"), COUNT - 1 - i);
    }
    buffer_deinit(&events);
    keeper_cluster_close();
}
END_TEST

START_TEST(names_of_every_form_expire_also_if_one_pass_cannot_list_them)
{
    static const char *const names[] = {"/a",     "/a/",     "/a/.hidden", "/.a/b", "a",    "a/b",
                                        "/*/b/c", "/[a]/b?", "/\\/b",      "//a",   "/a//", "/"};
    keeper_cluster_open(1);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        produce(0, names[i], 1, 1000);
    }
    produce(0, "/flat", 700, 1000);
    produce(0, "/a/kept", 1, HOUR_MS);
    cluster_pass_ms(&cluster, 1000 + LATE_MS);
    ck_assert_uint_eq(count_of(0, "**"), 1);
    keeper_cluster_close();
}
END_TEST

// Each pass that finds events is followed by one that finds none. With 300 folders, a pass writes
// its removals in two parts.
START_TEST(old_lists_are_summarised_also_if_events_expire_seldom)
{
    const unsigned folders = _i == 0 ? 20 : 300;
    const unsigned rounds = _i == 0 ? 400 : 120;
    struct store_status status;
    keeper_cluster_open(1);
    cluster_node_close(&cluster, 0);
    cluster.nodes[0].list_bytes_max = 4000;
    keeper_node_open(0);
    for (unsigned i = 0; i < rounds; i++) {
        ck_assert_uint_eq(try_produce(0, "/f", "/lock", folders, 1), 0);
        cluster_pass_ms(&cluster, 2 * LATE_MS);
    }
    store_status(cluster.nodes[0].store, &status);
    ck_assert_uint_eq(status.user_events, 0);
    ck_assert_uint_lt(status.events, folders * rounds * 2 / 3);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_member_that_was_paused_does_not_repeat_the_removals_of_the_others)
{
    static const unsigned PAUSES_MS[] = {2500, 30000};
    keeper_cluster_open(3);
    produce(0, "/a/b", 1, 700);
    cluster_pass_ms(&cluster, 300);
    cluster.nodes[2].is_frozen = true;
    cluster_pass_ms(&cluster, PAUSES_MS[_i]);
    uint64_t removals = removals_of(0);
    ck_assert_uint_gt(removals, 0);
    cluster.nodes[2].is_frozen = false;
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(2, "**"), 0);
    ck_assert_uint_eq(removals_of(2), removals);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_time_to_live_out_of_range_is_refused)
{
    keeper_cluster_open(1);
    ck_assert_uint_eq(try_produce(0, "/a", "", 1, TTL_MS_MAX + 1), WIRE_INVALID_EVENT);
    produce(0, "/a", 1, TTL_MS_MAX);
    ck_assert_uint_eq(count_of(0, "**"), 1);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("expiry");
    suite_add(suite, events_go_from_all_members_after_their_time_and_the_keepers_rest_again);
    suite_add(suite, a_member_removes_the_events_of_one_that_is_away_also_after_a_restart);
    suite_add_loop(suite, a_clock_that_is_years_ahead_removes_nothing_early, 0, 2);
    suite_add(suite, a_fast_clock_without_links_ends_no_time_to_live_early);
    suite_add(suite, a_folder_gets_one_removal_a_second_and_none_twice_while_the_sweep_lags);
    suite_add(suite, a_pass_does_not_read_the_chunks_that_wait_for_the_sweep);
    suite_add(suite, the_later_events_of_an_unswept_chunk_go_on_time);
    suite_add(suite, names_of_every_form_expire_also_if_one_pass_cannot_list_them);
    suite_add_loop(suite, old_lists_are_summarised_also_if_events_expire_seldom, 0, 2);
    suite_add_loop(suite, a_member_that_was_paused_does_not_repeat_the_removals_of_the_others, 0,
                   2);
    suite_add(suite, a_time_to_live_out_of_range_is_refused);
    return check_main(suite);
}
