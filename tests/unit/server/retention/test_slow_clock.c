// The events of a clock that is behind its node's newest event do not expire early, and do expire.

#include "proto/model/removal/ttl.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

#define WEEK_MS (7 * DAY_MS)

// The ways in which a sale gets its week.
enum kind { TTL_IN_FOLDER, TTL_OF_NAME, TTL_NUMBERED, AGE, AGE_NUMBERED, KINDS_COUNT };

static const char *name_of(int kind)
{
    return kind == TTL_OF_NAME ? "/sales" : "/sales/1";
}

static void produce_with_ttl(unsigned index, int kind, uint64_t ttl_ms)
{
    struct buffer attributes = {0};
    struct buffer events = {0};
    if (kind < AGE) {
        ck_assert_int_eq(attributes_append_ttl(&attributes, NULL, 0, (struct event_id){0}, ttl_ms),
                         0);
    }
    ck_assert_int_eq(event_append(&events, bytes_of_text(name_of(kind)), bytes_of_text("x"),
                                  buffer_bytes(&attributes)),
                     0);
    const struct request plain = {.kind = REQUEST_PRODUCE,
                                  .produce = {.events = buffer_bytes(&events), .events_count = 1}};
    const struct request numbered = {.kind = REQUEST_NUMBERED,
                                     .numbered = {.events = buffer_bytes(&events),
                                                  .events_count = 1,
                                                  .conditions.expect = EXPECT_ANY}};
    bool is_numbered = kind == TTL_NUMBERED || kind == AGE_NUMBERED;
    ck_assert_uint_eq(ask(index, is_numbered ? numbered : plain).error, 0);
    buffer_deinit(&attributes);
    buffer_deinit(&events);
}

static void produce_sale(unsigned index, int kind)
{
    produce_with_ttl(index, kind, WEEK_MS);
}

static void open_shop(unsigned nodes, int kind)
{
    keeper_cluster_open(nodes);
    if (kind >= AGE) {
        set_policy(0, "/sales/**", (struct policy){.age_ms = WEEK_MS});
    }
    for (unsigned i = 0; i < nodes; i++) {
        produce_to(i, "/other", 1, 1);
    }
    cluster_pass_ms(&cluster, 1000);
}

static bool is_behind(unsigned index)
{
    const struct buffer *alarms = &cluster.nodes[index].node->cluster_alarms;
    return alarms->length > 0 && memmem(alarms->data, alarms->length, "clock_behind", 12);
}

// Long enough for links and rounds, and for the hour in which a lone node doubts a jump.
static void pass_time(int64_t ms)
{
    skip_ms(ms);
    cluster_pass_ms(&cluster, 1000);
    skip_ms(HOUR_MS);
    cluster_pass_ms(&cluster, 12000);
}

static void restart_node(unsigned index, int64_t off_ms, int64_t step_ms)
{
    cluster_node_close(&cluster, index);
    skip_ms(off_ms);
    cluster.nodes[index].clock_ahead_ms += step_ms;
    keeper_node_open(index);
    cluster_pass_ms(&cluster, 12000);
}

static void restart_all_in_the_past(unsigned nodes)
{
    for (unsigned i = 0; i < nodes; i++) {
        cluster_node_close(&cluster, i);
        cluster.nodes[i].clock_ahead_ms -= 2 * WEEK_MS;
    }
    for (unsigned i = 0; i < nodes; i++) {
        keeper_node_open(i);
    }
    cluster_pass_ms(&cluster, 60000);
}

static void set_clock(unsigned index, int64_t step_ms)
{
    cluster.nodes[index].clock_ahead_ms += step_ms;
    cluster_pass_ms(&cluster, 2000);
}

static void retire_first_node(void)
{
    const struct request retire = {
        .kind = REQUEST_CLUSTER,
        .cluster = {CLUSTER_RETIRE, cluster.nodes[0].identity.actor, .is_forced = true}};
    cluster_node_close(&cluster, 0);
    restart_node(1, 0, 0);
    ck_assert_uint_eq(ask(1, retire).error, 0);
    cluster_pass_ms(&cluster, 5000);
}

