// Holders in a group: their deliveries stop, their events can be listed, and a lease has a state.

#include "tests/unit/server/durable/core/group_fixture.h"

enum { HOLDER = 1, OTHER = 2 };

static struct group_fixture fixture;

static void setup(void)
{
    group_fixture_init(&fixture);
    group_begin(&fixture, "");
    const struct group_consumer holder = {.id = HOLDER, .in_flight_max = 4, .is_holder = true};
    ck_assert_int_eq(group_join(fixture.group, &holder, fixture.now), 0);
    group_credit(fixture.group, HOLDER, MIB);
    offer(&fixture, 1, 1, 8);
    passed(&fixture, 1, 9);
    ck_assert_str_eq(group_does(&fixture), "1<1.1-4");
    group_stop_delivering(fixture.group, HOLDER);
}

static void teardown(void)
{
    group_check(fixture.group);
    group_fixture_deinit(&fixture);
}

// Returns a letter for each of the events 1 to 11, and a space after each range.
static const char *states(consumer_id id)
{
    static char text[32];
    size_t length = 0;
    for (uint64_t first = 1; first <= 11;) {
        struct done_range range = {1, first, 11};
        enum group_lease state = group_lease(fixture.group, id, &range);
        for (; first <= range.last; first++) {
            text[length++] = "HOFRDUI"[state];
        }
        text[length++] = ' ';
    }
    text[length] = '\0';
    return text;
}

START_TEST(a_lease_has_the_state_of_its_event)
{
    join(&fixture, OTHER, 2);
    ck_assert_str_eq(group_does(&fixture), "2<1.5-6");
    ck_assert_str_eq(states(HOLDER), "HHHH OO FF D UU ");
    ck_assert_uint_eq(ack(&fixture, HOLDER, 1, 1, 1), 1);
    ck_assert(nack(&fixture, HOLDER, 1, 2, 2, 1000, ""));
    ck_assert_uint_eq(ack(&fixture, 0, 1, 11, 11), 1);
    ck_assert_str_eq(states(0), "D R OO OO FF D U D ");
}
END_TEST

START_TEST(the_checkpoint_of_another_coordinator_finishes_the_events_of_others)
{
    struct position done = {0};
    position_of("1.1-2", &done);
    ck_assert_int_eq(group_merge(fixture.group, &done, fixture.now), 0);
    position_deinit(&done);
    ck_assert_str_eq(states(0), "DD OO FFFF D UU ");
    ck_assert_uint_eq(group_in_flight(fixture.group, HOLDER), 2);
}
END_TEST

START_TEST(a_holder_gets_no_more_and_lists_the_events_that_it_has)
{
    struct group_action runs[2];
    ck_assert_uint_eq(ack(&fixture, HOLDER, 1, 2, 2), 1);
    ck_assert_str_eq(group_does(&fixture), "");
    ck_assert_uint_eq(group_in_flight(fixture.group, HOLDER), 3);
    ck_assert_uint_eq(group_list_in_flight(fixture.group, HOLDER, runs, 1), 1);
    ck_assert_uint_eq(group_list_in_flight(fixture.group, HOLDER, runs, 2), 2);
    ck_assert_uint_eq(runs[0].run.count, 1);
    ck_assert_uint_eq(runs[1].run.first, 3);
    ck_assert_uint_eq(runs[1].attempt, 1);
    ck_assert_int_eq(group_first_due(fixture.group, HOLDER).ns, group_deadline(fixture.group).ns);
}
END_TEST

START_TEST(a_holder_that_leaves_asks_for_no_checkpoint)
{
    ck_assert_uint_eq(ack(&fixture, HOLDER, 1, 1, 4), 4);
    group_leave(fixture.group, HOLDER, GROUP_MOVED, fixture.now);
    ck_assert_str_eq(group_does(&fixture), "");
    group_flush(fixture.group);
    ck_assert_str_eq(group_does(&fixture), "checkpoint");
}
END_TEST

// Records come by actor, but an event of one actor may be the cause of another actor's event.
START_TEST(inherited_leases_are_listed_in_the_order_of_the_log)
{
    ck_assert_uint_eq(ack(&fixture, HOLDER, 1, 1, 4), 4);
    offer(&fixture, 3, 10, 1);
    offer(&fixture, 2, 11, 1);
    for (uint16_t actor = 2; actor <= 3; actor++) {
        const struct group_record lease = {
            .first = {.counter = 13 - actor, .actor = actor},
            .count = 1,
            .attempts = 1,
            .holder = HOLDER,
            .due = instant_add(fixture.now, duration_ms(1000)),
        };
        ck_assert_int_eq(group_inherit(fixture.group, &lease), 0);
    }
    struct group_action runs[2];
    ck_assert_uint_eq(group_list_in_flight(fixture.group, HOLDER, runs, 2), 2);
    ck_assert_uint_eq(runs[0].run.first, 10);
    ck_assert_uint_eq(runs[1].run.first, 11);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group leases");
    suite_add_story(suite, a_lease_has_the_state_of_its_event, setup, teardown);
    suite_add_story(suite, the_checkpoint_of_another_coordinator_finishes_the_events_of_others,
                    setup, teardown);
    suite_add_story(suite, a_holder_gets_no_more_and_lists_the_events_that_it_has, setup, teardown);
    suite_add_story(suite, a_holder_that_leaves_asks_for_no_checkpoint, setup, teardown);
    suite_add_story(suite, inherited_leases_are_listed_in_the_order_of_the_log, setup, teardown);
    return check_main(suite);
}
