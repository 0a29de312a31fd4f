// Sets of alarms, and their lines in replies.

#include "proto/model/cluster/alarm.h"
#include "tests/unit/check_main.h"

static void expect_lines(const struct alarm_set *set, const char *expected)
{
    struct buffer out = {0};
    ck_assert_int_eq(alarm_append_lines(set, &out), 0);
    ck_assert_msg(bytes_equal(buffer_bytes(&out), bytes_of_text(expected)), "%.*s", (int)out.length,
                  (const char *)out.data);
    buffer_deinit(&out);
}

START_TEST(an_alarm_stands_once_for_each_subject_until_it_is_cleared)
{
    struct alarm_set set = {0};
    alarm_raise(&set, ALARM_COPY, 1, "first");
    alarm_raise(&set, ALARM_COPY, 2, "two\nlines");
    set.has_news = false;
    alarm_raise(&set, ALARM_COPY, 1, "first");
    ck_assert(!set.has_news);
    alarm_raise(&set, ALARM_COPY, 1, "actor %d", 1);
    ck_assert(set.has_news);
    expect_lines(&set, "copy: actor 1\ncopy: two?lines");
    alarm_clear(&set, ALARM_FENCED, 2);
    alarm_clear(&set, ALARM_COPY, 1);
    expect_lines(&set, "copy: two?lines");
}
END_TEST

START_TEST(a_flood_of_one_kind_hides_no_other_kind)
{
    struct alarm_set set = {0};
    for (unsigned kind = 0; kind < ALARM_KINDS_COUNT; kind++) {
        for (unsigned subject = 0; subject < 2 * ALARMS_MAX; subject++) {
            alarm_raise(&set, (enum alarm_kind)kind, subject, "text");
        }
        ck_assert_uint_eq(set.count, ALARMS_MAX + kind);
    }
}
END_TEST

START_TEST(a_sentence_of_an_old_node_has_no_code)
{
    static const char *const expected[][2] = {
        {"", "the disk is full (1 MB free): no new events"},
        {"later_code2", "a: b"},
        {"", "/etc/key.pem: expired"},
        {"", "bare"},
    };
    struct bytes rest = bytes_of_text("the disk is full (1 MB free): no new events\n"
                                      "later_code2: a: b\n/etc/key.pem: expired\nbare");
    struct alarm_line alarm;
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++) {
        ck_assert(alarm_next_line(&rest, &alarm));
        ck_assert(bytes_equal(alarm.code, bytes_of_text(expected[i][0])));
        ck_assert(bytes_equal(alarm.text, bytes_of_text(expected[i][1])));
    }
    ck_assert(!alarm_next_line(&rest, &alarm));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/model/alarm");
    suite_add(suite, an_alarm_stands_once_for_each_subject_until_it_is_cleared);
    suite_add(suite, a_flood_of_one_kind_hides_no_other_kind);
    suite_add(suite, a_sentence_of_an_old_node_has_no_code);
    return check_main(suite);
}
