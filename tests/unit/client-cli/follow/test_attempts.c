// The loop of followers pauses longer after each failure, and changes the node only after one.

#include "client-cli/follow/attempts.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/last_error.h"
#include "tests/unit/check_main.h"

START_TEST(pauses_double_up_to_ten_seconds_until_the_follower_works)
{
    static const int64_t pauses_ms[] = {100, 200, 400, 800, 1600, 3200, 6400, 10000, 10000};
    struct attempts attempts = {.wake_fd = -1};
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; i < sizeof pauses_ms / sizeof *pauses_ms; i++) {
            struct instant earliest = clock_after_ms(pauses_ms[i]);
            attempts_fail(&attempts, "down");
            ck_assert_int_ge(attempts.next_at.ns, earliest.ns);
            ck_assert_int_le(attempts.next_at.ns, clock_after_ms(pauses_ms[i]).ns);
        }
        attempts_recover(&attempts);
    }
}
END_TEST

START_TEST(the_node_changes_when_the_attempt_after_a_failure_begins)
{
    size_t node = 0;
    struct attempts attempts = {.wake_fd = eventfd(0, 0), .node = &node};
    ck_assert(attempts_next(&attempts) && node == 0);
    attempts_fail(&attempts, NULL);
    attempts.next_at = clock_now();
    ck_assert(attempts_next(&attempts) && node == 1);
    ck_assert(attempts_next(&attempts) && node == 1);

    attempts_fail(&attempts, NULL);
    attempts.next_at = INSTANT_NEVER;
    ck_assert_int_eq(eventfd_write(attempts.wake_fd, 1), 0);
    ck_assert(!attempts_next(&attempts) && node == 1);
    close(attempts.wake_fd);
}
END_TEST

static void assert_printed(const char *text)
{
    const struct last_error error = last_error_take();
    ck_assert_str_eq(error.text, text);
}

START_TEST(a_failure_is_printed_once_until_the_follower_works)
{
    struct attempts attempts = {.wake_fd = -1};
    ck_assert(!attempts_recover(&attempts));
    attempts_say(&attempts, "node %d is down", 1);
    assert_printed("node 1 is down");
    attempts_say(&attempts, "node %d is down", 2);
    attempts_say(&attempts, "node %d is down", 1);
    assert_printed("node 2 is down");
    ck_assert(attempts_recover(&attempts));
    attempts_say(&attempts, "node %d is down", 1);
    assert_printed("node 1 is down");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/attempts");
    suite_add(suite, pauses_double_up_to_ten_seconds_until_the_follower_works);
    suite_add(suite, the_node_changes_when_the_attempt_after_a_failure_begins);
    suite_add(suite, a_failure_is_printed_once_until_the_follower_works);
    return check_main(suite);
}
