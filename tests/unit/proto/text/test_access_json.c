// Tokens, sources, rules and blocks as JSON.

#include "proto/model/access/rights.h"
#include "proto/text/access_json.h"
#include "tests/unit/check_main.h"

static void expect_json(enum access_event_kind kind, const struct login_terms *terms,
                        const char *keys, const char *expected)
{
    struct rights rights = {.read = {{rights_entry(bytes_of_text("/a/{name}/**"))}, 1}};
    struct buffer parts[4] = {0};
    if (kind == ACCESS_GRANTED || kind == ACCESS_RULED) {
        ck_assert_int_eq(rights_encode(&rights, &parts[0]), 0);
    }
    ck_assert_int_eq(terms ? login_terms_encode(terms, &parts[1]) : 0, 0);
    const struct access_grant grant = {.rights = buffer_bytes(&parts[0]),
                                       .has_terms = terms != NULL,
                                       .terms = buffer_bytes(&parts[1])};
    ck_assert_int_eq(access_grant_encode(&grant, &parts[2]), 0);
    const struct access_event event = {
        .kind = kind, .name = bytes_of_text("n"), .rights = buffer_bytes(&parts[2])};
    struct json_writer to = {.out = &parts[3]};
    access_json_write(&to, &event, bytes_of_text(keys));
    ck_assert_int_eq(to.err, 0);
    ck_assert_int_eq(buffer_append(to.out, bytes_of("", 1)), 0);
    ck_assert_str_eq((const char *)to.out->data, expected);
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        buffer_deinit(&parts[i]);
    }
}

#define GRANT                                                                                      \
    "\"produce\":[],\"consume\":[],\"read\":[\"/a/{name}/**\"],\"trim\":[],\"monitor\":false,"     \
    "\"delegate\":false,\"admin\":false,\"url\":false,\"expires\":null}"

START_TEST(a_rule_is_a_token_with_terms)
{
    const struct login_terms terms = {.source = bytes_of_text("s"),
                                      .claims = {bytes_of_text("a=\"b"), bytes_of_text("c=")},
                                      .claims_count = 2};
    expect_json(ACCESS_GRANTED, NULL, "", "{\"name\":\"n\"," GRANT);
    expect_json(ACCESS_RULED, &terms, "",
                "{\"kind\":\"rule\",\"name\":\"n\",\"source\":\"s\",\"claims\":[\"a=\\\"b\","
                "\"c=\"],\"anyone\":false," GRANT);
}
END_TEST

START_TEST(a_source_shows_only_the_ids_of_its_keys)
{
    static const char KEYS[] = " {\"a\":1, \"keys\": [{\"n\":\"x\",\"kid\":\"k\\u0031\"}, {}]}";
    const struct login_terms terms = {.issuer = bytes_of_text("https://i"),
                                      .audience = bytes_of_text("weir")};
    expect_json(ACCESS_TRUSTED, &terms, KEYS,
                "{\"kind\":\"source\",\"name\":\"n\",\"issuer\":\"https://i\",\"audience\":"
                "\"weir\",\"fixed_keys\":false,\"key_ids\":[\"k1\",\"\"]}");
    ck_assert_uint_eq(access_json_count_keys(bytes_of_text(KEYS)), 2);
    static const char *const OTHERS[] = {"", "7", "[]", "{\"keys\":7}", "{\"keys\":[{}"};
    for (size_t i = 0; i < sizeof OTHERS / sizeof *OTHERS; i++) {
        ck_assert_uint_eq(access_json_count_keys(bytes_of_text(OTHERS[i])), 0);
    }
}
END_TEST

START_TEST(a_term_that_is_not_utf8_is_replaced)
{
    const struct login_terms terms = {.subject = bytes_of_text("\xc3\xa4\xff\n")};
    expect_json(ACCESS_BLOCKED, &terms, "",
                "{\"kind\":\"block\",\"source\":\"n\",\"login\":\"\xc3\xa4\xef\xbf\xbd\\n\","
                "\"expires\":null}");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/access_json");
    suite_add(suite, a_rule_is_a_token_with_terms);
    suite_add(suite, a_source_shows_only_the_ids_of_its_keys);
    suite_add(suite, a_term_that_is_not_utf8_is_replaced);
    return check_main(suite);
}
