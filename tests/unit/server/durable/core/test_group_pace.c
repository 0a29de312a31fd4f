// The pause and the rate limit of a subscription, and giving an event up.

#include "tests/unit/server/durable/core/group_fixture.h"

static struct group_fixture fixture;

static void setup(void)
{
    group_fixture_init(&fixture);
    group_begin(&fixture, "");
}

static void teardown(void)
{
    group_fixture_deinit(&fixture);
}

static void set_rate(uint32_t events, uint32_t period_ms)
{
    fixture.definition.rate_events = events;
    fixture.definition.rate_period_ms = period_ms;
    group_tune(fixture.group, &fixture.definition, fixture.now);
}

static void set_paused(bool is_paused)
{
    fixture.definition.is_paused = is_paused;
    group_tune(fixture.group, &fixture.definition, fixture.now);
}

static enum group_ack_result give_up(consumer_id id, uint64_t first, uint64_t last)
{
    const struct done_range range = {.actor = 1, .first = first, .last = last};
    return group_give_up(fixture.group, id, &range, bytes_of_text("why"), fixture.now);
}

START_TEST(only_its_consumer_can_give_an_event_up_and_also_during_a_pause)
{
    join(&fixture, 7, 3);
    offer(&fixture, 1, 1, 4);
    ck_assert_str_eq(group_does(&fixture), "7<1.1-3");
    set_paused(true);
    join(&fixture, 8, 3);
    ck_assert_int_eq(give_up(8, 1, 4), GROUP_NOT_IN_FLIGHT);
    ck_assert_int_eq(give_up(7, 2, 4), GROUP_ACKED);
    ck_assert_str_eq(group_does(&fixture), "park:1.2#1(why) park:1.3#1(why)");
    ck_assert_uint_eq(group_counts(fixture.group).in_flight, 1);
    ck_assert_uint_eq(group_counts(fixture.group).waiting, 1);
}
END_TEST

START_TEST(a_paused_group_ends_ack_waits_but_delivers_nothing_and_sets_no_timer)
{
    join(&fixture, 7, 1);
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "7<1.1");
    set_paused(true);
    wait_ms(&fixture, 3600000);
    ck_assert_str_eq(group_does(&fixture), "");
    ck_assert_uint_eq(group_counts(fixture.group).again, 1);
    ck_assert_int_eq(group_due_ms(&fixture), -1);
    set_paused(false);
    ck_assert_str_eq(group_does(&fixture), "7<1.1#2");
}
END_TEST

START_TEST(idle_time_saves_up_no_deliveries_and_a_new_rate_applies_at_once)
{
    set_rate(1, 10000);
    join(&fixture, 7, 10);
    wait_ms(&fixture, 3600000);
    offer(&fixture, 1, 1, 3);
    ck_assert_str_eq(group_does(&fixture), "7<1.1");
    ck_assert_int_eq(group_due_ms(&fixture), 10000);
    wait_ms(&fixture, 1000);
    ck_assert_str_eq(group_does(&fixture), "");
    set_rate(1, 1000);
    ck_assert_str_eq(group_does(&fixture), "7<1.2");
    set_rate(0, 0);
    ck_assert_str_eq(group_does(&fixture), "7<1.3");
}
END_TEST

enum { PERIOD_MS = 1000, RUN_MS = 5 * PERIOD_MS };

// Finishes each event at once. The turns come when the group asks, but up to 3 ms late.
static void run_at_rate(uint32_t rate, uint32_t delivered[RUN_MS])
{
    group_begin(&fixture, "");
    set_rate(rate, PERIOD_MS);
    join(&fixture, 7, 1000);
    join(&fixture, 8, 1000);
    offer(&fixture, 1, 1, 6 * rate);
    for (int64_t ms = 0; ms < RUN_MS;) {
        struct group_action action;
        while (group_next_action(fixture.group, fixture.now, &action)) {
            if (action.kind == GROUP_DELIVER) {
                delivered[ms] += action.run.count;
                ack(&fixture, action.consumer, 1, action.run.first,
                    action.run.first + action.run.count - 1);
            }
        }
        ck_assert_int_gt(group_deadline(fixture.group).ns, fixture.now.ns);
        int64_t pause_ms = group_due_ms(&fixture) + 1 + ms % 3;
        wait_ms(&fixture, pause_ms);
        ms += pause_ms;
    }
}

START_TEST(no_period_has_more_than_the_limit_and_the_rate_is_nearly_reached)
{
    static const uint32_t RATES[] = {1, 3, 100, 777, 10000};
    for (size_t i = 0; i < sizeof RATES / sizeof *RATES; i++) {
        uint32_t delivered[RUN_MS] = {0};
        uint32_t total = 0;
        uint32_t in_period = 0;
        run_at_rate(RATES[i], delivered);
        for (size_t ms = 0; ms < RUN_MS; ms++) {
            total += delivered[ms];
            in_period += delivered[ms] - (ms >= PERIOD_MS ? delivered[ms - PERIOD_MS] : 0);
            ck_assert_uint_le(in_period, RATES[i]);
        }
        ck_assert_uint_ge(100 * total, 98 * 5 * RATES[i]);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        only_its_consumer_can_give_an_event_up_and_also_during_a_pause,
        a_paused_group_ends_ack_waits_but_delivers_nothing_and_sets_no_timer,
        idle_time_saves_up_no_deliveries_and_a_new_rate_applies_at_once,
        no_period_has_more_than_the_limit_and_the_rate_is_nearly_reached,
    };
    Suite *suite = suite_create("group pace");
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        suite_add_story(suite, tests[i], setup, teardown);
    }
    return check_main(suite);
}
