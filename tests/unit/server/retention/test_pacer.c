// Producers that are faster than the sweep. The tests step each node's sweep themselves.

#include "proto/model/events/event.h"
#include "server/session/alarms.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

enum {
    TICK_MS = 20,
    EVENT_BYTES = 4000,
    REQUEST_EVENTS = 64,
    REQUEST_BYTES = REQUEST_EVENTS * EVENT_BYTES, // a tick offers one: 12.8 MB a second
    KEPT_EVENTS = 500,
    SLACK_BYTES = 8 * MIB, // with the small reserve of the fixture
};

static struct {
    struct session *session;
    struct buffer events;
    enum request_kind kind;
    unsigned ticks;
    unsigned sent;
    unsigned answered;
    unsigned waited_ticks;
    unsigned longest_wait_ticks;
    uint64_t peak_bytes; // of the node with the slow sweep
} load;

static void load_begin(unsigned nodes, enum request_kind kind)
{
    uint8_t data[EVENT_BYTES];
    memset(&load, 0, sizeof load);
    keeper_cluster_open(nodes);
    cluster.sweeps = false;
    disk_medium_keep_garbage(cluster.nodes[0].log_medium);
    load.kind = kind;
    for (unsigned i = 0; i < REQUEST_EVENTS; i++) {
        random_bytes(&cluster.random, data, sizeof data);
        ck_assert_int_eq(
            event_append_plain(&load.events, bytes_of_text("/a"), bytes_of(data, sizeof data)), 0);
    }
    ck_assert_int_eq(session_open(cluster.nodes[0].service, &cluster.nodes[0], &load.session), 0);
}

static void take_answers(void)
{
    struct session_item item;
    while (session_take(load.session, &item)) {
        ck_assert_int_ne(item.head.kind, REPLY_ERROR);
        block_unref(item.block);
        load.answered++;
    }
}

static void load_end(void)
{
    cluster_pass_ms(&cluster, 100);
    take_answers();
    ck_assert_uint_eq(load.answered, load.sent);
    session_close(load.session);
    buffer_deinit(&load.events);
    keeper_cluster_close();
}

static void offer_request(void)
{
    struct request request = {.kind = load.kind, .id = load.sent + 1};
    if (load.kind == REQUEST_PRODUCE) {
        request.produce.events = buffer_bytes(&load.events);
        request.produce.events_count = REQUEST_EVENTS;
    } else {
        request.numbered.conditions.expect = EXPECT_ANY;
        request.numbered.events = buffer_bytes(&load.events);
        request.numbered.events_count = REQUEST_EVENTS;
    }
    int result = session_submit(load.session, &request, cluster.now);
    ck_assert(result == 0 || result == SESSION_SATURATED);
    load.sent += result == 0;
    load.waited_ticks = result == 0 ? 0 : load.waited_ticks + 1;
    if (load.waited_ticks > load.longest_wait_ticks) {
        load.longest_wait_ticks = load.waited_ticks;
    }
    cluster.nodes[0].is_woken = true;
}

static bool step_sweep(unsigned index)
{
    return store_step_sweep(cluster.nodes[index].store, (uint64_t)cluster.now.ns / 1000000);
}

// The node `slow` takes one step of its sweep in so many ticks, or none. Returns the bytes taken.
static uint64_t produce_for(unsigned ms, unsigned slow, unsigned ticks_per_step)
{
    unsigned before = load.sent;
    for (unsigned passed = 0; passed < ms; passed += TICK_MS) {
        struct store_status status;
        offer_request();
        for (unsigned i = 0; i < cluster.nodes_count; i++) {
            while (i != slow && step_sweep(i)) {
            }
        }
        if (ticks_per_step > 0 && ++load.ticks % ticks_per_step == 0) {
            (void)step_sweep(slow);
        }
        cluster_pass_ms(&cluster, TICK_MS);
        take_answers();
        store_status(cluster.nodes[slow].store, &status);
        uint64_t bytes = status.bytes + status.uncompacted_bytes;
        load.peak_bytes = bytes > load.peak_bytes ? bytes : load.peak_bytes;
    }
    return (uint64_t)(load.sent - before) * REQUEST_BYTES;
}

static uint64_t pace_of(unsigned index)
{
    return atomic_load(&cluster.nodes[index].node->pace.bytes_per_second);
}

static bool has_alarm(unsigned index)
{
    struct buffer alarms = {0};
    ck_assert_int_eq(alarms_list(cluster.nodes[index].service, &alarms), 0);
    bool is_found = alarms.length > 0 && memmem(alarms.data, alarms.length, "producers_slowed", 16);
    buffer_deinit(&alarms);
    return is_found;
}

