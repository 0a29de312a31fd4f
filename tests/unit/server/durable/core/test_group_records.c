// A group records attempts, delays and leases, and another group goes on from these records.

#include "proto/model/subscriptions/checkpoint_tail.h"
#include "tests/unit/server/durable/core/group_fixture.h"

enum { HOLDER = 1, OTHER = 2, RECORDS_MAX = 8 };

static struct group_fixture fixture;
static struct group_record records[RECORDS_MAX];
static size_t records_count;

static void join_holder(uint32_t events)
{
    const struct group_consumer holder = {
        .id = HOLDER, .in_flight_max = events, .is_holder = true, .is_restored = true};
    ck_assert_int_eq(group_join(fixture.group, &holder, fixture.now), 0);
}

static void setup(void)
{
    group_fixture_init(&fixture);
    fixture.definition.attempts = 2;
    group_begin(&fixture, "");
    join_holder(4);
    group_credit(fixture.group, HOLDER, MIB);
    offer(&fixture, 1, 1, 5);
    ck_assert_str_eq(group_does(&fixture), "1<1.1-4");
    group_stop_delivering(fixture.group, HOLDER);
}

static void teardown(void)
{
    group_check(fixture.group);
    group_fixture_deinit(&fixture);
}

static int keep_record(void *context, const struct group_record *record)
{
    if (records_count < RECORDS_MAX) {
        records[records_count] = *record;
    }
    records_count++;
    return 0;
}

static const char *look_and_do(void)
{
    group_look_at_records(fixture.group, fixture.now);
    return group_does(&fixture);
}

static size_t record_all(void)
{
    records_count = 0;
    ck_assert_int_eq(group_record_all(fixture.group, fixture.now, keep_record, NULL), 0);
    return records_count;
}

static void inherit_all(void)
{
    for (size_t i = 0; i < records_count; i++) {
        ck_assert_int_eq(group_inherit(fixture.group, &records[i]), 0);
    }
}

// The next group has the same holder, and another consumer.
static void hand_over(void)
{
    group_pause(fixture.group, true);
    ck_assert_uint_le(record_all(), RECORDS_MAX);
    group_begin(&fixture, "");
    join_holder(1);
    join(&fixture, OTHER, 10);
    inherit_all();
}

START_TEST(a_lease_is_recorded_after_a_second_or_at_a_pause)
{
    ck_assert_uint_eq(record_all(), 0);
    wait_ms(&fixture, 999);
    ck_assert_str_eq(look_and_do(), "");
    wait_ms(&fixture, 1);
    ck_assert_str_eq(look_and_do(), "checkpoint");
    ck_assert_uint_eq(record_all(), 1);
    group_checkpointed(fixture.group, true, fixture.now);
    ck_assert(group_is_covered(fixture.group));
    ck_assert_int_eq(group_due_ms(&fixture), 29000);
}
END_TEST

