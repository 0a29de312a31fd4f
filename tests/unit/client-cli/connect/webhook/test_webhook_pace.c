// Which answers use an attempt, and who waits for Retry-After.

#include "client-cli/connect/webhook/webhook_pace.h"
#include "tests/unit/check_main.h"

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S };

static struct instant at(int64_t seconds)
{
    return instant_add((struct instant){0}, duration_ms(1000 * seconds));
}

static enum webhook_verdict answer(struct webhook_pace *pace, struct webhook_tries *tries,
                                   long status, int64_t seconds)
{
    return webhook_pace_judge(pace, tries, (struct webhook_answer){status, true}, 0, at(seconds));
}

static enum webhook_verdict request(struct webhook_pace *pace, struct webhook_tries *tries,
                                    long status, int64_t seconds)
{
    webhook_pace_start(pace, tries, at(seconds));
    return answer(pace, tries, status, seconds);
}

static void succeed(struct webhook_pace *pace, int64_t seconds)
{
    ck_assert_int_eq(request(pace, &(struct webhook_tries){0}, 204, seconds), WEBHOOK_DONE);
}

START_TEST(a_gateway_error_counts_after_a_day_without_a_success)
{
    struct webhook_pace pace = {0};
    struct webhook_tries tries = {0};
    for (int64_t now = 1; now <= DAY_S; now += 10) {
        ck_assert_int_eq(request(&pace, &tries, now % 20 == 1 ? 502 : 504, now), WEBHOOK_HELD);
    }
    ck_assert_int_eq(request(&pace, &tries, 503, DAY_S + 1), WEBHOOK_HELD);
    ck_assert_int_eq(request(&pace, &tries, 429, DAY_S + 1), WEBHOOK_HELD);
    ck_assert_int_eq(request(&pace, &tries, 502, DAY_S + 1), WEBHOOK_REFUSED);
    tries = (struct webhook_tries){0}; // the next attempt does not wait for another day
    ck_assert_int_eq(request(&pace, &tries, 504, DAY_S + 2), WEBHOOK_REFUSED);
    succeed(&pace, DAY_S + 3);
    ck_assert_int_eq(request(&pace, &tries, 502, DAY_S + 4), WEBHOOK_HELD);
}
END_TEST

START_TEST(a_run_continues_the_gateway_errors_of_the_previous_run)
{
    struct webhook_pace pace = {0};
    struct webhook_tries tries = {0};
    webhook_pace_inherit(&pace, 10, UINT64_C(1000) * 7 * DAY_S, at(1));
    ck_assert_int_eq(request(&pace, &tries, 502, 1), WEBHOOK_HELD);
    ck_assert_uint_eq(webhook_pace_gateway_s(&pace), 2 * HOUR_S + 11);
    succeed(&pace, 0); // it began before this failure, but after that of the previous run
    ck_assert_uint_eq(webhook_pace_gateway_s(&pace), 0);
    ck_assert_int_eq(request(&pace, &tries, 502, 2), WEBHOOK_REFUSED);
    ck_assert_int_eq(request(&pace, &(struct webhook_tries){0}, 502, 3), WEBHOOK_HELD);
}
END_TEST

START_TEST(two_short_outages_are_not_a_day)
{
    struct webhook_pace pace = {0};
    ck_assert_int_eq(request(&pace, &(struct webhook_tries){0}, 502, 1), WEBHOOK_HELD);
    ck_assert_int_eq(request(&pace, &(struct webhook_tries){0}, 502, DAY_S + 9), WEBHOOK_HELD);
}
END_TEST

START_TEST(only_a_success_between_two_failures_counts)
{
    struct webhook_pace pace = {0};
    struct webhook_tries tries = {0};
    struct webhook_tries before_outage = {0};
    webhook_pace_start(&pace, &before_outage, at(1));
    ck_assert_int_eq(request(&pace, &tries, 502, 2), WEBHOOK_HELD);
    ck_assert_int_eq(answer(&pace, &before_outage, 200, 3), WEBHOOK_DONE);
    webhook_pace_start(&pace, &tries, at(4));
    succeed(&pace, 5); // the receiver is back, but too late for the running request
    ck_assert_int_eq(answer(&pace, &tries, 504, 6), WEBHOOK_HELD);
    succeed(&pace, 7);
    ck_assert_int_eq(request(&pace, &tries, 503, 8), WEBHOOK_HELD);
    succeed(&pace, 9);
    ck_assert_int_eq(request(&pace, &tries, 502, 10), WEBHOOK_REFUSED);
}
END_TEST

START_TEST(only_a_first_retry_after_pauses_other_events)
{
    for (long status = 429; status <= 503; status += 503 - 429) {
        struct webhook_pace pace = {0};
        struct webhook_tries tries = {0};
        const struct instant resume_at = at(status == 429 ? 61 : 2);
        webhook_pace_judge(&pace, &tries, (struct webhook_answer){status, true, 60}, 0, at(1));
        ck_assert_int_eq(tries.retry_at.ns, at(61).ns);
        ck_assert_int_eq(pace.resume_at.ns, resume_at.ns);
        const struct webhook_answer endless = {status, true, INT64_MAX};
        webhook_pace_judge(&pace, &tries, endless, 0, at(61));
        ck_assert_int_eq(tries.retry_at.ns, at(61 + HOUR_S).ns);
        ck_assert_int_eq(pace.resume_at.ns, resume_at.ns);
    }
}
END_TEST

START_TEST(requests_keep_the_rate_and_workers_divide_it)
{
    struct webhook_pace pace = {0};
    struct webhook_tries tries = {0};
    request(&pace, &tries, 429, 1); // before the rate is known
    ck_assert(instant_reached(webhook_pace_next_at(&pace), at(1)));
    webhook_pace_set_rate(&pace, (struct webhook_rate){.events = 1, .period_ms = 9990});
    ck_assert_int_eq(webhook_pace_next_at(&pace).ns, at(11).ns);
    request(&pace, &tries, 429, 100);
    ck_assert(!instant_reached(webhook_pace_next_at(&pace), at(109)));
    ck_assert(instant_reached(webhook_pace_next_at(&pace), at(110)));
    webhook_pace_set_rate(&pace, (struct webhook_rate){1, 9990, .own_places = 8, .all_places = 24});
    ck_assert(!instant_reached(webhook_pace_next_at(&pace), at(129)));
    ck_assert(instant_reached(webhook_pace_next_at(&pace), at(130)));
    webhook_pace_set_rate(&pace, (struct webhook_rate){.own_places = 8, .all_places = 24});
    ck_assert(instant_reached(webhook_pace_next_at(&pace), at(100)));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/webhook_pace");
    suite_add(suite, a_gateway_error_counts_after_a_day_without_a_success);
    suite_add(suite, a_run_continues_the_gateway_errors_of_the_previous_run);
    suite_add(suite, two_short_outages_are_not_a_day);
    suite_add(suite, only_a_success_between_two_failures_counts);
    suite_add(suite, only_a_first_retry_after_pauses_other_events);
    suite_add(suite, requests_keep_the_rate_and_workers_divide_it);
    return check_main(suite);
}
