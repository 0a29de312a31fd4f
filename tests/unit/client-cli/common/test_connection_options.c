// Where the nodes are: flags, the environment, lists.

#include <stdlib.h>

#include "client-cli/common/command.h"
#include "client-cli/common/connection_options.h"
#include "tests/unit/check_main.h"

static struct connection_options options;
static struct connection_addresses addresses;

static void setup(void)
{
    static const char *const variables[] = {"WEIR_HOST", "WEIR_PORT",  "WEIR_SOCKET", "WEIR_TLS",
                                            "WEIR_CA",   "WEIR_TOKEN", "WEIR_CERT",   "WEIR_KEY"};
    options = (struct connection_options){0};
    for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++) {
        ck_assert_int_eq(unsetenv(variables[i]), 0);
    }
}

// `words` end with NULL. What an earlier call took stays: as before and behind a subcommand.
static void parse(const char *const *words)
{
    static const struct syntax syntax = {0};
    static char name[] = "weir";
    char *arguments[16] = {name};
    int count = 1;
    while (words[count - 1]) {
        arguments[count] = (char *)words[count - 1];
        count++;
    }
    struct cli cli = {.connection = options};
    command_parse(&(struct command){.syntax = &syntax}, &cli, count, arguments, &cli);
    options = cli.connection;
    connection_options_addresses(&options, &addresses);
}

static void is_list(const char *const *expected)
{
    for (size_t i = 0; expected[i]; i++) {
        ck_assert_uint_lt(i, addresses.count);
        ck_assert_str_eq(addresses.list[i], expected[i]);
        ck_assert_ptr_null(expected[addresses.count]);
    }
}

#define PARSE(...) parse((const char *const[]){__VA_ARGS__, NULL})
#define IS(...) is_list((const char *const[]){__VA_ARGS__, NULL})

START_TEST(lists_keep_their_order_over_all_flags)
{
    PARSE("-H", "a,b:3001");
    IS("a:3000", "b:3001");
    PARSE("--host=c", "-p", "4000");
    IS("a:4000", "b:3001", "c:4000");
}
END_TEST

START_TEST(addresses_of_ipv6_are_told_from_ports)
{
    PARSE("-H", "::1,[::1],[::1]:5,127.0.0.1:6,fe80::1", "-p", "7");
    IS("[::1]:7", "[::1]:7", "[::1]:5", "127.0.0.1:6", "[fe80::1]:7");
}
END_TEST

START_TEST(flags_beat_the_environment)
{
    parse((const char *const[]){NULL});
    IS("localhost:3000");
    ck_assert_int_eq(setenv("WEIR_HOST", "a,b:1", 1), 0);
    ck_assert_int_eq(setenv("WEIR_PORT", "9", 1), 0);
    parse((const char *const[]){NULL});
    IS("a:9", "b:1");
    ck_assert_int_eq(setenv("WEIR_SOCKET", "run/weir", 1), 0);
    parse((const char *const[]){NULL});
    IS("./run/weir");
    PARSE("-H", "c");
    IS("c:9");
    PARSE("--socket", "/run/weir");
    IS("/run/weir");
}
END_TEST

static void expect_certificate(const char *file, const char *key_file)
{
    struct weir_options secure = {0};
    char token[CONNECTION_TOKEN_SIZE];
    ck_assert_int_eq(connection_options_secure(&options, &secure, token, NULL), 0);
    ck_assert_pstr_eq(secure.tls_certificate_file, file);
    ck_assert_pstr_eq(secure.tls_key_file, key_file);
    ck_assert(secure.tls == (file != NULL));
    ck_assert(connection_options_has_credential(&options) == (file != NULL));
}

START_TEST(the_key_of_the_environment_belongs_to_its_certificate)
{
    ck_assert_int_eq(setenv("WEIR_KEY", "env.key", 1), 0);
    expect_certificate(NULL, NULL);
    ck_assert_int_eq(setenv("WEIR_CERT", "env.pem", 1), 0);
    expect_certificate("env.pem", "env.key");
    options.is_remote = true;
    expect_certificate(NULL, NULL);
    options.is_remote = false;
    ck_assert_int_eq(setenv("WEIR_TLS", "0", 1), 0);
    expect_certificate(NULL, NULL);
    PARSE("--cert", "own.pem");
    expect_certificate("own.pem", NULL);
    options.certificate_file = NULL;
    PARSE("--cert-key", "own.key");
    expect_certificate("env.pem", "own.key");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/connection_options");
    const TTest *const tests[] = {
        lists_keep_their_order_over_all_flags,
        addresses_of_ipv6_are_told_from_ports,
        flags_beat_the_environment,
        the_key_of_the_environment_belongs_to_its_certificate,
    };
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        TCase *test_case = tcase_create(tests[i]->name);
        tcase_add_checked_fixture(test_case, setup, NULL);
        tcase_add_test(test_case, tests[i]);
        suite_add_tcase(suite, test_case);
    }
    return check_main(suite);
}
