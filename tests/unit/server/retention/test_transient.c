// Transient events: which get a mark, that their expiry is silent, and that they give way when a
// disk fills. Also the members' clocks, as the loops see them.

#include <stdio.h>

#include "server/session/member_clocks.h"
#include "server/session/produce/transient.h"
#include "server/session/service_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

enum {
    LATE_MS = 6000,    // the pause between removals of a trickle, and one pass
    RESERVE = 1 << 20, // as in the fixture
    DATA_BYTES = 1000,
};

static void produce(unsigned index, const char *name, unsigned count, uint64_t ttl_ms,
                    bool is_transient)
{
    static const uint8_t DATA[DATA_BYTES];
    const struct attribute marker = {bytes_of_text(ATTRIBUTE_TRANSIENT), bytes_of_text("1"), true};
    struct buffer attributes = {0};
    struct buffer events = {0};
    ck_assert_int_eq(
        attributes_append_ttl(&attributes, &marker, is_transient, (struct event_id){0}, ttl_ms), 0);
    for (unsigned i = 0; i < count; i++) {
        ck_assert_int_eq(event_append(&events, bytes_of_text(name), bytes_of(DATA, sizeof DATA),
                                      buffer_bytes(&attributes)),
                         0);
    }
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .produce = {.events = buffer_bytes(&events), .events_count = count, .replicas = 1}};
    ck_assert_uint_eq(ask(index, request).error, 0);
    buffer_deinit(&attributes);
    buffer_deinit(&events);
}

// Returns 0 if the name gets no mark.
static uint64_t ttl_of_mark(unsigned index, const char *name)
{
    struct transient_mark mark;
    bool has_mark = transient_mark_init(&mark, cluster.nodes[index].service, bytes_of_text(name));
    return has_mark ? ttl_decode(&mark.attribute) : 0;
}

static void set_free(unsigned index, double reserves)
{
    disk_medium_set_free(cluster.nodes[index].log_medium, (uint64_t)(reserves * RESERVE));
    cluster_pass_ms(&cluster, 2000);
}

// Returns the notices and errors of a reader that continues from the empty cursor.
static unsigned troubles_of(unsigned index, const char *pattern, uint32_t features)
{
    struct cluster_node *node = &cluster.nodes[index];
    struct request request = {.kind = REQUEST_SUBSCRIBE, .id = 1};
    struct session *session;
    struct session_item item;
    unsigned troubles = 0;
    bool is_over = false;
    request.subscribe.entries[0].text = bytes_of_text(pattern);
    request.subscribe.entries_count = 1;
    request.subscribe.start = START_AT_CURSOR;
    request.subscribe.start_cursor = bytes_of_text("\x80");
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    session_set_features(session, features);
    ck_assert_int_eq(session_submit(session, &request, cluster.now), 0);
    for (unsigned waited = 0; !is_over; waited++) {
        ck_assert_uint_lt(waited, 1000);
        node->is_woken = true;
        cluster_pass_ms(&cluster, 10);
        while (session_take(session, &item)) {
            bool is_mark = item.head.kind == DELIVERY_MARK;
            bool is_error = item.head.kind == REPLY_ERROR;
            troubles += is_error || (is_mark && item.head.mark.kind == MARK_GONE);
            is_over |= is_error || (is_mark && item.head.mark.kind == MARK_CAUGHT_UP);
            block_unref(item.block);
        }
    }
    session_close(session);
    cluster_settle(&cluster);
    return troubles;
}

static void expect_troubles(unsigned index, const char *pattern, unsigned count)
{
    ck_assert_uint_eq(troubles_of(index, pattern, FEATURE_GONE), count);
    ck_assert_uint_eq(troubles_of(index, pattern, 0), count);
}

static uint64_t expired_count(unsigned index)
{
    return counter_read(&cluster.nodes[index].service->counters->metrics.mqtt_expired);
}

// --- Marks ---------------------------------------------------------------------------------------

