// Lines between exported events are read as they were written, and the last cursor is found.

#include "client-cli/common/export_marks.h"

#include "tests/unit/check_main.h"

static void append(struct buffer *out, enum export_mark_kind kind, const char *value)
{
    ck_assert_int_eq(export_mark_append(out, kind, value), 0);
}

START_TEST(marks_are_read_as_written)
{
    for (enum export_mark_kind kind = EXPORT_MARK_BEGIN; kind <= EXPORT_MARK_END; kind++) {
        struct buffer text = {0};
        struct bytes value;
        append(&text, kind, "@7.1");
        struct bytes line = bytes_of(text.data, text.length - 1);
        ck_assert_int_eq(export_mark_read(line, &value), kind);
        ck_assert(bytes_equal(value, bytes_of_text("@7.1")));
        for (size_t length = 0; length < line.length; length++) {
            ck_assert_int_eq(export_mark_read(bytes_of(line.data, length), &value),
                             EXPORT_MARK_NONE);
        }
        buffer_deinit(&text);
    }
}
END_TEST

START_TEST(the_last_whole_cursor_counts)
{
    struct buffer text = {0};
    struct bytes cursor;
    append(&text, EXPORT_MARK_BEGIN, "c");
    ck_assert_uint_eq(export_mark_last(buffer_bytes(&text), &cursor), 0);
    append(&text, EXPORT_MARK_CURSOR, "@1.1");
    size_t first = text.length;
    ck_assert_int_eq(buffer_append(&text, bytes_of_text("{\"id\":\"2.1\"}\n")), 0);
    append(&text, EXPORT_MARK_END, "@2.1");
    for (size_t length = first; length <= text.length; length++) {
        bool is_whole = length == text.length;
        size_t found = export_mark_last(bytes_of(text.data, length), &cursor);
        ck_assert_uint_eq(found, is_whole ? length : first);
        ck_assert(bytes_equal(cursor, bytes_of_text(is_whole ? "@2.1" : "@1.1")));
    }
    buffer_deinit(&text);
}
END_TEST

START_TEST(patterns_end_where_others_begin)
{
    struct buffer text = {0};
    append(&text, EXPORT_MARK_PATTERN, "/\"a\"");
    append(&text, EXPORT_MARK_PATTERN, "/b/**");
    size_t length = text.length;
    ck_assert_uint_eq(export_marks_patterns(buffer_bytes(&text)), length);
    append(&text, EXPORT_MARK_CURSOR, "@1.1");
    append(&text, EXPORT_MARK_PATTERN, "/c");
    ck_assert_uint_eq(export_marks_patterns(buffer_bytes(&text)), length);
    ck_assert_uint_eq(export_marks_patterns(bytes_of(text.data + length, text.length - length)), 0);
    ck_assert_uint_eq(export_marks_patterns((struct bytes){0}), 0);
    buffer_deinit(&text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/export_marks");
    suite_add(suite, marks_are_read_as_written);
    suite_add(suite, the_last_whole_cursor_counts);
    suite_add(suite, patterns_end_where_others_begin);
    return check_main(suite);
}
