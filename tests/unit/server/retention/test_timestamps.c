// Removals by time, and the memory of keys, after a clock was wrong and was corrected.

#include "proto/model/events/event.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

#define MINUTE_MS ((int64_t)60 * 1000)

// Produces one numbered event to /n, with a key unless that is empty.
static void produce_numbered(const char *key)
{
    struct buffer events = {0};
    ck_assert_int_eq(event_append_plain(&events, bytes_of_text("/n"), bytes_of_text("x")), 0);
    const struct request request = {
        .kind = REQUEST_NUMBERED,
        .numbered = {.events = buffer_bytes(&events),
                     .events_count = 1,
                     .conditions = {.expect = EXPECT_ANY,
                                    .producer_kind = *key ? PRODUCER_KEY : PRODUCER_NONE,
                                    .producer = bytes_of_text(key)}}};
    ck_assert_uint_eq(ask(0, request).error, 0);
    buffer_deinit(&events);
}

static void produce_with_offset(bool is_numbered, int64_t offset_ms)
{
    cluster.nodes[0].clock_ahead_ms += offset_ms;
    if (is_numbered) {
        produce_numbered("");
    } else {
        produce_to(0, "/n", 1, 1);
    }
    cluster.nodes[0].clock_ahead_ms -= offset_ms;
}

static uint64_t clock_of(unsigned index)
{
    return cluster.wall_ms + (uint64_t)cluster.nodes[index].clock_ahead_ms;
}

static struct retention_answer remove_older_than(int64_t age_ms)
{
    uint64_t time_ms = clock_of(0) - (uint64_t)age_ms;
    return ask(
        0, (struct request){.kind = REQUEST_REMOVE,
                            .remove = {.name = bytes_of_text("/n"), .before_time_ms = time_ms}});
}

