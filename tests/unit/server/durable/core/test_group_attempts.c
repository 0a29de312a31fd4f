// What counts as an attempt: a refusal, and what came alone and ended without a word again. The
// rest is bad luck.

#include "tests/unit/server/durable/core/group_fixture.h"

static struct group_fixture fixture;

static void setup(void)
{
    group_fixture_init(&fixture);
    fixture.definition.attempts = 2;
    group_begin(&fixture, "");
}

static void teardown(void)
{
    group_fixture_deinit(&fixture);
}

static void lose(consumer_id id)
{
    group_leave(fixture.group, id, GROUP_LOST, fixture.now);
}

// One more consumer of a client's connection.
static void join_client(consumer_id id, uint64_t client)
{
    const struct group_consumer consumer = {.id = id, .in_flight_max = 1, .client = client};
    ck_assert_int_eq(group_join(fixture.group, &consumer, fixture.now), 0);
    group_credit(fixture.group, id, 1000);
}

static uint64_t extend(consumer_id id, uint64_t first, uint64_t last)
{
    const struct done_range range = {.actor = 1, .first = first, .last = last};
    uint64_t count;
    enum group_ack_result result = group_extend(fixture.group, id, &range, fixture.now, &count);
    ck_assert_int_eq(result, count > 0 ? GROUP_ACKED : GROUP_NOT_IN_FLIGHT);
    return count;
}

// --- Alone -------------------------------------------------------------------------------------

START_TEST(a_poison_event_is_found_and_its_neighbours_are_not_parked)
{
    unsigned crashes = 0;
    unsigned done = 0;
    consumer_id id = 0;
    struct group_action action;
    offer(&fixture, 1, 1, 300);
    join(&fixture, ++id, 100);
    while (done < 299) {
        if (!group_next_action(fixture.group, fixture.now, &action)) {
            ck_assert_int_ge(group_due_ms(&fixture), 0);
            wait_ms(&fixture, group_due_ms(&fixture));
            continue;
        }
        if (action.kind == GROUP_CHECKPOINT) {
            group_checkpointed(fixture.group, true, fixture.now);
            continue;
        }
        ck_assert_int_eq(action.kind, GROUP_DELIVER);
        uint64_t last = action.run.first + action.run.count - 1;
        if (action.run.first <= 150 && last >= 150) { // the worker dies of it, whatever it has
            lose(id);
            join(&fixture, ++id, 100);
            crashes++;
            continue;
        }
        done += (unsigned)ack(&fixture, id, 1, action.run.first, last);
    }
    wait_ms(&fixture, 60000);
    while (group_next_action(fixture.group, fixture.now, &action) && action.kind != GROUP_PARK) {
        if (action.kind == GROUP_CHECKPOINT) {
            group_checkpointed(fixture.group, true, fixture.now);
            continue;
        }
        ck_assert_uint_eq(action.run.first, 150);
        ck_assert_uint_eq(action.run.count, 1);
        lose(id);
        join(&fixture, ++id, 100);
        crashes++;
        wait_ms(&fixture, 60000);
    }
    ck_assert_int_eq(action.kind, GROUP_PARK);
    ck_assert_uint_eq(action.run.first, 150);
    ck_assert_uint_eq(crashes, 3); // once with others, and both attempts
}
END_TEST

START_TEST(what_comes_alone_waits_until_somebody_has_nothing)
{
    join(&fixture, 1, 2);
    offer(&fixture, 1, 1, 2);
    group_does(&fixture);
    join(&fixture, 2, 2);
    offer(&fixture, 1, 3, 2);
    ck_assert_str_eq(group_does(&fixture), "2<1.3-4");
    lose(1);
    join(&fixture, 3, 3);
    offer(&fixture, 1, 5, 6);
    ck_assert_str_eq(group_does(&fixture), "3<1.1#2"); // and nothing besides
    ack(&fixture, 2, 1, 3, 3);
    ck_assert_str_eq(group_does(&fixture), ""); // 2 is to have nothing first
    ack(&fixture, 2, 1, 4, 4);
    ck_assert_str_eq(group_does(&fixture), "2<1.2#2");
    ack(&fixture, 3, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "3<1.5-7");
}
END_TEST