static void check_sales_last(unsigned index, int kind, int64_t left_ms)
{
    pass_time(left_ms - 8 * HOUR_MS);
    ck_assert_uint_eq(count_of(index, name_of(kind)), 1);
    pass_time(12 * HOUR_MS);
    ck_assert_uint_eq(count_of(index, name_of(kind)), 0);
}

START_TEST(the_sales_of_a_single_node_last_their_week_after_the_clock_is_set)
{
    int kind = _i % KINDS_COUNT;
    open_shop(1, kind);
    restart_node(0, 10 * DAY_MS, -2 * WEEK_MS);
    ck_assert(is_behind(0));
    produce_sale(0, kind);
    if (_i < KINDS_COUNT) {
        set_clock(0, 2 * WEEK_MS);
    } else {
        restart_node(0, 0, 2 * WEEK_MS);
    }
    ck_assert(!is_behind(0));
    restart_node(0, 0, 0);
    check_sales_last(0, kind, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

// The clock passes the newest event without being set, or is set in two steps.
START_TEST(a_clock_that_only_looks_right_is_still_doubted)
{
    open_shop(1, TTL_IN_FOLDER);
    restart_node(0, _i == 0 ? 2 * WEEK_MS - HOUR_MS : 0, -2 * WEEK_MS);
    pass_time(3 * HOUR_MS);
    produce_sale(0, TTL_IN_FOLDER);
    if (_i == 1) {
        set_clock(0, 10 * DAY_MS);
        pass_time(0);
        ck_assert(is_behind(0));
    }
    set_clock(0, _i == 0 ? 2 * WEEK_MS : 4 * DAY_MS);
    check_sales_last(0, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

// The clock is only an hour behind the newest event. It is set later, also during a restart.
START_TEST(a_restart_after_an_idle_time_does_not_end_the_doubt)
{
    open_shop(1, TTL_IN_FOLDER);
    restart_node(0, 2 * WEEK_MS - HOUR_MS, -2 * WEEK_MS);
    produce_sale(0, TTL_IN_FOLDER);
    pass_time(HOUR_MS);
    restart_node(0, 0, 0);
    if (_i == 0) {
        set_clock(0, 2 * WEEK_MS);
    } else {
        restart_node(0, 0, 2 * WEEK_MS);
    }
    check_sales_last(0, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

// The restart is long enough to hide a step. The sale is made before or after it.
START_TEST(a_restart_weeks_into_the_doubt_does_not_end_it)
{
    bool is_sold_first = _i % 2;
    open_shop(1, TTL_IN_FOLDER);
    restart_node(0, 2 * WEEK_MS - HOUR_MS, -2 * WEEK_MS);
    pass_time(3 * WEEK_MS);
    produce_with_ttl(0, TTL_IN_FOLDER, is_sold_first ? WEEK_MS : 1);
    restart_node(0, 2 * HOUR_MS, 0);
    produce_with_ttl(0, TTL_IN_FOLDER, is_sold_first ? 1 : WEEK_MS);
    if (_i < 2) {
        set_clock(0, 2 * WEEK_MS);
    } else {
        restart_node(0, 0, 2 * WEEK_MS);
    }
    check_sales_last(0, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_clock_that_is_set_during_a_restart_delays_no_later_sale)
{
    open_shop(1, TTL_IN_FOLDER);
    restart_node(0, 2 * WEEK_MS - HOUR_MS, -2 * WEEK_MS);
    restart_node(0, 0, 2 * WEEK_MS);
    pass_time(0);
    produce_sale(0, TTL_IN_FOLDER);
    for (unsigned i = 0; i < 4; i++) {
        pass_time(DAY_MS - 3 * HOUR_MS);
        produce_to(0, "/other", 1, 1);
        restart_node(0, 2 * HOUR_MS, 0);
    }
    check_sales_last(0, TTL_IN_FOLDER, 3 * DAY_MS);
    keeper_cluster_close();
}
END_TEST

// The first doubt is never made up for.
START_TEST(daily_boots_in_the_past_do_not_keep_a_sale_for_ever)
{
    open_shop(1, TTL_IN_FOLDER);
    restart_node(0, 0, 10 * YEAR_MS);
    produce_to(0, "/other", 1, 1);
    restart_node(0, 0, -10 * YEAR_MS);
    produce_sale(0, TTL_IN_FOLDER);
    for (unsigned i = 0; i < 16; i++) {
        restart_node(0, DAY_MS, -2 * WEEK_MS);
        set_clock(0, 2 * WEEK_MS);
    }
    pass_time(0);
    ck_assert_uint_eq(count_of(0, "/sales/1"), 0);
    keeper_cluster_close();
}
END_TEST

// Each stop is longer than the lag, and there are more of them than the table holds.
START_TEST(months_of_nightly_stops_delay_a_sale_by_one_night)
{
    open_shop(1, TTL_IN_FOLDER);
    restart_node(0, 0, -HOUR_MS);
    for (unsigned i = 0; i < 270 + 8; i++) {
        if (i == 270) {
            produce_sale(0, TTL_IN_FOLDER);
        }
        cluster_node_close(&cluster, 0);
        skip_ms(DAY_MS);
        keeper_node_open(0);
        cluster_pass_ms(&cluster, 1000);
    }
    ck_assert_uint_eq(count_of(0, "/sales/1"), 1);
    pass_time(0);
    ck_assert_uint_eq(count_of(0, "/sales/1"), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(nightly_stops_do_not_keep_a_sale_for_ever)
{
    open_shop(1, TTL_IN_FOLDER);
    restart_node(0, 0, -HOUR_MS);
    produce_sale(0, TTL_IN_FOLDER);
    for (unsigned i = 0; i < 15; i++) {
        restart_node(0, DAY_MS, 0);
    }
    pass_time(0);
    ck_assert_uint_eq(count_of(0, "/sales/1"), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(the_removal_of_a_later_event_spares_a_misdated_one)
{
    open_shop(1, _i);
    restart_node(0, 0, -2 * WEEK_MS);
    produce_sale(0, _i);
    set_clock(0, 2 * WEEK_MS);
    produce_with_ttl(0, _i, 1000);
    pass_time(0);
    check_sales_last(0, _i, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

// The node meets its member before or after its clock is set, and then goes down.
START_TEST(a_member_does_not_remove_the_sales_early)
{
    int kind = _i % 2 ? AGE : TTL_IN_FOLDER;
    open_shop(2, kind);
    cluster_part(&cluster, 0, 1, true);
    restart_node(0, 3 * DAY_MS, -2 * WEEK_MS);
    produce_sale(0, kind);
    bool is_set_first = _i < 2;
    set_clock(0, is_set_first ? 2 * WEEK_MS : 0);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 45000);
    ck_assert(is_behind(0) == !is_set_first && !is_behind(1));
    cluster_node_close(&cluster, 0);
    restart_node(1, 0, 0);
    pass_time(0);
    ck_assert_uint_eq(count_of(1, name_of(kind)), 1);
    cluster.nodes[0].clock_ahead_ms = cluster.nodes[1].clock_ahead_ms;
    keeper_node_open(0);
    cluster_pass_ms(&cluster, 12000);
    cluster_node_close(&cluster, 0);
    check_sales_last(1, kind, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(the_sales_of_a_retired_member_count_from_its_retirement)
{
    open_shop(2, TTL_IN_FOLDER);
    restart_node(0, 0, -2 * WEEK_MS);
    produce_sale(0, TTL_IN_FOLDER);
    cluster_pass_ms(&cluster, 1000);
    retire_first_node();
    check_sales_last(1, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(members_that_all_start_in_the_past_do_not_confirm_each_other)
{
    open_shop(3, TTL_NUMBERED);
    produce_with_ttl(0, TTL_NUMBERED, 1);
    cluster_pass_ms(&cluster, 3000);
    restart_all_in_the_past(3);
    produce_sale(0, TTL_NUMBERED);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert(is_behind(i));
        set_clock(i, 2 * WEEK_MS);
    }
    check_sales_last(1, TTL_NUMBERED, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

// The member's own events are all older than the wrong time. Either node makes the sale.
START_TEST(a_quiet_member_with_the_same_wrong_clock_does_not_confirm_it)
{
    open_shop(2, TTL_IN_FOLDER);
    pass_time(3 * WEEK_MS);
    produce_to(0, "/other", 1, 1);
    cluster_pass_ms(&cluster, 2000);
    restart_all_in_the_past(2);
    produce_sale(_i, TTL_IN_FOLDER);
    set_clock(0, 2 * WEEK_MS);
    set_clock(1, 2 * WEEK_MS);
    check_sales_last(0, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

static void part_from_others(unsigned index, unsigned nodes, bool is_parted)
{
    for (unsigned i = 0; i < nodes; i++) {
        if (i != index) {
            cluster_part(&cluster, index, i, is_parted);
        }
    }
}

// All nodes boot two weeks in the past, and only node 0 has an event that shows it.
static void boot_with_one_later_event(unsigned nodes, int kind)
{
    open_shop(nodes, kind);
    part_from_others(0, nodes, true);
    pass_time(3 * WEEK_MS);
    produce_to(0, "/other", 1, 1);
    restart_all_in_the_past(nodes);
    part_from_others(0, nodes, false);
    cluster_pass_ms(&cluster, 60000);
}

// Either node makes the sale. The member's clock is set first, while it is alone.
START_TEST(a_member_without_a_later_event_does_not_confirm_the_same_wrong_clock)
{
    unsigned nodes = _i < 2 ? 2 : 3;
    int kind = _i < 2 ? TTL_IN_FOLDER : AGE_NUMBERED;
    boot_with_one_later_event(nodes, kind);
    ck_assert(is_behind(0));
    produce_sale(_i % 2, kind);
    cluster_pass_ms(&cluster, 2000);
    part_from_others(1, nodes, true);
    restart_node(1, 0, 2 * WEEK_MS);
    pass_time(0);
    ck_assert_uint_eq(count_of(1, name_of(kind)), 1);
    part_from_others(1, nodes, false);
    for (unsigned i = 0; i < nodes; i++) {
        set_clock(i, i == 1 ? 0 : 2 * WEEK_MS);
    }
    check_sales_last(0, kind, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

// No member can tell that the clocks are right. The seller then goes down, or is retired too.
START_TEST(members_that_doubt_for_good_let_each_others_sales_expire)
{
    boot_with_one_later_event(2, TTL_IN_FOLDER);
    cluster_node_close(&cluster, 0);
    cluster.nodes[0].clock_ahead_ms += 2 * WEEK_MS;
    restart_node(1, 0, 2 * WEEK_MS);
    keeper_node_open(0);
    cluster_pass_ms(&cluster, 90000);
    ck_assert(!is_behind(0) && !is_behind(1));
    produce_sale(0, TTL_IN_FOLDER);
    cluster_pass_ms(&cluster, 2000);
    if (_i == 0) {
        cluster_node_close(&cluster, 0);
    } else {
        retire_first_node();
    }
    check_sales_last(1, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(the_sales_of_a_member_that_is_retired_by_a_wrong_clock_last_their_week)
{
    boot_with_one_later_event(2, TTL_IN_FOLDER);
    produce_sale(0, TTL_IN_FOLDER);
    cluster_pass_ms(&cluster, 2000);
    retire_first_node();
    set_clock(1, 2 * WEEK_MS);
    check_sales_last(1, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

// Nodes 0 and 1 share a site that boots in the past, and only node 0 has an event that shows it.
// The site is lost for a while after its events have reached the other three members.
START_TEST(a_site_with_one_wrong_clock_loses_no_sale_to_the_other_site)
{
    open_shop(5, TTL_IN_FOLDER);
    part_from_others(0, 5, true);
    part_from_others(1, 5, true);
    pass_time(3 * WEEK_MS);
    produce_to(0, "/other", 1, 1);
    cluster_node_close(&cluster, 1);
    cluster.nodes[1].clock_ahead_ms -= 2 * WEEK_MS;
    restart_node(0, 0, -2 * WEEK_MS);
    keeper_node_open(1);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 60000);
    produce_sale(_i, TTL_IN_FOLDER);
    part_from_others(0, 5, false);
    part_from_others(1, 5, false);
    cluster_pass_ms(&cluster, 60000);
    ck_assert(is_behind(0) && is_behind(1) && !is_behind(2));
    for (unsigned i = 0; i < 2; i++) {
        cluster_node_close(&cluster, i);
        cluster.nodes[i].clock_ahead_ms += 2 * WEEK_MS;
    }
    pass_time(0);
    ck_assert_uint_eq(count_of(2, "/sales/1"), 1);
    keeper_node_open(0);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 60000);
    cluster_node_close(&cluster, 0);
    cluster_node_close(&cluster, 1);
    check_sales_last(2, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

// Node 1 has known the right clock. Node 2 has not, as it has restarted. A doubt that stayed open
// would delay the sale by the last stop.
START_TEST(one_witness_ends_the_doubt_of_a_clock_that_was_set_during_a_restart)
{
    open_shop(3, TTL_IN_FOLDER);
    part_from_others(0, 3, true);
    restart_node(0, 2 * WEEK_MS - HOUR_MS, -2 * WEEK_MS);
    restart_node(0, 0, 2 * WEEK_MS);
    restart_node(2, 0, 0);
    cluster_part(&cluster, 0, 2, false);
    cluster_pass_ms(&cluster, 40000);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 70000);
    produce_sale(_i, TTL_IN_FOLDER);
    restart_node(_i, 2 * DAY_MS, 0);
    check_sales_last(1, TTL_IN_FOLDER, 5 * DAY_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_leader_that_stays_down_keeps_no_numbered_event_for_ever)
{
    open_shop(3, TTL_NUMBERED);
    produce_with_ttl(0, TTL_NUMBERED, 1);
    cluster_pass_ms(&cluster, 3000);
    restart_all_in_the_past(3);
    produce_sale(0, TTL_NUMBERED);
    unsigned leader = 0;
    while (!atomic_load(&cluster.nodes[leader].node->view.is_leader)) {
        ck_assert_uint_lt(++leader, 3);
    }
    unsigned other = (leader + 1) % 3;
    cluster_node_close(&cluster, leader);
    set_clock(other, 2 * WEEK_MS);
    set_clock((leader + 2) % 3, 2 * WEEK_MS);
    pass_time(0);
    produce_with_ttl(other, TTL_NUMBERED, 1000);
    check_sales_last(other, TTL_NUMBERED, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_clock_that_was_far_ahead_keeps_neither_events_nor_the_alarm)
{
    unsigned nodes = _i == 0 ? 1 : 2;
    open_shop(nodes, TTL_IN_FOLDER);
    restart_node(0, 0, 10 * YEAR_MS);
    produce_to(0, "/other", 1, 1);
    restart_node(0, 0, -10 * YEAR_MS);
    ck_assert(is_behind(0));
    cluster_pass_ms(&cluster, 40000);
    ck_assert(is_behind(0) == (nodes == 1));
    produce_sale(0, TTL_IN_FOLDER);
    restart_node(0, 2 * DAY_MS, 0);
    check_sales_last(nodes - 1, TTL_IN_FOLDER, 5 * DAY_MS);
    restart_node(0, 0, 0);
    ck_assert(!is_behind(0));

    restart_node(0, 0, -2 * WEEK_MS);
    ck_assert(is_behind(0));
    produce_sale(0, TTL_IN_FOLDER);
    set_clock(0, 2 * WEEK_MS);
    ck_assert(!is_behind(0));
    check_sales_last(nodes - 1, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_step_back_is_noticed_unless_it_undoes_a_step_forward)
{
    open_shop(1, TTL_IN_FOLDER);
    set_clock(0, YEAR_MS);
    produce_to(0, "/other", 1, 1);
    set_clock(0, -YEAR_MS);
    ck_assert(!is_behind(0));
    produce_to(0, "/other", 1, 1);
    cluster.nodes[0].clock_ahead_ms -= 2 * WEEK_MS;
    produce_sale(0, TTL_IN_FOLDER);
    cluster_pass_ms(&cluster, 2000);
    ck_assert(is_behind(0));
    set_clock(0, 2 * WEEK_MS);
    check_sales_last(0, TTL_IN_FOLDER, WEEK_MS);
    keeper_cluster_close();
}
END_TEST

START_TEST(more_wrong_boots_than_the_table_holds_lose_no_sale)
{
    open_shop(1, TTL_IN_FOLDER);
    for (unsigned i = 0; i < 300; i++) {
        cluster.nodes[0].clock_ahead_ms -= 2 * WEEK_MS;
        produce_sale(0, TTL_IN_FOLDER);
        cluster.nodes[0].clock_ahead_ms += 2 * WEEK_MS;
        produce_to(0, "/other", 1, 1);
        skip_ms(1000);
        produce_to(0, "/other", 1, 1);
    }
    restart_node(0, 0, 0);
    pass_time(6 * DAY_MS);
    ck_assert_uint_eq(count_of(0, "/sales/1"), 300);
    pass_time(DAY_MS);
    ck_assert_uint_eq(count_of(0, "/sales/1"), 0);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slow_clock");
    suite_add_loop(suite, the_sales_of_a_single_node_last_their_week_after_the_clock_is_set, 0,
                   2 * KINDS_COUNT);
    suite_add_loop(suite, a_clock_that_only_looks_right_is_still_doubted, 0, 2);
    suite_add_loop(suite, a_restart_after_an_idle_time_does_not_end_the_doubt, 0, 2);
    suite_add_loop(suite, a_restart_weeks_into_the_doubt_does_not_end_it, 0, 4);
    suite_add(suite, a_clock_that_is_set_during_a_restart_delays_no_later_sale);
    suite_add(suite, daily_boots_in_the_past_do_not_keep_a_sale_for_ever);
    suite_add(suite, months_of_nightly_stops_delay_a_sale_by_one_night);
    suite_add(suite, nightly_stops_do_not_keep_a_sale_for_ever);
    suite_add_loop(suite, the_removal_of_a_later_event_spares_a_misdated_one, 0, 2);
    suite_add_loop(suite, a_member_does_not_remove_the_sales_early, 0, 4);
    suite_add(suite, the_sales_of_a_retired_member_count_from_its_retirement);
    suite_add(suite, members_that_all_start_in_the_past_do_not_confirm_each_other);
    suite_add_loop(suite, a_quiet_member_with_the_same_wrong_clock_does_not_confirm_it, 0, 2);
    suite_add_loop(suite, a_member_without_a_later_event_does_not_confirm_the_same_wrong_clock, 0,
                   4);
    suite_add_loop(suite, members_that_doubt_for_good_let_each_others_sales_expire, 0, 2);
    suite_add(suite, the_sales_of_a_member_that_is_retired_by_a_wrong_clock_last_their_week);
    suite_add_loop(suite, one_witness_ends_the_doubt_of_a_clock_that_was_set_during_a_restart, 0,
                   3);
    suite_add_loop(suite, a_site_with_one_wrong_clock_loses_no_sale_to_the_other_site, 0, 2);
    suite_add(suite, a_leader_that_stays_down_keeps_no_numbered_event_for_ever);
    suite_add_loop(suite, a_clock_that_was_far_ahead_keeps_neither_events_nor_the_alarm, 0, 2);
    suite_add(suite, a_step_back_is_noticed_unless_it_undoes_a_step_forward);
    suite_add(suite, more_wrong_boots_than_the_table_holds_lose_no_sale);
    return check_main(suite);
}
