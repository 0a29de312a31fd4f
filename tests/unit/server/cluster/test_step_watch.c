// When a node waits for the second copy of its events, and when it gives up.

#include "server/cluster/step_watch.h"
#include "tests/unit/check_main.h"

enum { TIMEOUT_MS = 2000, MIB = 1024 * 1024 };

static struct step_watch watch;
static struct step_look look;

static bool is_in_step_after(int64_t ms)
{
    look.now = instant_add(look.now, duration_ms(ms));
    step_watch_look(&watch, &look);
    look.largest_bytes = 0;
    return watch.is_in_step;
}

static void produce(uint64_t bytes)
{
    look.clock = ++look.head;
    look.largest_bytes = bytes;
    step_watch_look(&watch, &look);
    look.largest_bytes = 0;
}

static void start(void)
{
    step_watch_init(&watch, duration_ms(TIMEOUT_MS));
    look = (struct step_look){.has_near_member = true};
    ck_assert(is_in_step_after(1000));
}

static void fall_silent(void)
{
    produce(1);
    ck_assert(is_in_step_after(STEP_SILENCE_MS - 1));
    ck_assert_int_eq(step_watch_deadline(&watch).ns, instant_add(look.now, duration_ms(1)).ns);
    ck_assert(!is_in_step_after(1));
}

START_TEST(a_silent_member_costs_one_pause)
{
    start();
    ck_assert(is_in_step_after(60000));
    fall_silent();
    for (int turn = 0; turn < 100; turn++) {
        produce(1);
        ck_assert(!is_in_step_after(100));
    }
}
END_TEST

START_TEST(a_member_is_back_when_it_confirms_quickly_or_has_lacked_nothing_for_a_while)
{
    for (int is_busy = 0; is_busy <= 1; is_busy++) {
        start();
        fall_silent();
        look.held = look.head;
        ck_assert(!is_in_step_after(1));
        if (is_busy) {
            produce(1);
            look.held = look.head;
        }
        ck_assert(is_in_step_after(is_busy ? 1 : STEP_QUIET_MS));
    }
}
END_TEST

START_TEST(the_end_of_the_last_link_ends_the_wait_at_once)
{
    start();
    produce(1);
    look.has_near_member = false;
    ck_assert(!is_in_step_after(0));
    look.has_near_member = true;
    ck_assert(!is_in_step_after(1000));
    look.held = look.head;
    ck_assert(is_in_step_after(1));
}
END_TEST

START_TEST(a_large_produce_gets_time_for_its_bytes)
{
    start();
    produce(MIB);
    produce(1);
    ck_assert(is_in_step_after(STEP_SILENCE_MS + MIB / STEP_BYTES_PER_MS - 1));
    look.held = look.head;
    ck_assert(is_in_step_after(0));
    fall_silent();
}
END_TEST

START_TEST(confirmations_prolong_the_wait_up_to_the_timeout)
{
    start();
    look.head = 1000;
    produce(1);
    for (int64_t ms = 100; ms <= TIMEOUT_MS; ms += 100) {
        look.held++;
        ck_assert(is_in_step_after(100) == (ms < TIMEOUT_MS));
    }
}
END_TEST

START_TEST(a_flood_of_producers_that_do_not_wait_holds_the_others_up_briefly)
{
    start();
    look.head = 1000;
    look.unpaced_bytes = (uint64_t)100 * MIB;
    produce(1);
    look.held++;
    ck_assert(is_in_step_after(STEP_SILENCE_MS - 1));
    look.held++;
    ck_assert(!is_in_step_after(1));
}
END_TEST

START_TEST(the_window_follows_what_the_line_carries)
{
    start();
    for (int turn = 0; turn < 100; turn++) {
        look.confirmed_bytes += MIB;
        ck_assert(is_in_step_after(5));
    }
    ck_assert_uint_ge(watch.window_bytes, (uint64_t)25 * MIB);
    ck_assert_uint_le(watch.window_bytes, (uint64_t)50 * MIB);
    ck_assert(is_in_step_after(1000));
    ck_assert_uint_eq(watch.window_bytes, STEP_WINDOW_BYTES_MIN);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("step_watch");
    suite_add(suite, a_silent_member_costs_one_pause);
    suite_add(suite, a_member_is_back_when_it_confirms_quickly_or_has_lacked_nothing_for_a_while);
    suite_add(suite, the_end_of_the_last_link_ends_the_wait_at_once);
    suite_add(suite, a_large_produce_gets_time_for_its_bytes);
    suite_add(suite, confirmations_prolong_the_wait_up_to_the_timeout);
    suite_add(suite, a_flood_of_producers_that_do_not_wait_holds_the_others_up_briefly);
    suite_add(suite, the_window_follows_what_the_line_carries);
    return check_main(suite);
}
