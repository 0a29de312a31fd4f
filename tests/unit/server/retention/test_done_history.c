// `keep_after_done_ms` counts from the moment at which a subscription has finished an event.

#include "server/cluster/cluster_state.h"
#include "server/durable/groups.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

#define MINUTE_MS ((int64_t)60 * 1000)

static void note_done(void *context, int err, const char *text)
{
    ck_assert_int_eq(err, 0);
    *(bool *)context = true;
}

// A reset to the end finishes all events, as the move of a bookmark does.
static void change_mail(enum subscription_event_kind kind, enum start_kind start)
{
    struct subscription_definition definition;
    bool is_done = false;
    subscription_definition_init(&definition);
    groups_change(cluster.nodes[0].service->cluster->groups, kind, bytes_of_text("mail"),
                  &definition, &(struct request_start){.kind = start}, note_done, &is_done);
    cluster_settle(&cluster);
    ck_assert(is_done);
}

static void set_delay(int64_t delay_ms)
{
    set_policy(0, "/a",
               (struct policy){.done_by = bytes_of_text("mail"),
                               .keep_after_done_ms = (uint64_t)delay_ms});
}

static void pass_minutes(unsigned minutes)
{
    for (unsigned i = 0; i < 6 * minutes; i++) {
        skip_ms(MINUTE_MS / 6);
        cluster_pass_ms(&cluster, 1);
    }
}

static void expect_after(unsigned minutes, uint64_t events)
{
    pass_minutes(minutes);
    ck_assert_uint_eq(count_of(0, "/a"), events);
}

// Leaves three events that are finished just now, and are older than the delay.
static void finish_old_events(void)
{
    keeper_cluster_open(1);
    change_mail(SUBSCRIPTION_CREATED, START_BEGINNING);
    set_delay(HOUR_MS);
    produce_to(0, "/a", 1, 3);
    pass_minutes(70);
    change_mail(SUBSCRIPTION_RESET, START_END);
}

START_TEST(each_event_stays_for_the_delay_after_it_was_finished)
{
    finish_old_events();
    expect_after(30, 3);
    produce_to(0, "/a", 1, 2);
    change_mail(SUBSCRIPTION_RESET, START_END);
    produce_to(0, "/a", 1, 1);
    expect_after(29, 6);
    expect_after(4, 3);
    expect_after(26, 3);
    expect_after(4, 1);
    keeper_cluster_close();
}
END_TEST

START_TEST(restarts_and_setting_the_policy_again_keep_the_count)
{
    finish_old_events();
    for (unsigned run = 0; run < 3; run++) {
        expect_after(19, 3);
        cluster_node_close(&cluster, 0);
        keeper_node_open(0);
        cluster_pass_ms(&cluster, 1000);
        set_delay(HOUR_MS);
    }
    expect_after(12, 0);
    keeper_cluster_close();
}
END_TEST

static void check_second_delivery(bool restarts)
{
    finish_old_events();
    expect_after(50, 3);
    change_mail(SUBSCRIPTION_RESET, START_BEGINNING);
    change_mail(SUBSCRIPTION_RESET, START_END);
    if (restarts) {
        cluster_node_close(&cluster, 0);
        keeper_node_open(0);
    }
    expect_after(59, 3);
    expect_after(5, 0);
    keeper_cluster_close();
}

START_TEST(a_second_delivery_starts_the_delay_again)
{
    check_second_delivery(false);
}
END_TEST

START_TEST(a_second_delivery_counts_also_if_the_node_stops_before_it_saves)
{
    check_second_delivery(true);
}
END_TEST

START_TEST(a_longer_delay_holds_for_the_events_that_are_finished_already)
{
    finish_old_events();
    for (unsigned i = 0; i < 25; i++) {
        pass_minutes(2);
        produce_to(0, "/b", 1, 1);
        change_mail(SUBSCRIPTION_RESET, START_END);
    }
    set_delay(2 * HOUR_MS);
    for (unsigned i = 0; i < 17; i++) {
        expect_after(4, 3);
        produce_to(0, "/b", 1, 1);
        change_mail(SUBSCRIPTION_RESET, START_END);
    }
    expect_after(10, 0);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/retention/done_history");
    suite_add(suite, each_event_stays_for_the_delay_after_it_was_finished);
    suite_add(suite, restarts_and_setting_the_policy_again_keep_the_count);
    suite_add(suite, a_second_delivery_starts_the_delay_again);
    suite_add(suite, a_second_delivery_counts_also_if_the_node_stops_before_it_saves);
    suite_add(suite, a_longer_delay_holds_for_the_events_that_are_finished_already);
    return check_main(suite);
}
