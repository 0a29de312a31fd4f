// The parser of the Redis protocol: commands in any pieces, and malformed ones.

#include "proto/base/err.h"
#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/parser.h"
#include "tests/unit/check_main.h"

enum { LENGTH_MAX = 100 };

static int parse(struct resp_parser *parser, const char *text, size_t length, size_t *wanted_out)
{
    struct reason reason;
    return resp_parse(parser, bytes_of(text, length), LENGTH_MAX, wanted_out, &reason);
}

START_TEST(a_command_may_come_in_pieces_of_any_size)
{
    static const char TEXT[] = "*3\r\n$4\r\nECHO\r\n$0\r\n\r\n$11\r\n*1\r\n$1\r\na\r\n\r\n*1\r\n";
    const size_t length = strlen(TEXT) - strlen("*1\r\n");
    for (size_t step = 1; step <= length; step++) {
        struct resp_parser parser = {0};
        struct bytes words[3];
        size_t wanted;
        for (size_t given = step; given < length; given += step) {
            ck_assert_int_eq(parse(&parser, TEXT, given, &wanted), RESP_INCOMPLETE);
            ck_assert(wanted > given && wanted <= length);
        }
        ck_assert_int_eq(parse(&parser, TEXT, strlen(TEXT), &wanted), 0);
        ck_assert_uint_eq(parser.scanned, length);
        ck_assert_uint_eq(parser.words_count, 3);
        resp_split(bytes_of(TEXT, length), words, 3);
        ck_assert(bytes_equal(words[0], bytes_of_text("ECHO")) && words[1].length == 0);
        ck_assert(bytes_equal(words[2], bytes_of_text("*1\r\n$1\r\na\r\n")));
    }
}
END_TEST

static const struct {
    const char *text;
    int outcome;
} CASES[] = {
    {"\r\n", 0},
    {"*0\r\n", 0},
    {"PING\r\n", ERR_INVALID},
    {"*\r\n", ERR_INVALID},
    {"*-1\r\n", ERR_INVALID},
    {"*1 / HTTP/1.1\r\n", ERR_INVALID},
    {"*1\n", ERR_INVALID},
    {"*1\rx", ERR_INVALID},
    {"*00000000000", ERR_INVALID},
    {"*131073\r\n", ERR_LIMIT},
    {"*4294967297\r\n", ERR_LIMIT},
    {"*1\r\n:1\r\n", ERR_INVALID},
    {"*1\r\n*1\r\n", ERR_INVALID},
    {"*1\r\n$-1\r\n", ERR_INVALID},
    {"*1\r\n$1\r\nab\r\n", ERR_INVALID},
    {"*1\r\n$18446744073709551617\r\n", ERR_INVALID},
    {"*1\r\n$89\r\n", RESP_INCOMPLETE},
    {"*1\r\n$90\r\n", ERR_LIMIT},
    {"*20\r\n$1\r\n", ERR_LIMIT}, // so many words cannot fit
};

START_TEST(malformed_and_long_commands_are_refused_at_once)
{
    struct resp_parser parser = {0};
    size_t wanted;
    const char *text = CASES[_i].text;
    ck_assert_int_eq(parse(&parser, text, strlen(text), &wanted), CASES[_i].outcome);
}
END_TEST

START_TEST(integers_have_only_their_shortest_form)
{
    static const char *const WRONG[] = {"",
                                        "-",
                                        "+1",
                                        "01",
                                        "-0",
                                        " 1",
                                        "1 ",
                                        "1.0",
                                        "9223372036854775808",
                                        "-9223372036854775809",
                                        "18446744073709551617"};
    int64_t value;
    for (size_t i = 0; i < sizeof WRONG / sizeof *WRONG; i++) {
        ck_assert_msg(!resp_argument_integer(bytes_of_text(WRONG[i]), &value), "%s", WRONG[i]);
    }
    ck_assert(resp_argument_integer(bytes_of_text("0"), &value) && value == 0);
    ck_assert(resp_argument_integer(bytes_of_text("9223372036854775807"), &value));
    ck_assert_int_eq(value, INT64_MAX);
    ck_assert(resp_argument_integer(bytes_of_text("-9223372036854775808"), &value));
    ck_assert_int_eq(value, INT64_MIN);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/resp_parser");
    suite_add(suite, a_command_may_come_in_pieces_of_any_size);
    suite_add_loop(suite, malformed_and_long_commands_are_refused_at_once, 0,
                   sizeof CASES / sizeof *CASES);
    suite_add(suite, integers_have_only_their_shortest_form);
    return check_main(suite);
}