START_TEST(a_slow_sweep_keeps_the_log_within_its_bound)
{
    load_begin(1, _i == 0 ? REQUEST_PRODUCE : REQUEST_NUMBERED);
    set_policy(0, "/a", (struct policy){.events = KEPT_EVENTS});
    uint64_t bytes = produce_for(12000, 0, 2);
    ck_assert_uint_ge(bytes, 18 * MIB);
    ck_assert_uint_le(load.peak_bytes, 2 * KEPT_EVENTS * EVENT_BYTES + SLACK_BYTES + 3 * MIB);
    ck_assert(load.longest_wait_ticks > 0 && load.longest_wait_ticks * TICK_MS <= 500);
    cluster.sweeps = true;
    cluster_pass_ms(&cluster, 2000);
    ck_assert_uint_eq(pace_of(0), 0);
    ck_assert(!has_alarm(0));
    load_end();
}
END_TEST

START_TEST(a_sweep_that_stands_still_leaves_the_minimum_pace)
{
    load_begin(1, REQUEST_PRODUCE);
    set_policy(0, "/a", (struct policy){.events = KEPT_EVENTS});
    (void)produce_for(3000, 0, 0);
    uint64_t bytes = produce_for(4000, 0, 0);
    ck_assert_uint_ge(bytes, 3 * MIB);
    ck_assert_uint_le(bytes, 5 * MIB);
    ck_assert(has_alarm(0));
    ck_assert_uint_eq(ask_retention(0, RETENTION_DELETE, "/a", (struct policy){0}, false).error, 0);
    cluster_pass_ms(&cluster, 100);
    ck_assert_uint_eq(pace_of(0), 0);
    load_end();
}
END_TEST

START_TEST(nothing_is_slowed_while_nothing_is_removed)
{
    load_begin(1, REQUEST_PRODUCE);
    if (_i == 1) {
        (void)produce_for(1000, 0, 0);
        set_policy(0, "/a", (struct policy){.age_ms = DAY_MS});
    }
    (void)produce_for(2000, 0, 0);
    ck_assert_uint_eq(load.longest_wait_ticks, 0);
    load_end();
}
END_TEST

START_TEST(a_member_slows_the_producers_of_another_while_it_is_linked)
{
    load_begin(2, REQUEST_PRODUCE);
    set_policy(0, "/a", (struct policy){.events = KEPT_EVENTS});
    (void)produce_for(3000, 1, 0);
    ck_assert_uint_le(produce_for(2000, 1, 0), 3 * MIB);
    ck_assert(has_alarm(0));
    ck_assert_uint_eq(atomic_load(&cluster.nodes[0].node->pace.actor),
                      node_actor(cluster.nodes[1].node));
    cluster_part(&cluster, 0, 1, true);
    cluster.sweeps = false;
    (void)produce_for(2600, 1, 0);
    ck_assert_uint_ge(produce_for(1000, 1, 0), 6 * MIB);
    load_end();
}
END_TEST

START_TEST(damage_that_stops_the_sweep_ends_the_slowing)
{
    load_begin(1, REQUEST_PRODUCE);
    set_policy(0, "/a", (struct policy){.events = KEPT_EVENTS});
    (void)produce_for(TICK_MS, 0, 0);
    struct event_id first = remains_of(0, "/a").oldest;
    (void)produce_for(3000, 0, 0);
    ck_assert_uint_ne(pace_of(0), 0);
    cluster_lose_chunk(&cluster, 0, first);
    cluster.sweeps = true;
    cluster_pass_ms(&cluster, 1000);
    load.longest_wait_ticks = 0;
    (void)produce_for(2000, 0, 0);
    ck_assert_uint_eq(load.longest_wait_ticks, 0);
    load_end();
}
END_TEST

START_TEST(sessions_take_turns_and_no_produce_waits_long)
{
    struct produce_pace pace = {.bytes_per_second = MIB};
    struct pace_ticket large = {0};
    struct pace_ticket small = {0};
    struct instant now = {duration_ms(1000).ns};
    ck_assert(!produce_pace_delays(&pace, &large, MIB / 2, now));
    ck_assert(produce_pace_delays(&pace, &small, 100, now));
    ck_assert(produce_pace_delays(&pace, &large, 16 * MIB, now));
    now = instant_add(now, duration_ms(500));
    ck_assert(!produce_pace_delays(&pace, &large, 16 * MIB, now));
    ck_assert(!produce_pace_delays(&pace, &small, 100, now));
    ck_assert(produce_pace_delays(&pace, &small, 100, now));
    now = instant_add(now, duration_ms(PACE_WAIT_MS_MAX));
    ck_assert(!produce_pace_delays(&pace, &small, 100, now));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("pacer");
    suite_add_loop(suite, a_slow_sweep_keeps_the_log_within_its_bound, 0, 2);
    suite_add(suite, a_sweep_that_stands_still_leaves_the_minimum_pace);
    suite_add_loop(suite, nothing_is_slowed_while_nothing_is_removed, 0, 2);
    suite_add(suite, a_member_slows_the_producers_of_another_while_it_is_linked);
    suite_add(suite, damage_that_stops_the_sweep_ends_the_slowing);
    suite_add(suite, sessions_take_turns_and_no_produce_waits_long);
    return check_main(suite);
}
