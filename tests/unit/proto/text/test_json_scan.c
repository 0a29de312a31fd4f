// The JSON scanner accepts the grammar and nothing else, and keeps the text of values.

#include "proto/text/json_scan.h"
#include "tests/unit/check_main.h"

static bool is_json(struct bytes text)
{
    struct bytes value;
    return json_take_value(&text, &value) && text.length == 0;
}

START_TEST(accepts_only_json)
{
    static const char *const valid[] = {
        "0", "-0.5e+10", "1E5", " true ", "null", "\"\\u00e9\\/\"", "[ ]", "{ }", "[[],{},[1,2]]",
    };
    static const char *const invalid[] = {
        "",    " ",    "01",   "1.",        "-",      "1e",      "+1",          "tru",
        "[1",  "[1,]", "[,1]", "[1}",       "[1 2]",  "{\"a\"}", "{\"a\":1,}",  "{1:2}",
        "\"a", "\"\\", "]",    "{\"a\":1]", "\"\n\"", "\"\\x\"", "\"\\u00g0\"", "{\"a\":}",
    };
    for (size_t i = 0; i < sizeof valid / sizeof *valid; i++) {
        ck_assert_msg(is_json(bytes_of_text(valid[i])), "refused: %s", valid[i]);
    }
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        ck_assert_msg(!is_json(bytes_of_text(invalid[i])), "accepted: %s", invalid[i]);
    }
}
END_TEST

START_TEST(limits_the_depth)
{
    char text[2 * JSON_DEPTH_MAX + 2];
    memset(text, '[', sizeof text / 2);
    memset(text + sizeof text / 2, ']', sizeof text / 2);
    ck_assert(is_json(bytes_of(text + 1, sizeof text - 2)));
    ck_assert(!is_json(bytes_of(text, sizeof text)));
}
END_TEST

START_TEST(gives_members_with_their_digits_and_text)
{
    struct bytes text = bytes_of_text("{ \"a\" : [ 1.10 , { \"\\\" \\\\\" : 1e999 } ] ,\n"
                                      "\"\\u0062\":\"\\u00e9\\u20ac\\ud83d\\ude00\\n\\u0041\" }");
    struct buffer out = {0};
    struct bytes name;
    struct bytes value;
    ck_assert(is_json(text));
    struct json_items items = json_items_begin(text);
    while (json_items_next(&items, &name, &value)) {
        ck_assert_int_eq(json_append_unescaped(&out, name), 0);
        ck_assert_int_eq(json_append_content(&out, value), 0);
    }
    ck_assert_int_eq(json_append_unescaped(&out, bytes_of_text("\"\\ud83d\"")), ERR_INVALID);
    ck_assert_int_eq(json_append_unescaped(&out, bytes_of_text("\"\\ude00\"")), ERR_INVALID);
    ck_assert_int_eq(buffer_append(&out, bytes_of("", 1)), 0);
    ck_assert_str_eq((const char *)out.data, "a[1.10,{\"\\\" \\\\\":1e999}]bé€😀\nA");
    buffer_deinit(&out);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("json_scan");
    suite_add(suite, accepts_only_json);
    suite_add(suite, limits_the_depth);
    suite_add(suite, gives_members_with_their_digits_and_text);
    return check_main(suite);
}