START_TEST(a_removal_by_time_takes_the_events_after_a_timestamp_from_the_future)
{
    bool is_numbered = _i == 1;
    keeper_cluster_open(2);
    produce_with_offset(is_numbered, 0);
    produce_with_offset(is_numbered, 2 * HOUR_MS);
    struct event_id future = remains_of(0, "/n").newest;
    produce_with_offset(is_numbered, 0);
    produce_to(0, "/other", 1, 1);
    produce_with_offset(is_numbered, 0);
    cluster_pass_ms(&cluster, 2000);
    produce_with_offset(is_numbered, 0);
    struct event_id fresh = remains_of(0, "/n").newest;
    struct retention_answer answer = remove_older_than(1000);
    ck_assert_uint_eq(answer.error, 0);
    ck_assert_uint_eq(answer.count.events, 3);
    for (unsigned i = 0; i < 2; i++) {
        struct remains remains = remains_of(i, "/n");
        ck_assert_uint_eq(remains.count, 2);
        ck_assert_uint_eq(remains.oldest.counter, future.counter);
        ck_assert_uint_eq(remains.newest.counter, fresh.counter);
        ck_assert_uint_eq(count_of(i, "/other"), 1);
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(a_removal_by_time_passes_a_future_timestamp_of_another_namespace)
{
    enum { EVENTS = 70000 }; // more chunks than one step reads
    keeper_cluster_open(1);
    cluster.nodes[0].clock_ahead_ms += 2 * HOUR_MS;
    produce_to(0, "/other", 1, 1);
    cluster.nodes[0].clock_ahead_ms -= 2 * HOUR_MS;
    produce_to(0, "/n", 1, EVENTS);
    cluster_pass_ms(&cluster, 2000);
    produce_to(0, "/n", 1, 1);
    ck_assert_uint_eq(remove_older_than(1000).count.events, EVENTS);
    ck_assert_uint_eq(count_of(0, "**"), 2);
    keeper_cluster_close();
}
END_TEST

START_TEST(an_age_limit_takes_the_numbered_events_after_a_timestamp_from_the_future)
{
    keeper_cluster_open(1);
    produce_with_offset(true, 2 * HOUR_MS);
    produce_with_offset(true, 0);
    set_policy(0, "/n", (struct policy){.age_ms = 1000});
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(count_of(0, "/n"), 1);
    keeper_cluster_close();
}
END_TEST

// The asked node stores the event only after the request has come, in time or too late.
START_TEST(a_removal_by_time_waits_for_the_events_that_a_member_holds)
{
    keeper_cluster_open(2);
    cluster.nodes[0].is_store_frozen = true;
    produce_to(1, "/n", 1, 1);
    cluster_pass_ms(&cluster, 1500);
    struct session *session;
    struct session_item item;
    const struct request request = {
        .kind = REQUEST_REMOVE,
        .id = 1,
        .remove = {.name = bytes_of_text("/n"), .before_time_ms = clock_of(0) - 1000}};
    ck_assert_int_eq(session_open(cluster.nodes[0].service, &cluster.nodes[0], &session), 0);
    session_set_administrator(session);
    ck_assert_int_eq(session_submit(session, &request, cluster.now), 0);
    cluster.nodes[0].is_woken = true;
    bool is_too_late = _i == 1;
    cluster_pass_ms(&cluster, is_too_late ? 3500 : 1500);
    cluster.nodes[0].is_store_frozen = false;
    cluster_pass_ms(&cluster, 3000);
    ck_assert(session_take(session, &item));
    ck_assert_int_eq(item.head.kind, is_too_late ? REPLY_ERROR : REPLY_REMOVED);
    ck_assert_uint_eq(count_of(1, "/n"), is_too_late ? 1 : 0);
    block_unref(item.block);
    session_close(session);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_time_from_a_fast_clock_is_refused)
{
    keeper_cluster_open(2);
    produce_to(1, "/n", 1, 1);
    cluster.nodes[0].clock_ahead_ms += _i == 0 ? 0 : 2 * HOUR_MS; // the client's, or the node's too
    struct request request = {.kind = REQUEST_REMOVE, .remove.name = bytes_of_text("/n")};
    request.remove.clock_ms = clock_of(1) + 2 * HOUR_MS;
    request.remove.before_time_ms = request.remove.clock_ms - HOUR_MS;
    ck_assert_uint_eq(ask(0, request).error, WIRE_INVALID_ARGUMENT);
    cluster_pass_ms(&cluster, 100);
    ck_assert_uint_eq(count_of(1, "/n"), 1);
    request.remove.clock_ms = request.remove.before_time_ms = clock_of(1) + 1000;
    ck_assert_uint_eq(ask(0, request).count.events, 1);
    keeper_cluster_close();
}
END_TEST

static void restart_without_index(void)
{
    cluster_node_close(&cluster, 0);
    disk_medium_free(cluster.nodes[0].index_medium);
    cluster.nodes[0].index_medium = disk_medium_new();
    keeper_node_open(0);
    cluster_pass_ms(&cluster, 5000);
}

// The clock is corrected, or goes wrong, after the produce. Only a new index forgets a key.
START_TEST(a_key_is_remembered_for_ten_minutes_although_the_clock_jumps)
{
    bool is_forgotten = _i == 1;
    keeper_cluster_open(1);
    produce_numbered("key");
    produce_numbered("");
    cluster.nodes[0].clock_ahead_ms += 2 * HOUR_MS;
    remove_namespace(0, "/n");
    for (unsigned minutes = 0; minutes < (is_forgotten ? 31 : 9); minutes++) {
        skip_ms(MINUTE_MS);
        cluster_pass_ms(&cluster, 1000);
    }
    restart_without_index();
    produce_numbered("key");
    ck_assert_uint_eq(count_of(0, "/n"), is_forgotten ? 1 : 0);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("timestamps");
    suite_add_loop(suite, a_removal_by_time_takes_the_events_after_a_timestamp_from_the_future, 0,
                   2);
    suite_add(suite, a_removal_by_time_passes_a_future_timestamp_of_another_namespace);
    suite_add(suite, an_age_limit_takes_the_numbered_events_after_a_timestamp_from_the_future);
    suite_add_loop(suite, a_removal_by_time_waits_for_the_events_that_a_member_holds, 0, 2);
    suite_add_loop(suite, a_time_from_a_fast_clock_is_refused, 0, 2);
    suite_add_loop(suite, a_key_is_remembered_for_ten_minutes_although_the_clock_jumps, 0, 2);
    return check_main(suite);
}