START_TEST(it_does_not_wait_for_ever_until_somebody_has_nothing)
{
    join(&fixture, 1, 1);
    offer(&fixture, 1, 1, 1);
    group_does(&fixture);
    join(&fixture, 2, 3);
    offer(&fixture, 1, 2, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.2");
    lose(1);
    wait_ms(&fixture, 1000);
    offer(&fixture, 1, 3, 1);
    ck_assert_str_eq(group_does(&fixture), "");
    ck_assert_int_eq(group_due_ms(&fixture), 1000); // 2 works on
    wait_ms(&fixture, 1000);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2 2<1.3");
    lose(2);
    join(&fixture, 3, 1);
    ck_assert_str_eq(group_does(&fixture), "3<1.1#3"); // it was not alone: that was no attempt
}
END_TEST

START_TEST(who_collects_events_gets_more)
{
    offer(&fixture, 1, 1, 3);
    for (consumer_id id = 1; id <= 20; id++) {
        join(&fixture, id, 10);
        for (unsigned i = 0; i < 10; i++) {
            group_does(&fixture);
            int64_t due_ms = group_due_ms(&fixture);
            wait_ms(&fixture, group_counts(fixture.group).in_flight < 3 ? due_ms : 0);
        }
        ck_assert_uint_eq(group_counts(fixture.group).in_flight, 3);
        lose(id);
    }
    join(&fixture, 21, 10);
    ck_assert_str_eq(group_does(&fixture), "21<1.1#21");
    ck_assert_int_eq(group_due_ms(&fixture), 15000);
    ck_assert_uint_eq(extend(21, 1, 1), 1); // it does not collect
    ck_assert_int_eq(group_due_ms(&fixture), 30000);
}
END_TEST

START_TEST(who_works_for_long_is_not_alone_for_ever)
{
    join(&fixture, 1, 3);
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    offer(&fixture, 1, 2, 2);
    for (consumer_id id = 2; id <= 6; id++) {
        lose(id - 1);
        join(&fixture, id, 3);
        ck_assert_ptr_nonnull(strstr(group_does(&fixture), "<1.1#"));
        for (int64_t ms = 0; ms < (int64_t)30000 << (id - 2); ms += 10000) {
            ck_assert_uint_eq(extend(id, 1, 1), 1);
            ck_assert_str_eq(group_does(&fixture), "");
            wait_ms(&fixture, 10000);
        }
        ck_assert_str_eq(group_does(&fixture), id == 2 ? "2<1.2-3" : "");
        wait_ms(&fixture, 1000); // others come alone, too, if they can
        ck_assert_ptr_null(strstr(group_does(&fixture), "<1.1"));
        ck_assert_uint_gt(group_counts(fixture.group).in_flight,
                          1); // so the next end is no failure
    }
}
END_TEST

START_TEST(consumers_of_one_connection_fail_together)
{
    static const char *const gets[] = {"1<1.1 2<1.2 3<1.3", "4<1.1#2", "checkpoint 7<1.3#2",
                                       "10<1.2#3"};
    fixture.definition.key = GROUP_KEY_NAMESPACE;
    group_begin(&fixture, "");
    for (uint64_t counter = 1; counter <= 3; counter++) {
        offer_key(&fixture, 1, counter, 1, counter);
    }
    for (uint64_t connection = 0; connection < 4; connection++) {
        consumer_id first = 3 * connection + 1;
        for (unsigned i = 0; i < 3; i++) {
            join_client(first + i, connection + 1);
        }
        ck_assert_str_eq(group_does(&fixture), gets[connection]);
        if (connection == 1) {
            ck_assert_uint_eq(ack(&fixture, 4, 1, 1, 1), 1);
            ck_assert_str_eq(group_does(&fixture), "5<1.2#2"); // of which they die
        } else if (connection == 2) {
            ck_assert_uint_eq(ack(&fixture, 7, 1, 3, 3), 1);
            wait_ms(&fixture, 1000);
        }
        for (unsigned i = 0; i < 3; i++) {
            lose(first + i);
        }
    }
    wait_ms(&fixture, 2000);
    ck_assert_str_eq(group_does(&fixture), "park:1.2#2(its consumer has gone)");
}
END_TEST

START_TEST(pauses_grow_up_to_a_minute)
{
    static const int64_t pauses_ms[] = {1000, 2000, 4000, 8000, 16000, 32000, 60000, 60000};
    consumer_id id = 0;
    fixture.definition.attempts = 0;
    fixture.definition.key = GROUP_KEY_NAMESPACE;
    group_begin(&fixture, "");
    offer_key(&fixture, 1, 1, 2, 7);
    join(&fixture, ++id, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    lose(id); // this may have been bad luck
    for (unsigned i = 0; i < sizeof pauses_ms / sizeof *pauses_ms; i++) {
        join(&fixture, ++id, 1);
        ck_assert_str_ne(group_does(&fixture), "");
        lose(id);
        join(&fixture, ++id, 1);
        ck_assert_str_eq(group_does(&fixture), ""); // nor what follows of its key
        ck_assert_int_eq(group_due_ms(&fixture), pauses_ms[i]);
        lose(id);
        wait_ms(&fixture, pauses_ms[i]);
    }
    join(&fixture, ++id, 1);
    ck_assert_str_eq(group_does(&fixture), "18<1.1#10");
    nack(&fixture, id, 1, 1, 1, 20, "");
    ck_assert_str_eq(group_does(&fixture), "");
    ck_assert_int_eq(group_due_ms(&fixture), 20); // as the client said, and no more
}
END_TEST

// --- No attempt --------------------------------------------------------------------------------

START_TEST(what_was_not_read_never_counts)
{
    static const struct done_range read[] = {{1, 3, 4}, {1, 9, 9}, {2, 1, 100}};
    struct buffer ranges = {0};
    offer(&fixture, 1, 1, 10);
    for (consumer_id id = 1; id <= 5; id++) {
        join(&fixture, id, 10);
        ck_assert_str_eq(group_does(&fixture), id == 1   ? "1<1.1-10"
                                               : id == 2 ? "2<1.1-10"
                                               : id == 3 ? "3<1.1-10"
                                               : id == 4 ? "4<1.1-10"
                                                         : "5<1.1-10");
        for (unsigned i = 0; i < 3 && id == 5; i++) {
            ck_assert_int_eq(done_range_append(&ranges, &read[i]), 0);
        }
        group_read_only(fixture.group, id, buffer_bytes(&ranges), fixture.now);
        ck_assert_str_eq(group_does(&fixture), ""); // it leaves
        ck_assert_uint_eq(group_counts(fixture.group).in_flight, id == 5 ? 3 : 0);
        lose(id);
    }
    buffer_deinit(&ranges);
    // What it had read comes alone, and the rest as if for the first time.
    join(&fixture, 7, 100);
    ck_assert_str_eq(group_does(&fixture), "7<1.3#2");
    ack(&fixture, 7, 1, 3, 3);
    ck_assert_str_eq(group_does(&fixture), "7<1.4#2");
    ack(&fixture, 7, 1, 4, 4);
    ck_assert_str_eq(group_does(&fixture), "7<1.9#2");
    ack(&fixture, 7, 1, 9, 9);
    ck_assert_str_eq(group_does(&fixture), "7<1.1-2 7<1.5-8 7<1.10");
}
END_TEST

// The last that it was handed, not the last that it still has.
START_TEST(what_was_read_counts_although_later_events_were_silent)
{
    offer(&fixture, 1, 1, 4);
    join(&fixture, 1, 100);
    ck_assert_str_eq(group_does(&fixture), "1<1.1-4");
    wait_ms(&fixture, 20000);
    ck_assert_uint_eq(extend(1, 1, 2), 2);
    wait_ms(&fixture, 10000); // the others are still on their way
    ck_assert_str_eq(group_does(&fixture), "1<1.3#2");
    group_give_back_last(fixture.group, 1, 3, fixture.now);
    lose(1);
    join(&fixture, 2, 100);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
}
END_TEST

START_TEST(who_moves_has_not_failed)
{
    offer(&fixture, 1, 1, 1);
    for (consumer_id id = 1; id <= 9; id++) {
        join(&fixture, id, 1);
        ck_assert_str_ne(group_does(&fixture), "");
        group_leave(fixture.group, id, GROUP_MOVED, fixture.now);
    }
    ck_assert_int_eq(group_due_ms(&fixture), -1);
    ck_assert_uint_eq(group_counts(fixture.group).again, 1);
}
END_TEST

// --- Silence -----------------------------------------------------------------------------------

START_TEST(who_is_silent_gets_nothing_while_others_are_there)
{
    join(&fixture, 1, 1);
    join(&fixture, 2, 1);
    offer(&fixture, 1, 1, 20);
    ck_assert_str_eq(group_does(&fixture), "1<1.1 2<1.2");
    for (uint64_t counter = 2; counter <= 20; counter++) {
        ck_assert_uint_eq(ack(&fixture, 2, 1, counter, counter), 1);
        wait_ms(&fixture, counter == 2 ? 30000 : 1);
        group_credit(fixture.group, 1, 1000); // is no answer
        const char *does = group_does(&fixture);
        ck_assert_ptr_null(strstr(does, "1<"));
        if (counter == 2) {
            ck_assert_str_eq(does, "2<1.1#2"); // at once, and alone
            ck_assert_uint_eq(ack(&fixture, 2, 1, 1, 1), 1);
            ck_assert_str_eq(group_does(&fixture), "2<1.3");
        }
    }
    offer(&fixture, 1, 21, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.21");
    offer(&fixture, 1, 22, 1);
    ck_assert_str_eq(group_does(&fixture), "");
    ck_assert_uint_eq(ack(&fixture, 1, 1, 22, 22), 1); // it says something
    offer(&fixture, 1, 23, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.23");
}
END_TEST

START_TEST(what_nobody_ever_answers_is_parked)
{
    join(&fixture, 1, 5);
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    wait_ms(&fixture, 30000);
    ck_assert_str_eq(group_does(&fixture), "1<1.1#2"); // nobody else is there
    wait_ms(&fixture, 30000);
    ck_assert_str_eq(group_does(&fixture), "");
    ck_assert_int_eq(group_due_ms(&fixture), 1000);
    wait_ms(&fixture, 1000);
    ck_assert_str_eq(group_does(&fixture), "1<1.1#3");
    wait_ms(&fixture, 30000);
    offer(&fixture, 1, 2, 3);
    ck_assert_str_eq(group_does(&fixture), "1<1.2"); // others go on in the pause
    ck_assert_uint_eq(ack(&fixture, 1, 1, 2, 2), 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.3-4");
    wait_ms(&fixture, 2000);
    ck_assert_str_eq(group_does(&fixture), "park:1.1#2(it was not acknowledged in time)");
}
END_TEST

START_TEST(what_a_stopped_client_never_began_with_is_not_parked)
{
    join_client(1, 7);
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    ck_assert_uint_eq(extend(1, 1, 1), 1); // it says what it works on
    for (unsigned i = 2; i < 100; i++) {
        wait_ms(&fixture, 30000);
        ck_assert_ptr_nonnull(strstr(group_does(&fixture), "1<1.1#"));
    }
    ck_assert_uint_eq(extend(1, 1, 1), 1); // now it began, and is stopped again
    wait_ms(&fixture, 30000);
    ck_assert_str_eq(group_does(&fixture), "");
    ck_assert_int_eq(group_due_ms(&fixture), 1000);
}
END_TEST

START_TEST(what_one_place_of_a_busy_client_ignores_is_parked)
{
    enum { PLACES = 4, SECONDS = 1200, WORK_S = 3 };
    uint64_t has[PLACES + 1] = {0};
    unsigned since[PLACES + 1] = {0};
    struct group_action action;
    uint64_t parked = 0;
    for (consumer_id id = 1; id <= PLACES; id++) {
        join_client(id, 7);
    }
    for (unsigned second = 1; second <= SECONDS; second++) {
        offer(&fixture, 1, second, 1);
        while (group_next_action(fixture.group, fixture.now, &action)) {
            if (action.kind == GROUP_CHECKPOINT) {
                group_checkpointed(fixture.group, true, fixture.now);
            } else if (action.kind == GROUP_PARK) {
                parked = action.run.first;
                ck_assert_uint_eq(parked, 10);
                group_parked(fixture.group, (struct event_id){10, 1}, true, fixture.now);
            } else {
                has[action.consumer] = action.run.first;
                since[action.consumer] = second;
                group_credit(fixture.group, action.consumer, 1000);
            }
        }
        wait_ms(&fixture, 1000);
        for (consumer_id id = 1; id <= PLACES; id++) {
            if (has[id] != 0 && has[id] != 10 && second >= since[id] + WORK_S - 1) {
                ck_assert_uint_eq(ack(&fixture, id, 1, has[id], has[id]), 1);
                has[id] = 0;
            }
        }
    }
    ck_assert_uint_eq(parked, 10);
}
END_TEST

START_TEST(what_a_client_passes_over_counts_although_it_says_what_it_works_on)
{
    join(&fixture, 1, 5);
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    ck_assert_uint_eq(extend(1, 1, 1), 1);
    ck_assert_uint_eq(ack(&fixture, 1, 1, 1, 1), 1);
    offer(&fixture, 1, 2, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.2");
    for (uint64_t counter = 3; counter <= 5; counter++) {
        wait_ms(&fixture, 15000);
        offer(&fixture, 1, counter, 1);
        ck_assert_ptr_nonnull(strstr(group_does(&fixture), "1<1."));
        ck_assert_uint_eq(ack(&fixture, 1, 1, counter, counter), 1);
        wait_ms(&fixture, 15000);
        ck_assert_ptr_null(strstr(group_does(&fixture), "park"));
        wait_ms(&fixture, 2000);
        const char *does = group_does(&fixture);
        ck_assert((strstr(does, "park:1.2#2") != NULL) == (counter == 5));
    }
}
END_TEST

START_TEST(who_works_for_long_and_ignored_something_is_tried)
{
    join(&fixture, 1, 5);
    offer(&fixture, 1, 1, 2);
    ck_assert_str_eq(group_does(&fixture), "1<1.1-2");
    for (unsigned i = 0; i < 3; i++) {
        wait_ms(&fixture, 10000);
        ck_assert_uint_eq(extend(1, 1, 1), 1);
    }
    ck_assert_str_eq(group_does(&fixture), "1<1.2#2"); // nobody else is there
    ck_assert_uint_eq(ack(&fixture, 1, 1, 2, 2), 1);
    offer(&fixture, 1, 3, 2);
    ck_assert_str_eq(group_does(&fixture), "1<1.3-4");
}
END_TEST

// It works on one after another, and says nothing until it has done one.
START_TEST(what_a_slow_client_has_not_come_to_is_not_parked)
{
    enum { EVENTS = 400, WORK_S = 9 };
    uint64_t queue[20 * EVENTS];
    size_t came = 0;
    size_t done = 0;
    struct group_action action;
    join(&fixture, 1, 10);
    for (unsigned second = 1; second <= EVENTS * (WORK_S + 1); second++) {
        if (second <= EVENTS) {
            offer(&fixture, 1, second, 1);
        }
        while (group_next_action(fixture.group, fixture.now, &action)) {
            ck_assert_int_ne(action.kind, GROUP_PARK);
            for (uint32_t i = 0; action.kind == GROUP_DELIVER && i < action.run.count; i++) {
                ck_assert_uint_lt(came, sizeof queue / sizeof *queue);
                queue[came++] = action.run.first + i;
            }
        }
        wait_ms(&fixture, 1000);
        if (second % WORK_S == 0 && done < came) {
            ack(&fixture, 1, 1, queue[done], queue[done]); // perhaps for the second time
            done++;
        }
    }
}
END_TEST

START_TEST(of_silent_ones_the_longest_silent_is_tried)
{
    join(&fixture, 1, 5);
    offer(&fixture, 1, 1, 2);
    ck_assert_str_eq(group_does(&fixture), "1<1.1-2");
    join(&fixture, 2, 5);
    wait_ms(&fixture, 1);
    offer(&fixture, 1, 3, 2);
    ck_assert_str_eq(group_does(&fixture), "2<1.3-4");
    wait_ms(&fixture, 29999);
    ck_assert_str_eq(group_does(&fixture), "");
    wait_ms(&fixture, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1#2 2<1.2#2");
    offer(&fixture, 1, 5, 9);
    wait_ms(&fixture, 30000); // what waits and what comes again take turns
    ck_assert_str_eq(group_does(&fixture), "1<1.5 2<1.3#2");
    wait_ms(&fixture, 30000);
    ck_assert_str_eq(group_does(&fixture), "1<1.6 2<1.1#3");
}
END_TEST

START_TEST(who_was_silent_is_tried_again_after_a_growing_pause)
{
    static const int64_t pauses_ms[] = {30000,  60000,  120000,  240000,
                                        480000, 960000, 1920000, 1920000};
    fixture.definition.attempts = 0;
    group_begin(&fixture, "");
    join(&fixture, 1, 5);
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    join(&fixture, 2, 1);
    offer(&fixture, 1, 2, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.2");
    ck_assert_uint_eq(extend(2, 2, 2), 1);
    for (unsigned i = 0; i < sizeof pauses_ms / sizeof *pauses_ms; i++) {
        int64_t waited_ms = 0;
        wait_ms(&fixture, 30000); // 1 is silent
        offer(&fixture, 1, 3 + i, 1);
        while (waited_ms < pauses_ms[i]) {
            ck_assert_uint_eq(extend(2, 2, 2), 1);
            ck_assert_str_eq(group_does(&fixture), "");
            wait_ms(&fixture, 10000);
            waited_ms += 10000;
        }
        ck_assert_uint_eq(extend(2, 2, 2), 1);
        const char *does = group_does(&fixture);
        ck_assert_ptr_nonnull(strstr(does, "1<"));
        ck_assert_ptr_null(strstr(does, " ")); // but one
    }
    ck_assert_uint_eq(ack(&fixture, 1, 1, 1, 1), 1);
    ck_assert_uint_eq(ack(&fixture, 1, 1, 3, 10), 8);
    offer(&fixture, 1, 11, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.11");
}
END_TEST

// Hands out all that is due. Every event is answered, but for those of these numbers: they never
// are.
static unsigned answer_all_but(uint64_t every, uint64_t from, uint64_t *got)
{
    unsigned parked = 0;
    struct group_action action;
    while (group_next_action(fixture.group, fixture.now, &action)) {
        const struct group_run *run = &action.run;
        if (action.kind == GROUP_CHECKPOINT) {
            group_checkpointed(fixture.group, true, fixture.now);
            continue;
        }
        if (action.kind == GROUP_PARK) {
            struct event_id id = {.counter = run->first, .actor = 1};
            ck_assert_uint_eq(run->first % every, from);
            group_parked(fixture.group, id, true, fixture.now);
            parked++;
            continue;
        }
        got[action.consumer] += run->count;
        group_credit(fixture.group, action.consumer, run->bytes);
        for (uint64_t at = run->first; at < run->first + run->count; at++) {
            if (at % every != from) {
                ck_assert_uint_eq(ack(&fixture, action.consumer, 1, at, at), 1);
            }
        }
    }
    return parked;
}

START_TEST(what_is_ignored_stops_neither_the_rest_nor_a_consumer)
{
    enum { CONSUMERS = 5, SECONDS = 7200, ONE_OF = 50 };
    static const uint32_t attempts[] = {3, 10, 0};
    for (unsigned i = 0; i < sizeof attempts / sizeof *attempts; i++) {
        uint64_t got[CONSUMERS + 1] = {0};
        unsigned parked = 0;
        fixture.definition.attempts = attempts[i];
        group_begin(&fixture, "");
        for (consumer_id id = 1; id <= CONSUMERS; id++) {
            join(&fixture, id, 100);
        }
        for (unsigned second = 1; second <= SECONDS; second++) {
            offer(&fixture, 1, second, 1);
            parked += answer_all_but(ONE_OF, 0, got);
            ck_assert_uint_le(group_counts(fixture.group).waiting, 5);
            wait_ms(&fixture, 1000);
        }
        unsigned late = attempts[i] == 3 ? 3 : 15; // that are not parked yet
        ck_assert_uint_ge(parked + late, attempts[i] > 0 ? SECONDS / ONE_OF : 0);
        for (consumer_id id = 1; id <= CONSUMERS; id++) {
            ck_assert_uint_ge(got[id], SECONDS / CONSUMERS / 2);
        }
    }
}
END_TEST

START_TEST(what_is_ignored_for_ever_leaves_places_to_others)
{
    uint64_t got[2] = {0};
    fixture.definition.attempts = 0;
    group_begin(&fixture, "");
    join(&fixture, 1, 2);
    for (unsigned second = 0; second < 7200; second++) {
        if (second % 60 == 0) { // at first every other one is ignored: 20, for 2 places
            unsigned minute = second / 60;
            offer(&fixture, 1, minute < 40 ? 1 + minute : 1 + 2 * minute, 1);
        }
        answer_all_but(2, 0, got);
        wait_ms(&fixture, 1000);
    }
    ck_assert_uint_le(group_counts(fixture.group).waiting, 5);
}
END_TEST

START_TEST(what_is_given_back_can_still_be_claimed)
{
    const struct done_range range = {1, 1, 1};
    offer(&fixture, 1, 1, 1);
    join(&fixture, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    lose(1);
    wait_ms(&fixture, 1000);
    join(&fixture, 2, 1);
    ck_assert_str_eq(group_does(&fixture), "2<1.1#2");
    ck_assert(group_give_back(fixture.group, 2, &range, 0, duration_ms(0), fixture.now));
    join(&fixture, 3, 1);
    ck_assert_uint_eq(extend(3, 1, 1), 1); // it was not lost
    lose(3);
    group_leave(fixture.group, 2, GROUP_LOST, fixture.now);
    wait_ms(&fixture, 1000);
    join(&fixture, 4, 1);
    ck_assert_str_eq(group_does(&fixture), "4<1.1#3");
}
END_TEST

// --- Still at it -------------------------------------------------------------------------------

START_TEST(work_may_take_as_long_as_it_takes)
{
    join(&fixture, 1, 2);
    offer(&fixture, 1, 1, 2);
    group_does(&fixture);
    for (unsigned i = 0; i < 100; i++) {
        wait_ms(&fixture, 29999);
        ck_assert_uint_eq(extend(1, 1, i == 0 ? 2 : 1), i == 0 ? 2 : 1);
        ck_assert_str_eq(group_does(&fixture), "");
        if (i == 0) {
            ck_assert_uint_eq(ack(&fixture, 1, 1, 2, 2), 1);
        }
    }
    ck_assert_uint_eq(extend(2, 1, 1), 0);
    ck_assert_uint_eq(ack(&fixture, 1, 1, 1, 1), 1);
    ck_assert_uint_eq(extend(1, 1, 1), 0);
}
END_TEST

START_TEST(what_is_on_its_way_is_not_silent)
{
    join(&fixture, 1, 1);
    offer(&fixture, 1, 1, 1);
    group_does(&fixture);
    for (unsigned i = 0; i < 100; i++) {
        wait_ms(&fixture, 29999);
        group_sending(fixture.group, 1, fixture.now);
        group_sending(fixture.group, 2, fixture.now); // nobody
        ck_assert_str_eq(group_does(&fixture), "");
        ck_assert_int_eq(group_due_ms(&fixture), 30000);
    }
    join(&fixture, 2, 2);
    offer(&fixture, 1, 2, 2);
    ck_assert_str_eq(group_does(&fixture), "2<1.2-3");
    wait_ms(&fixture, 29999);
    group_sending(fixture.group, 2, fixture.now); // one of them may have come long ago
    ck_assert_int_eq(group_due_ms(&fixture), 1);
}
END_TEST

START_TEST(who_connects_again_has_his_work_again)
{
    offer(&fixture, 1, 1, 3);
    join(&fixture, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    for (consumer_id id = 2; id <= 20; id++) {
        lose(id - 1);
        join(&fixture, id, 1);
        ck_assert_uint_eq(extend(id, 1, 1), 1);
        ck_assert_str_eq(group_does(&fixture), "");
    }
    join(&fixture, 21, 1);
    ck_assert_str_eq(group_does(&fixture), "21<1.2");
    ck_assert_uint_eq(extend(20, 1, 2), 1); // the other is somebody else's
    ck_assert_uint_eq(ack(&fixture, 20, 1, 1, 1), 1);
    ck_assert_str_eq(group_does(&fixture), "20<1.3");
}
END_TEST

START_TEST(up_to_means_what_was_handed_to_this_consumer)
{
    join(&fixture, 1, 3);
    offer(&fixture, 1, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    lose(1);
    join(&fixture, 2, 3);
    ck_assert_uint_eq(extend(2, 1, 1), 1); // it connects again, and is at work
    offer(&fixture, 1, 2, 2);
    ck_assert_str_eq(group_does(&fixture), "2<1.2-3");
    ck_assert_uint_eq(ack_up_to(&fixture, 2, 1, 3), 2);
    ck_assert_uint_eq(ack_up_to(&fixture, 2, 1, 1), 1);
}
END_TEST

START_TEST(who_was_cut_off_can_say_so_before_the_event_is_parked)
{
    fixture.definition.attempts = 1;
    group_begin(&fixture, "");
    offer(&fixture, 1, 1, 2);
    join(&fixture, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    lose(1);
    ck_assert_str_eq(group_does(&fixture), "");
    join(&fixture, 2, 1);
    ck_assert_uint_eq(extend(2, 1, 1), 1);
    lose(2);
    join(&fixture, 3, 1);
    ck_assert_uint_eq(ack(&fixture, 3, 1, 1, 1), 1);
    ck_assert_str_eq(group_does(&fixture), "3<1.2");
    lose(3);
    join(&fixture, 4, 1);
    ck_assert_str_eq(group_does(&fixture), "checkpoint 4<1.2#2");
    lose(4);
    wait_ms(&fixture, 1000);
    ck_assert_str_eq(group_does(&fixture), "park:1.2#1(its consumer has gone)");
}
END_TEST

START_TEST(a_refusal_counts_whoever_works_on_the_event)
{
    offer(&fixture, 1, 1, 1);
    join(&fixture, 1, 1);
    ck_assert_str_eq(group_does(&fixture), "1<1.1");
    ck_assert(nack(&fixture, 1, 1, 1, 1, 1000, "no"));
    ck_assert_uint_eq(extend(1, 1, 1), 1); // this crossed with it
    ck_assert(nack(&fixture, 1, 1, 1, 1, 1000, "no"));
    ck_assert_str_eq(group_does(&fixture), "park:1.1#2(no)");
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_poison_event_is_found_and_its_neighbours_are_not_parked,
        what_comes_alone_waits_until_somebody_has_nothing,
        it_does_not_wait_for_ever_until_somebody_has_nothing,
        who_collects_events_gets_more,
        who_works_for_long_is_not_alone_for_ever,
        consumers_of_one_connection_fail_together,
        pauses_grow_up_to_a_minute,
        what_was_not_read_never_counts,
        what_was_read_counts_although_later_events_were_silent,
        who_moves_has_not_failed,
        who_is_silent_gets_nothing_while_others_are_there,
        what_nobody_ever_answers_is_parked,
        what_a_stopped_client_never_began_with_is_not_parked,
        what_one_place_of_a_busy_client_ignores_is_parked,
        what_a_client_passes_over_counts_although_it_says_what_it_works_on,
        who_works_for_long_and_ignored_something_is_tried,
        what_a_slow_client_has_not_come_to_is_not_parked,
        of_silent_ones_the_longest_silent_is_tried,
        who_was_silent_is_tried_again_after_a_growing_pause,
        what_is_ignored_stops_neither_the_rest_nor_a_consumer,
        what_is_ignored_for_ever_leaves_places_to_others,
        what_is_given_back_can_still_be_claimed,
        work_may_take_as_long_as_it_takes,
        what_is_on_its_way_is_not_silent,
        who_connects_again_has_his_work_again,
        up_to_means_what_was_handed_to_this_consumer,
        who_was_cut_off_can_say_so_before_the_event_is_parked,
        a_refusal_counts_whoever_works_on_the_event,
    };
    Suite *suite = suite_create("group attempts");
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        suite_add_story(suite, tests[i], setup, teardown);
    }
    return check_main(suite);
}