START_TEST(leases_delays_and_failures_go_on_in_the_next_group)
{
    ck_assert(nack(&fixture, HOLDER, 1, 1, 1, 5000, ""));
    ck_assert(nack(&fixture, HOLDER, 1, 2, 2, 0, ""));
    hand_over();
    offer(&fixture, 1, 1, 5);
    ck_assert(!group_has_inherited(fixture.group));
    ck_assert_str_eq(group_does(&fixture), "2<1.2#2 2<1.5");
    ck_assert_uint_eq(group_in_flight(fixture.group, HOLDER), 2);
    ck_assert_int_eq(group_due_ms(&fixture), 5000);
    ck_assert(nack(&fixture, OTHER, 1, 2, 2, 0, "again"));
    ck_assert_str_eq(group_does(&fixture), "park:1.2#2(again)");
    wait_ms(&fixture, 4999);
    ck_assert_str_eq(group_does(&fixture), "");
    wait_ms(&fixture, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
}
END_TEST

START_TEST(the_next_group_parks_an_event_that_was_given_up_but_only_when_it_coordinates)
{
    const struct done_range range = {.actor = 1, .first = 2, .last = 2};
    ck_assert_int_eq(group_give_up(fixture.group, HOLDER, &range, bytes_of_text(""), fixture.now),
                     GROUP_ACKED);
    hand_over();
    group_pause(fixture.group, true);
    offer(&fixture, 1, 1, 4);
    ck_assert_str_eq(group_does(&fixture), "");
    group_pause(fixture.group, false);
    ck_assert_str_eq(group_does(&fixture), "park:1.2#1(it was refused)");
}
END_TEST

START_TEST(records_are_passed_on_until_the_reader_has_passed_their_events)
{
    hand_over();
    ck_assert_uint_eq(record_all(), 1);
    ck_assert_uint_eq(records[0].count, 4);
    passed(&fixture, 1, 4);
    ck_assert_uint_eq(record_all(), 0);
    ck_assert_str_eq(group_does(&fixture), "");
}
END_TEST

START_TEST(an_older_record_does_not_undo_a_later_state)
{
    hand_over();
    offer(&fixture, 1, 1, 4);
    ck_assert(nack(&fixture, HOLDER, 1, 1, 4, 0, ""));
    inherit_all();
    ck_assert_uint_eq(group_in_flight(fixture.group, HOLDER), 0);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2 2<1.2#2 2<1.3#2 2<1.4#2");
}
END_TEST

// Another coordinator inherits the delay, finds it over by its fast clock, and records that.
START_TEST(a_record_of_the_same_failure_does_not_shorten_its_delay)
{
    ck_assert(nack(&fixture, HOLDER, 1, 1, 1, 5000, ""));
    group_pause(fixture.group, true);
    ck_assert_uint_eq(record_all(), 2);
    group_pause(fixture.group, false);
    records[0].due = fixture.now;
    inherit_all();
    join(&fixture, OTHER, 10);
    ck_assert_str_eq(group_does(&fixture), "2<1.5");
    wait_ms(&fixture, 5000);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
}
END_TEST

START_TEST(inherited_leases_end_in_the_order_of_their_times)
{
    uint64_t counted;
    wait_ms(&fixture, 10000);
    const struct done_range first = {1, 1, 3};
    ck_assert_int_eq(group_extend(fixture.group, HOLDER, &first, fixture.now, &counted), 0);
    hand_over();
    offer(&fixture, 1, 1, 4);
    ck_assert_str_eq(group_does(&fixture), "");
    wait_ms(&fixture, 20000);
    ck_assert_str_eq(group_does(&fixture), "2<1.4#2");
}
END_TEST

START_TEST(a_large_tail_is_written_less_often)
{
    enum { COUNT = 10000 };
    for (uint64_t i = 0; i < COUNT; i++) {
        const struct group_record record = {.first = {.counter = 10 + 2 * i, .actor = 1},
                                            .count = 1};
        ck_assert_int_eq(group_inherit(fixture.group, &record), 0);
    }
    ck_assert_uint_eq(record_all(), COUNT);
    wait_ms(&fixture, 1999);
    ck_assert_str_eq(look_and_do(), "");
    wait_ms(&fixture, 1);
    ck_assert_str_eq(look_and_do(), "checkpoint");
}
END_TEST

START_TEST(a_later_checkpoint_ends_an_inherited_lease)
{
    struct position done = {0};
    hand_over();
    offer(&fixture, 1, 1, 4);
    position_of("1.1-3", &done);
    ck_assert_int_eq(group_merge(fixture.group, &done, fixture.now), 0);
    ck_assert_uint_eq(group_in_flight(fixture.group, HOLDER), 1);
    position_deinit(&done);
}
END_TEST

START_TEST(a_newer_record_with_fewer_attempts_ends_a_lease)
{
    hand_over();
    struct group_record record = records[0];
    record.attempts = 2;
    ck_assert_int_eq(group_inherit(fixture.group, &record), 0);
    record = (struct group_record){.first = record.first, .count = 1, .attempts = 1};
    ck_assert_int_eq(group_inherit(fixture.group, &record), 0);
    offer(&fixture, 1, 1, 4);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
}
END_TEST

START_TEST(a_pending_event_does_not_wait_for_a_holder_that_has_left)
{
    hand_over();
    records[0].is_pending = true;
    inherit_all();
    group_leave(fixture.group, HOLDER, GROUP_MOVED, fixture.now);
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
}
END_TEST

START_TEST(another_holder_can_claim_an_inherited_lease_until_it_is_extended)
{
    const struct group_consumer later = {.id = 3, .in_flight_max = 1, .is_holder = true};
    struct done_range range = {1, 1, 1};
    uint64_t counted;
    hand_over();
    offer(&fixture, 1, 1, 4);
    ck_assert_int_eq(group_join(fixture.group, &later, fixture.now), 0);
    ck_assert_int_eq(group_lease(fixture.group, later.id, &range), GROUP_LEASE_INHERITED);
    ck_assert_int_eq(group_extend(fixture.group, later.id, &range, fixture.now, &counted), 0);
    ck_assert_int_eq(group_lease(fixture.group, HOLDER, &range), GROUP_LEASE_OTHER);
}
END_TEST

START_TEST(a_record_takes_no_event_from_an_attached_consumer_and_lowers_no_attempt)
{
    ck_assert(nack(&fixture, HOLDER, 1, 1, 1, 0, ""));
    join(&fixture, OTHER, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
    group_pause(fixture.group, true);
    ck_assert_uint_eq(record_all(), 2);
    group_pause(fixture.group, false);
    records[0].attempts = 1;
    inherit_all();
    ck_assert_uint_eq(group_in_flight(fixture.group, OTHER), 1);
    group_leave(fixture.group, OTHER, GROUP_MOVED, fixture.now);
    records[0].due = fixture.now;
    inherit_all();
    join(&fixture, OTHER, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#3");
}
END_TEST

START_TEST(a_late_record_of_an_earlier_attempt_does_not_end_a_lease_that_is_handed_over)
{
    const struct group_consumer next = {.id = OTHER, .in_flight_max = 1, .is_holder = true};
    ck_assert(nack(&fixture, HOLDER, 1, 1, 1, 0, ""));
    ck_assert_uint_eq(record_all(), 1);
    struct group_record late = records[0];
    ck_assert_int_eq(group_join(fixture.group, &next, fixture.now), 0);
    group_credit(fixture.group, OTHER, MIB);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
    group_pause(fixture.group, true);
    record_all();
    ck_assert_int_eq(group_inherit(fixture.group, &late), 0);
    ck_assert_uint_eq(group_in_flight(fixture.group, OTHER), 1);
    late.attempts = 2; // the next coordinator has seen this lease end
    ck_assert_int_eq(group_inherit(fixture.group, &late), 0);
    ck_assert_uint_eq(group_in_flight(fixture.group, OTHER), 0);
}
END_TEST

START_TEST(a_restored_holder_needs_no_free_place)
{
    fixture.definition.concurrency = 1;
    group_begin(&fixture, "");
    join(&fixture, OTHER, 1);
    join_holder(1);
}
END_TEST

enum { MOVER = 3 };

static uint64_t extend_first(consumer_id id)
{
    uint64_t counted;
    (void)group_extend(fixture.group, id, &(struct done_range){1, 1, 1}, fixture.now, &counted);
    return counted;
}

// A consumer moves with the events 1 and 2, and has extended the first.
static void move_with_two_events(void)
{
    group_begin(&fixture, "");
    join(&fixture, MOVER, 2);
    offer_key(&fixture, 1, 1, 1, 7);
    offer_key(&fixture, 1, 2, 1, 8);
    (void)group_does(&fixture);
    ck_assert_uint_eq(extend_first(MOVER), 1);
    join(&fixture, OTHER, 10);
    group_reserve(fixture.group, MOVER, false, fixture.now);
    group_leave(fixture.group, MOVER, GROUP_MOVED, fixture.now);
}

START_TEST(reserved_events_hold_back_their_keys_until_their_time_is_over)
{
    fixture.definition.key = GROUP_KEY_NAMESPACE;
    move_with_two_events();
    offer_key(&fixture, 1, 3, 1, 7);
    wait_ms(&fixture, 2999);
    ck_assert_str_eq(group_does(&fixture), "");
    wait_ms(&fixture, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.2#2");
    wait_ms(&fixture, 26999);
    ck_assert_str_eq(group_does(&fixture), "");
    wait_ms(&fixture, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2 2<1.3");
}
END_TEST

START_TEST(without_a_key_only_extended_events_are_reserved)
{
    move_with_two_events();
    ck_assert_str_eq(group_does(&fixture), "2<1.2#2");
    hand_over();
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "");
    join(&fixture, MOVER, 1);
    ck_assert_uint_eq(extend_first(MOVER), 1);
}
END_TEST

START_TEST(an_event_is_not_reserved_if_its_refusal_has_overtaken_the_move)
{
    const struct done_range first = {1, 1, 1};
    group_begin(&fixture, "");
    join(&fixture, MOVER, 1);
    offer(&fixture, 1, 1, 1);
    (void)group_does(&fixture);
    ck_assert_uint_eq(extend_first(MOVER), 1);
    join(&fixture, OTHER, 1);
    ck_assert_int_eq(
        group_nack(fixture.group, OTHER, &first, duration_ms(0), (struct bytes){0}, fixture.now),
        GROUP_NOT_IN_FLIGHT);
    group_reserve(fixture.group, MOVER, false, fixture.now);
    group_leave(fixture.group, MOVER, GROUP_MOVED, fixture.now);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
}
END_TEST

static void join_to_claim(consumer_id id)
{
    const struct group_consumer consumer = {.id = id, .in_flight_max = 1, .may_claim = true};
    ck_assert_int_eq(group_join(fixture.group, &consumer, fixture.now), 0);
    group_credit(fixture.group, id, MIB);
}

// The next group has the reserved event 1, the waiting event 2, and the consumer that has moved.
static void move_to_next_group(void)
{
    group_reserve(fixture.group, MOVER, false, fixture.now);
    group_leave(fixture.group, MOVER, GROUP_MOVED, fixture.now);
    ck_assert_uint_eq(record_all(), 1);
    group_begin(&fixture, "");
    join_to_claim(MOVER);
    inherit_all();
    offer(&fixture, 1, 1, 2);
}

static void begin_first_event(void)
{
    group_begin(&fixture, "");
    join(&fixture, MOVER, 1);
    offer(&fixture, 1, 1, 1);
    (void)group_does(&fixture);
    ck_assert_uint_eq(extend_first(MOVER), 1);
}

START_TEST(a_claimed_event_keeps_its_attempt_and_fills_its_consumer)
{
    begin_first_event();
    for (int i = 0; i < 3; i++) {
        move_to_next_group();
        ck_assert_str_eq(group_does(&fixture), "");
        ck_assert_uint_eq(extend_first(MOVER), 1);
        ck_assert_str_eq(group_does(&fixture), "");
    }
    join_to_claim(OTHER);
    ck_assert_str_eq(group_does(&fixture), "2<1.2");
    group_leave(fixture.group, MOVER, GROUP_LEFT, fixture.now);
    ck_assert_uint_eq(ack(&fixture, OTHER, 1, 2, 2), 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
}
END_TEST

START_TEST(a_new_consumer_waits_only_briefly_for_a_claim_that_never_comes)
{
    begin_first_event();
    move_to_next_group();
    group_leave(fixture.group, MOVER, GROUP_MOVED, fixture.now);
    join_to_claim(OTHER);
    ck_assert_str_eq(group_does(&fixture), "");
    ck_assert_int_eq(group_due_ms(&fixture), 500);
    wait_ms(&fixture, 500);
    ck_assert_str_eq(group_does(&fixture), "2<1.2");
}
END_TEST

START_TEST(a_later_reservation_of_the_same_attempt_replaces_one_that_has_ended)
{
    begin_first_event();
    group_reserve(fixture.group, MOVER, false, fixture.now);
    group_leave(fixture.group, MOVER, GROUP_MOVED, fixture.now);
    ck_assert_uint_eq(record_all(), 1);
    wait_ms(&fixture, 60000);
    (void)group_does(&fixture);
    records[0].due = instant_add(fixture.now, duration_ms(30000));
    inherit_all();
    join(&fixture, OTHER, 1);
    ck_assert_str_eq(group_does(&fixture), "");
}
END_TEST

START_TEST(a_later_reservation_replaces_the_ended_one_of_a_suspect)
{
    group_begin(&fixture, "");
    join(&fixture, OTHER, 1);
    offer(&fixture, 1, 1, 1);
    (void)group_does(&fixture);
    group_leave(fixture.group, OTHER, GROUP_LOST, fixture.now);
    join(&fixture, MOVER, 1);
    ck_assert_str_eq(group_does(&fixture), "3<1.1#2");
    ck_assert_uint_eq(extend_first(MOVER), 1);
    group_reserve(fixture.group, MOVER, false, fixture.now);
    group_leave(fixture.group, MOVER, GROUP_MOVED, fixture.now);
    ck_assert_uint_eq(record_all(), 1);
    ck_assert_uint_eq(records[0].ending, TAIL_SUSPECT);
    wait_ms(&fixture, 60000);
    (void)group_does(&fixture);
    records[0].ending = 0; // the claim at the other coordinator has ended the suspicion
    records[0].due = instant_add(fixture.now, duration_ms(30000));
    inherit_all();
    join(&fixture, OTHER, 1);
    ck_assert_str_eq(group_does(&fixture), "");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/group_records");
    suite_add_story(suite, a_lease_is_recorded_after_a_second_or_at_a_pause, setup, teardown);
    suite_add_story(suite, leases_delays_and_failures_go_on_in_the_next_group, setup, teardown);
    suite_add_story(suite, records_are_passed_on_until_the_reader_has_passed_their_events, setup,
                    teardown);
    suite_add_story(suite,
                    the_next_group_parks_an_event_that_was_given_up_but_only_when_it_coordinates,
                    setup, teardown);
    suite_add_story(suite, an_older_record_does_not_undo_a_later_state, setup, teardown);
    suite_add_story(suite, a_record_of_the_same_failure_does_not_shorten_its_delay, setup,
                    teardown);
    suite_add_story(suite, inherited_leases_end_in_the_order_of_their_times, setup, teardown);
    suite_add_story(suite, a_large_tail_is_written_less_often, setup, teardown);
    suite_add_story(suite, a_later_checkpoint_ends_an_inherited_lease, setup, teardown);
    suite_add_story(suite, a_newer_record_with_fewer_attempts_ends_a_lease, setup, teardown);
    suite_add_story(suite, a_pending_event_does_not_wait_for_a_holder_that_has_left, setup,
                    teardown);
    suite_add_story(suite, another_holder_can_claim_an_inherited_lease_until_it_is_extended, setup,
                    teardown);
    suite_add_story(suite,
                    a_late_record_of_an_earlier_attempt_does_not_end_a_lease_that_is_handed_over,
                    setup, teardown);
    suite_add_story(suite, a_restored_holder_needs_no_free_place, setup, teardown);
    suite_add_story(suite, a_record_takes_no_event_from_an_attached_consumer_and_lowers_no_attempt,
                    setup, teardown);
    suite_add_story(suite, reserved_events_hold_back_their_keys_until_their_time_is_over, setup,
                    teardown);
    suite_add_story(suite, without_a_key_only_extended_events_are_reserved, setup, teardown);
    suite_add_story(suite, an_event_is_not_reserved_if_its_refusal_has_overtaken_the_move, setup,
                    teardown);
    suite_add_story(suite, a_claimed_event_keeps_its_attempt_and_fills_its_consumer, setup,
                    teardown);
    suite_add_story(suite, a_new_consumer_waits_only_briefly_for_a_claim_that_never_comes, setup,
                    teardown);
    suite_add_story(suite, a_later_reservation_of_the_same_attempt_replaces_one_that_has_ended,
                    setup, teardown);
    suite_add_story(suite, a_later_reservation_replaces_the_ended_one_of_a_suspect, setup,
                    teardown);
    return check_main(suite);
}
