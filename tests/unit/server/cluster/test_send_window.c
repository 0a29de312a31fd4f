// Senders with endless backlogs, on a line with a rate and a round trip.

#include "server/cluster/send_window.h"
#include "tests/unit/check_main.h"

#include <sys/param.h>

enum { FRAME_BYTES = 32 * 1024, CREDIT_BYTES = 4 << 20, FRAMES_MAX = CREDIT_BYTES / FRAME_BYTES };

enum { SENDERS_MAX = 6 };

struct sender {
    struct send_window window;
    int64_t credit_ms[FRAMES_MAX]; // of the frames in flight
    uint64_t sent;
    uint64_t credited;
};

static struct {
    struct sender senders[SENDERS_MAX];
    unsigned others_count; // that share the line with the first
    int64_t now_ms;
    int64_t line_free_ms;
} world;

struct outcome {
    uint64_t bytes_per_s;
    int64_t queue_ms_max;
};

// Returns how many frames were credited.
static uint64_t step_sender(struct sender *sender, int64_t frame_ms, int64_t round_trip_ms)
{
    const struct instant now = {duration_ms(world.now_ms).ns};
    const uint64_t credited_before = sender->credited;
    while (sender->credited < sender->sent &&
           sender->credit_ms[sender->credited % FRAMES_MAX] <= world.now_ms) {
        sender->credited++;
        send_window_note_credit(&sender->window, FRAME_BYTES, now);
    }
    while (sender->sent - sender->credited < FRAMES_MAX &&
           send_window_is_open(&sender->window, now)) {
        world.line_free_ms = MAX(world.line_free_ms, world.now_ms) + frame_ms;
        sender->credit_ms[sender->sent++ % FRAMES_MAX] = world.line_free_ms + round_trip_ms;
        send_window_note_sent(&sender->window, FRAME_BYTES, now);
    }
    return sender->credited - credited_before;
}

static struct outcome send_for(int64_t ms, int64_t frame_ms, int64_t round_trip_ms)
{
    struct outcome outcome = {0};
    uint64_t frames = 0;
    for (int64_t end_ms = world.now_ms + ms; world.now_ms < end_ms; world.now_ms++) {
        for (unsigned i = 0; i <= world.others_count; i++) {
            frames += step_sender(&world.senders[i], frame_ms, round_trip_ms);
        }
        outcome.queue_ms_max = MAX(outcome.queue_ms_max, world.line_free_ms - world.now_ms);
    }
    outcome.bytes_per_s = frames * FRAME_BYTES * 1000 / (uint64_t)ms;
    return outcome;
}

START_TEST(links_on_one_line_do_not_push_each_other_up)
{
    world.others_count = SENDERS_MAX - 1;
    const struct outcome outcome = send_for(120000, 32, 20);
    ck_assert_uint_ge(outcome.bytes_per_s, 1000000);
    ck_assert_int_le(outcome.queue_ms_max, 2000);
}
END_TEST

START_TEST(a_slow_line_stays_full_and_has_a_short_queue)
{
    const struct outcome outcome = send_for(20000, 32, 20);
    ck_assert_uint_ge(outcome.bytes_per_s, 1000000);
    ck_assert_int_le(outcome.queue_ms_max, 2 * SEND_WINDOW_PERIOD_MS_MIN + 32);
}
END_TEST

START_TEST(a_fast_line_reaches_its_credit_within_ten_round_trips)
{
    send_for(10 * 2, 0, 2);
    ck_assert_uint_eq(world.senders[0].window.in_flight_bytes, CREDIT_BYTES);
}
END_TEST

START_TEST(a_long_round_trip_does_not_slow_the_line)
{
    send_for(10000, 32, 600);
    ck_assert_uint_ge(send_for(10000, 32, 600).bytes_per_s, 1000000);
}
END_TEST

START_TEST(the_window_recovers_when_the_receivers_disk_becomes_slow)
{
    send_for(1000, 8, 1);
    world.senders[0].window.is_receiver_slow = true;
    send_for(20000, 8, 700);
    ck_assert_uint_ge(send_for(10000, 8, 700).bytes_per_s, 4000000);
}
END_TEST

START_TEST(the_queue_shrinks_when_the_line_slows_down)
{
    send_for(1000, 1, 1);
    send_for(20000, 100, 1);
    ck_assert_int_le(send_for(10000, 100, 1).queue_ms_max, 2 * SEND_WINDOW_PERIOD_MS_MIN + 200);
}
END_TEST

START_TEST(credit_for_nothing_does_not_widen_the_window)
{
    send_window_note_credit(&world.senders[0].window, CREDIT_BYTES, (struct instant){0});
    ck_assert_uint_eq(send_window_bytes(&world.senders[0].window, (struct instant){0}),
                      SEND_WINDOW_BYTES_MIN);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("send_window");
    suite_add(suite, links_on_one_line_do_not_push_each_other_up);
    suite_add(suite, a_slow_line_stays_full_and_has_a_short_queue);
    suite_add(suite, a_fast_line_reaches_its_credit_within_ten_round_trips);
    suite_add(suite, a_long_round_trip_does_not_slow_the_line);
    suite_add(suite, the_window_recovers_when_the_receivers_disk_becomes_slow);
    suite_add(suite, the_queue_shrinks_when_the_line_slows_down);
    suite_add(suite, credit_for_nothing_does_not_widen_the_window);
    return check_main(suite);
}
