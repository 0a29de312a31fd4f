// Times as people type them.

#include <stdlib.h>
#include <time.h>

#include "proto/text/moment.h"
#include "tests/unit/check_main.h"

#define NOW_MS 1795226199123 // 2026-11-21T01:56:39.123Z
#define HOUR_MS 3600000

static void expect_moment(const char *text, uint64_t expected_ms)
{
    uint64_t ms = 0;
    ck_assert_msg(moment_parse(text, NOW_MS, &ms), "%s is refused", text);
    ck_assert_msg(ms == expected_ms, "%s is %llu", text, (unsigned long long)ms);
}

START_TEST(durations_are_so_long_ago)
{
    expect_moment("10m", NOW_MS - HOUR_MS / 6);
    expect_moment("1h30m", NOW_MS - HOUR_MS - HOUR_MS / 2);
    expect_moment("9999w", 0);
    expect_moment("now", NOW_MS);
}
END_TEST

START_TEST(times_without_a_zone_are_local)
{
    static const uint64_t midnight_ms = 1795215600000; // of 2026-11-21 at UTC+1
    setenv("TZ", "CET-1", 1);
    tzset();
    expect_moment("2026-11-21", midnight_ms);
    expect_moment("today", midnight_ms);
    expect_moment("yesterday", midnight_ms - 24 * HOUR_MS);
    expect_moment("2026-11-21 10:00", midnight_ms + 10 * HOUR_MS);
    expect_moment("2026-11-21T10:00:30", midnight_ms + 10 * HOUR_MS + 30000);
    expect_moment("2026-11-21T10:00:00Z", midnight_ms + 11 * HOUR_MS);
    expect_moment("2026-11-21 10:00:00+02", midnight_ms + 9 * HOUR_MS);
    expect_moment("2026-11-21 10:00 +02:00", midnight_ms + 9 * HOUR_MS);
    expect_moment("2026-11-21 03:00:00 -05", midnight_ms + 9 * HOUR_MS);
    expect_moment("2026-11-21 10:00:00+02:00", midnight_ms + 9 * HOUR_MS);
    expect_moment("2026-11-21 10:00:00 UTC", midnight_ms + 11 * HOUR_MS);
    expect_moment("2026-11-21 UTC", midnight_ms + HOUR_MS);
    expect_moment("14:00", midnight_ms + 14 * HOUR_MS);
    expect_moment("9:00:30", midnight_ms + 9 * HOUR_MS + 30000);
}
END_TEST

START_TEST(what_date_prints_is_a_time)
{
    expect_moment("2026-11-21T01:56:39+00:00", 1795226199000);    // -Is
    expect_moment("2026-11-21T02:56:39+0100", 1795226199000);     // +%FT%T%z
    expect_moment("2026-11-21T01:56:39,123456789+00:00", NOW_MS); // -Ins
    expect_moment("2026-11-21T01:56+00:00", 1795226160000);       // -Im
    expect_moment("2026-11-21T01:56Z", 1795226160000);
    expect_moment("@1795226199", 1795226199000); // +@%s
}
END_TEST

START_TEST(days_begin_where_the_clock_says_so)
{
    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset();
    expect_moment("2026-03-29", 1774738800000); // at UTC+1
    expect_moment("2026-03-30", 1774821600000); // 23 hours later, at UTC+2
    expect_moment("2026-03-29 12:00", 1774778400000);
}
END_TEST

START_TEST(what_is_no_time_is_refused)
{
    static const char *const texts[] = {
        "",
        "10",
        "tomorrow",
        "2026",
        "2026-13-01",
        "2026-02-30",
        "21.11.2026",
        "2026-11-21 25:00",
        "2026-11-21x",
        "2026-11-21 10",
        "1960-01-01",
        "-1h",
        "11/21/2026",
        "yesterday 10",
        "@",
        "@-1",
        "@1x",
        "25:00",
        "14:00 x",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        uint64_t ms;
        ck_assert_msg(!moment_parse(texts[i], NOW_MS, &ms), "'%s' is taken", texts[i]);
    }
}
END_TEST

START_TEST(ids_that_look_like_times_are_recognised)
{
    static const char *const both[] = {
        "2020-11", "2026.11", "2026.1",        "2026-01",       "11.2026",         "21.11",
        "10.30",   "1.05",    "20261121-1030", "1600000000.25", "1700000000000-1", "202611-21",
    };
    static const char *const others[] = {
        "900.1", "5.1",        "1042-1", "40000.12", "0000000000000000202000011",
        "30d",   "2026-11-21", "2026",   "",
    };
    struct event_id id;
    for (size_t i = 0; i < sizeof both / sizeof both[0]; i++) {
        ck_assert_msg(moment_resembles_id(bytes_of_text(both[i]), &id), "'%s' passes", both[i]);
    }
    ck_assert(id.counter == 202611 && id.actor == 21);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        ck_assert_msg(!moment_resembles_id(bytes_of_text(others[i]), &id), "'%s'", others[i]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/text/moment");
    suite_add(suite, durations_are_so_long_ago);
    suite_add(suite, times_without_a_zone_are_local);
    suite_add(suite, what_date_prints_is_a_time);
    suite_add(suite, days_begin_where_the_clock_says_so);
    suite_add(suite, what_is_no_time_is_refused);
    suite_add(suite, ids_that_look_like_times_are_recognised);
    return check_main(suite);
}