START_TEST(a_name_with_a_policy_gets_no_mark_at_any_member_also_after_a_restart)
{
    keeper_cluster_open(2);
    ck_assert_uint_eq(ttl_of_mark(1, "/a/.1"), DAY_MS);
    set_policy(0, "/a/**", (struct policy){.age_ms = YEAR_MS});
    ck_assert_uint_eq(ttl_of_mark(0, "/a/.1"), 0);
    cluster_pass_ms(&cluster, 1000);
    cluster_node_close(&cluster, 1);
    keeper_node_open(1);
    ck_assert_uint_eq(ttl_of_mark(1, "/a/.1"), 0);
    ck_assert_uint_eq(ttl_of_mark(1, "/b/1"), DAY_MS);
    cluster_pass_ms(&cluster, 5000);
    ck_assert_uint_eq(ask_retention(0, RETENTION_DELETE, "/a/**", (struct policy){0}, false).error,
                      0);
    cluster_pass_ms(&cluster, 1000);
    ck_assert_uint_eq(ttl_of_mark(1, "/a/.1"), DAY_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(marks_are_short_from_four_reserves_at_a_linked_member_until_it_has_five)
{
    static const struct {
        double reserves;
        uint64_t ttl_ms;
    } STEPS[] = {{4.1, DAY_MS}, {3.9, 60000}, {4.9, 60000}, {5.1, DAY_MS}, {3.9, 60000}};
    keeper_cluster_open(2);
    for (size_t i = 0; i < sizeof STEPS / sizeof *STEPS; i++) {
        set_free(1, STEPS[i].reserves);
        ck_assert_uint_eq(ttl_of_mark(0, "/a"), STEPS[i].ttl_ms);
        ck_assert_uint_eq(ttl_of_mark(1, "/a"), STEPS[i].ttl_ms);
    }
    cluster_part(&cluster, 0, 1, true);
    cluster_pass_ms(&cluster, 2000);
    ck_assert_uint_eq(ttl_of_mark(0, "/a"), DAY_MS);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(ttl_of_mark(0, "/a"), 60000);
    keeper_cluster_close();
}
END_TEST

// --- Expiry --------------------------------------------------------------------------------------

START_TEST(the_expiry_is_counted_and_not_told_before_or_after_the_sweep)
{
    keeper_cluster_open(1);
    cluster.sweeps = _i;
    produce(0, "/a/kept", 1, 0, true);
    produce(0, "/a/1", 3, 20000, true);
    produce(0, "/top", 2, 20000, true);
    cluster_pass_ms(&cluster, 19900);
    ck_assert_uint_eq(count_of(0, "**"), 6);
    cluster_pass_ms(&cluster, LATE_MS);
    ck_assert_uint_eq(count_of(0, "**"), 1);
    ck_assert_uint_eq(expired_count(0), 5);
    cluster_node_close(&cluster, 0);
    keeper_node_open(0);
    cluster_pass_ms(&cluster, 3000);
    expect_troubles(0, "**", 0);
    expect_troubles(0, "/a/1", 0);
    keeper_cluster_close();
}
END_TEST

// The later transient removal has a position and a time that include the ordinary event.
START_TEST(an_explicit_time_to_live_or_an_erasure_beside_them_is_told)
{
    keeper_cluster_open(1);
    produce(0, "/a/told", 1, 5000, false);
    produce(0, "/a/erased", 1, HOUR_MS, true);
    produce(0, "/a/silent", 1, 5000, true);
    cluster_pass_ms(&cluster, 5000 + LATE_MS);
    remove_namespace(0, "/a/erased");
    skip_ms(HOUR_MS);
    produce(0, "/a/silent", 1, 1, true);
    cluster_pass_ms(&cluster, LATE_MS);
    ck_assert_uint_eq(count_of(0, "**"), 0);
    ck_assert_uint_eq(expired_count(0), 2);
    expect_troubles(0, "/a/told", 1);
    expect_troubles(0, "/a/erased", 1);
    expect_troubles(0, "/a/silent", 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_member_that_gets_only_holes_tells_no_reader)
{
    keeper_cluster_open(2);
    cluster_part(&cluster, 0, 1, true);
    for (unsigned i = 0; i < 4; i++) {
        produce(0, "/a/1", 100, 1000, true);
        produce(0, "/a/kept", 1, 0, false);
        cluster_pass_ms(&cluster, LATE_MS);
    }
    cluster_part(&cluster, 0, 1, false);
    for (unsigned i = 0; count_of(1, "**") < 4; i++) {
        ck_assert_uint_lt(i, 500);
        expect_troubles(1, "**", 0);
        cluster_pass_ms(&cluster, 50);
    }
    expect_troubles(1, "**", 0);
    ck_assert_uint_eq(count_of(1, "**"), 4);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_trickle_gets_few_removals_and_they_do_not_pile_up)
{
    keeper_cluster_open(1);
    for (unsigned i = 0; i < 60; i++) {
        produce(0, "/a/1", 1, 1000, true);
        cluster_pass_ms(&cluster, 1000);
    }
    cluster_pass_ms(&cluster, LATE_MS);
    ck_assert_uint_eq(count_of(0, "**"), 0);
    ck_assert_uint_le(removals_of(0), 16);
    ck_assert_uint_eq(count_of(0, "/$weir/removals"), removals_of(0));
    skip_ms(HOUR_MS);
    produce(0, "/a/1", 1, 1000, true);
    cluster_pass_ms(&cluster, 1000 + LATE_MS);
    ck_assert_uint_eq(count_of(0, "/$weir/removals"), 1);
    keeper_cluster_close();
}
END_TEST

START_TEST(many_top_folders_share_one_removal_that_takes_nothing_else)
{
    static const char *const PARTS[][2] = {{"/d", "/t"}, {"/.d", "/.t"}, {"/top", ""}};
    enum { NAMES = 300, TURNS = 2 };
    keeper_cluster_open(1);
    cluster.sweeps = _i;
    produce(0, "/d0/marked", 1, 0, true);
    produce(0, "/d0/later", 1, HOUR_MS, true);
    produce(0, "/d0/explicit", 1, 2 * HOUR_MS, false);
    produce(0, "/d0/told", 1, 60000, false);
    for (unsigned i = 0; i < TURNS * NAMES; i++) {
        char name[32];
        snprintf(name, sizeof name, "%s%u%s", PARTS[i % 3][0], i % NAMES, PARTS[i % 3][1]);
        produce(0, name, 1, 60000, true);
    }
    skip_ms(HOUR_MS / 2);
    cluster_pass_ms(&cluster, LATE_MS);
    ck_assert_uint_eq(count_of(0, "**"), 3);
    ck_assert_uint_eq(expired_count(0), TURNS * NAMES);
    ck_assert_uint_eq(removals_of(0), 2);
    cluster_node_close(&cluster, 0);
    keeper_node_open(0);
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(count_of(0, "**"), 3);
    expect_troubles(0, "/d0/told", 1);
    expect_troubles(0, "/d3/t", 0);
    keeper_cluster_close();
}
END_TEST

// Each second also brings a promise and its record.
START_TEST(a_lone_node_commits_a_trickle_and_its_removals_five_times_a_second)
{
    struct cluster_node *node = &cluster.nodes[0];
    struct buffer attributes = {0};
    struct buffer event = {0};
    struct session *session;
    struct session_item item;
    struct store_status before;
    struct store_status after;
    keeper_cluster_open(1);
    ck_assert_int_eq(attributes_append_ttl(&attributes, NULL, 0, (struct event_id){0}, 1000), 0);
    ck_assert_int_eq(
        event_append(&event, bytes_of_text("/a/1"), bytes_of_text("x"), buffer_bytes(&attributes)),
        0);
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    for (unsigned i = 0; i < 20 * 20; i++) {
        const struct request request = {
            .kind = REQUEST_PRODUCE,
            .id = i + 1,
            .produce = {.events = buffer_bytes(&event), .events_count = 1, .is_patient = true}};
        store_status(node->store, i == 10 * 20 ? &before : &after);
        ck_assert_int_eq(session_submit(session, &request, cluster.now), 0);
        node->is_woken = true;
        cluster_pass_ms(&cluster, 50);
        while (session_take(session, &item)) {
            ck_assert_int_eq(item.head.kind, REPLY_PRODUCED);
        }
    }
    ck_assert_uint_le(after.commits - before.commits, 10 * 5);
    ck_assert_uint_gt(removals_of(0), 10);
    session_close(session);
    cluster_pass_ms(&cluster, 1000);
    buffer_deinit(&attributes);
    buffer_deinit(&event);
    keeper_cluster_close();
}
END_TEST

START_TEST(below_format_5_they_are_ordinary_events)
{
    cluster_fixture_init(&cluster, 1, test_seed());
    cluster.nodes[0].tests_upgrade = true;
    keeper_node_open(0);
    cluster_pass_ms(&cluster, 20000);
    produce(0, "/a/1", 1, 1000, true);
    cluster_pass_ms(&cluster, 3000);
    expect_troubles(0, "**", 1);
    keeper_cluster_close();
}
END_TEST

// --- Eviction ------------------------------------------------------------------------------------

START_TEST(new_data_on_a_tight_disk_evicts_the_oldest_and_nothing_else)
{
    enum { BATCH = RESERVE / DATA_BYTES / 4 };
    keeper_cluster_open(2);
    produce(0, "/a/explicit", 1, HOUR_MS, false);
    produce(0, "/a/long", 1, 2 * DAY_MS, true);
    for (unsigned i = 0; i < 10; i++) {
        produce(0, i < 2 ? "/a/old" : i < 8 ? "/a/middle" : "/a/new", BATCH, DAY_MS, true);
        cluster_pass_ms(&cluster, 1000);
    }
    set_free(1, 2.5);
    ck_assert_uint_eq(count_of(0, "**"), 10 * BATCH + 2);
    produce(0, "/a/kept", BATCH, 0, false);
    cluster_pass_ms(&cluster, 5000);
    ck_assert_uint_eq(count_of(0, "/a/old"), 0);
    ck_assert_uint_eq(count_of(0, "/a/new"), 2 * BATCH);
    set_free(1, 0.5);
    cluster_pass_ms(&cluster, 10000);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_uint_eq(count_of(i, "**"), BATCH + 2);
        expect_troubles(i, "**", 0);
    }
    keeper_cluster_close();
}
END_TEST

// Returns the read steps of a full node while ordinary events expire. Each has its own removal.
static uint64_t steps_of_full_node(uint64_t waiting_ttl_ms)
{
    enum { WAITING_CHUNKS = 600, EXPIRING = 20 };
    keeper_cluster_open(1);
    for (unsigned i = 0; i < WAITING_CHUNKS; i++) {
        produce(0, "/a/waiting", 1, waiting_ttl_ms, false);
    }
    for (unsigned i = 0; i < EXPIRING; i++) {
        produce(0, "/b/1", 1, 5000 + 1000 * i, false);
    }
    set_free(0, 0.5);
    uint64_t before = cluster.nodes[0].read_steps;
    cluster_pass_ms(&cluster, 5000 + 1000 * EXPIRING);
    uint64_t steps = cluster.nodes[0].read_steps - before;
    ck_assert_uint_eq(count_of(0, "**"), WAITING_CHUNKS);

    set_free(0, 2.5);
    produce(0, "/c/1", RESERVE / DATA_BYTES / 4, DAY_MS, true);
    cluster_pass_ms(&cluster, 5000);
    ck_assert_uint_eq(count_of(0, "**"), WAITING_CHUNKS);
    keeper_cluster_close();
    return steps;
}

// An eviction does not look as far as three days. One search of these chunks takes three steps.
START_TEST(an_eviction_that_found_nothing_is_repeated_only_for_new_transient_events)
{
    uint64_t steps_without_search = steps_of_full_node(3 * DAY_MS);
    ck_assert_uint_le(steps_of_full_node(DAY_MS), steps_without_search + 3);
}
END_TEST

// --- Clocks --------------------------------------------------------------------------------------

static uint16_t actor_of(unsigned index)
{
    return node_actor(cluster.nodes[index].node);
}

// How much earlier a timestamp of that actor is on the first node's clock.
static int64_t lead_of(uint16_t actor)
{
    uint64_t own_ms;
    ck_assert(member_clocks_translate(cluster.nodes[0].service, actor, YEAR_MS, &own_ms));
    return YEAR_MS - (int64_t)own_ms;
}

START_TEST(a_member_s_clock_is_followed_and_outlasts_its_link)
{
    uint64_t own_ms;
    keeper_cluster_open(3);
    cluster.nodes[1].clock_ahead_ms += 300000;
    cluster.nodes[2].clock_ahead_ms -= 300000;
    cluster_pass_ms(&cluster, 1000);
    cluster_part(&cluster, 0, 2, true);
    cluster_pass_ms(&cluster, 60000);
    ck_assert_int_eq(lead_of(actor_of(0)), 0);
    ck_assert_int_eq(lead_of(actor_of(1)), 300000);
    ck_assert_int_eq(lead_of(actor_of(2)), -300000);
    ck_assert(member_clocks_translate(cluster.nodes[0].service, actor_of(1), 5, &own_ms));
    ck_assert_uint_eq(own_ms, 0);
    ck_assert(!member_clocks_translate(cluster.nodes[0].service, 999, 5, &own_ms));
    ck_assert(!member_clocks_translate(cluster.nodes[0].service, SERIES_ACTOR_MIN, 5, &own_ms));
    ck_assert_uint_eq(own_ms, 5);
    keeper_cluster_close();
}
END_TEST

// A frozen node reads its heartbeats late, as if they had waited on the line.
START_TEST(a_late_reading_makes_no_event_look_older)
{
    keeper_cluster_open(2);
    cluster.nodes[0].is_frozen = true;
    cluster_pass_ms(&cluster, 1400);
    cluster.nodes[0].is_frozen = false;
    for (unsigned i = 0; i < 20; i++) {
        cluster_pass_ms(&cluster, 100);
        ck_assert_int_le(lead_of(actor_of(1)), 0);
        ck_assert_int_ge(lead_of(actor_of(1)), -500);
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(a_full_table_forgets_the_member_that_came_first)
{
    uint64_t own_ms;
    keeper_cluster_open(1);
    for (uint16_t i = 0; i <= CLOCK_LEADS_MAX; i++) {
        member_clocks_note(&cluster.nodes[0].node->clocks, 100 + i, 1000 + i, 1000);
    }
    ck_assert(!member_clocks_translate(cluster.nodes[0].service, 100, 5, &own_ms));
    ck_assert_int_eq(lead_of(101), 1);
    ck_assert_int_eq(lead_of(100 + CLOCK_LEADS_MAX), CLOCK_LEADS_MAX);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("transient");
    suite_add(suite, a_name_with_a_policy_gets_no_mark_at_any_member_also_after_a_restart);
    suite_add(suite, marks_are_short_from_four_reserves_at_a_linked_member_until_it_has_five);
    suite_add_loop(suite, the_expiry_is_counted_and_not_told_before_or_after_the_sweep, 0, 2);
    suite_add(suite, an_explicit_time_to_live_or_an_erasure_beside_them_is_told);
    suite_add(suite, a_member_that_gets_only_holes_tells_no_reader);
    suite_add(suite, a_trickle_gets_few_removals_and_they_do_not_pile_up);
    suite_add_loop(suite, many_top_folders_share_one_removal_that_takes_nothing_else, 0, 2);
    suite_add(suite, a_lone_node_commits_a_trickle_and_its_removals_five_times_a_second);
    suite_add(suite, below_format_5_they_are_ordinary_events);
    suite_add(suite, new_data_on_a_tight_disk_evicts_the_oldest_and_nothing_else);
    suite_add(suite, an_eviction_that_found_nothing_is_repeated_only_for_new_transient_events);
    suite_add(suite, a_member_s_clock_is_followed_and_outlasts_its_link);
    suite_add(suite, a_late_reading_makes_no_event_look_older);
    suite_add(suite, a_full_table_forgets_the_member_that_came_first);
    return check_main(suite);
}
