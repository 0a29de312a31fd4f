// The forms for people and for pipes.

#include "client-cli/common/print_event.h"
#include "client-cli/common/views.h"
#include "proto/model/events/event.h"
#include "tests/unit/check_main.h"

static void expect_printed(enum format format, bool is_terminal, struct bytes data,
                           const char *expected)
{
    struct output output = {.is_terminal = is_terminal};
    struct weir_event event = {
        .id = {1, 1},
        .timestamp_ms = 1795226199123,
        .name = weir_text("/a"),
        .data = bytes_to(data),
    };
    ck_assert_int_eq(print_event(&output, format, &event), 0);
    ck_assert_msg(bytes_equal(buffer_bytes(&output.buffer), bytes_of_text(expected)), "%.*s",
                  (int)output.buffer.length, output.buffer.data);
    output_deinit(&output);
}

#define HEAD                                                                                       \
    "\nEventId: 0000000000000000000100001\nNamespace: /a\nTimestamp: 2026-11-21T01:56:39.123Z\n"

START_TEST(people_see_a_head_and_the_body)
{
    expect_printed(FORMAT_HUMAN, false, bytes_of_text("two\nlines"), HEAD "two\nlines\n");
    expect_printed(FORMAT_HUMAN, false, (struct bytes){0}, HEAD);
}
END_TEST

START_TEST(a_body_does_not_drive_a_terminal)
{
    struct bytes evil = bytes_of_text("\x1b[2J\t\xc3\xa4\n\x7f\xc2\x9b\xff");
    expect_printed(FORMAT_HUMAN, true, evil, HEAD "\\x1b[2J\t\xc3\xa4\n\\x7f\\xc2\\x9b\\xff\n");
    expect_printed(FORMAT_HUMAN, false, evil, HEAD "\x1b[2J\t\xc3\xa4\n\x7f\xc2\x9b\xff\n");
    struct bytes joined =
        bytes_of_text("\xf0\x9f\x91\xa9\xe2\x80\x8d\xf0\x9f\x9a\x80"); // one emoji
    expect_printed(FORMAT_HUMAN, true, joined,
                   HEAD "\xf0\x9f\x91\xa9\xe2\x80\x8d\xf0\x9f\x9a\x80\n");
}
END_TEST

START_TEST(raw_is_the_body_and_a_newline)
{
    expect_printed(FORMAT_RAW, false, bytes_of_text("x"), "x\n");
    expect_printed(FORMAT_RAW, true, (struct bytes){0}, "\n");
}
END_TEST

START_TEST(data_is_the_body_byte_for_byte)
{
    expect_printed(FORMAT_DATA, true, bytes_of("\xff\n\x1b", 3), "\xff\n\x1b");
    expect_printed(FORMAT_DATA, false, (struct bytes){0}, "");
}
END_TEST

START_TEST(the_parent_is_shown_behind_the_id)
{
    struct output output = {0};
    struct weir_event event = {.id = {1, 1}, .parent = {3, 2}, .name = weir_text("/a")};
    ck_assert_int_eq(print_event(&output, FORMAT_HUMAN, &event), 0);
    static const char line[] =
        "\nEventId: 0000000000000000000100001, Parent: 0000000000000000000300002\n";
    ck_assert_int_eq(strncmp((char *)output.buffer.data, line, strlen(line)), 0);
    output_deinit(&output);
}
END_TEST

START_TEST(attributes_are_one_line)
{
    const struct attribute attributes[] = {
        {.key = bytes_of_text("from"), .value = bytes_of_text("/a b"), .value_is_text = true},
        {.key = bytes_of_text("n"), .value = bytes_of_text("1"), .value_is_text = true},
        {.key = bytes_of_text("note"), .value = bytes_of_text("say \"hi\"\n")},
    };
    struct output output = {0};
    struct buffer encoded = {0};
    ck_assert_int_eq(attributes_append(&encoded, attributes, 3, (struct event_id){2, 1}), 0);
    struct weir_event event = {
        .id = {1, 1},
        .timestamp_ms = 1795226199123,
        .name = weir_text("/a"),
        .attributes = bytes_to(buffer_bytes(&encoded)),
    };
    ck_assert_int_eq(print_event(&output, FORMAT_HUMAN, &event), 0);
    const char *expected = HEAD "Attributes: from=\"/a b\" n=1 note=\"say \\\"hi\\\"\\x0a\"\n";
    ck_assert_msg(bytes_equal(buffer_bytes(&output.buffer), bytes_of_text(expected)), "%.*s",
                  (int)output.buffer.length, output.buffer.data);
    output_deinit(&output);
    buffer_deinit(&encoded);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/print_event");
    suite_add(suite, people_see_a_head_and_the_body);
    suite_add(suite, a_body_does_not_drive_a_terminal);
    suite_add(suite, raw_is_the_body_and_a_newline);
    suite_add(suite, data_is_the_body_byte_for_byte);
    suite_add(suite, the_parent_is_shown_behind_the_id);
    suite_add(suite, attributes_are_one_line);
    return check_main(suite);
}
