// Sums of instants and durations.

#include "proto/base/instant.h"

#include "tests/unit/check_main.h"

START_TEST(a_sum_beyond_the_range_is_never)
{
    struct instant late = {.ns = INT64_MAX - 5};
    ck_assert_int_eq(instant_add(late, (struct duration){.ns = 4}).ns, INT64_MAX - 1);
    ck_assert_int_eq(instant_add(late, (struct duration){.ns = 6}).ns, INSTANT_NEVER.ns);
    ck_assert_int_eq(instant_add(INSTANT_NEVER, duration_ms(1)).ns, INSTANT_NEVER.ns);
}
END_TEST

START_TEST(a_negative_duration_gives_an_earlier_instant)
{
    volatile int64_t ms = -2; // keeps the compiler from folding the sum
    struct instant now = {.ns = 5000000};
    ck_assert_int_eq(instant_add(now, duration_ms(ms)).ns, 3000000);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("instant");
    suite_add(suite, a_sum_beyond_the_range_is_never);
    suite_add(suite, a_negative_duration_gives_an_earlier_instant);
    return check_main(suite);
}
