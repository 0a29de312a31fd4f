// An issuer's document leads to its keys only if it names that issuer, and only over https.

#include "proto/login/discovery.h"

#include "tests/unit/check_main.h"

#define ISSUER "https://login.example"

START_TEST(one_trailing_slash_is_removed)
{
    char url[DISCOVERY_URL_BYTES_MAX + 1];
    discovery_url(bytes_of_text(ISSUER), url);
    ck_assert_str_eq(url, ISSUER "/.well-known/openid-configuration");
    discovery_url(bytes_of_text(ISSUER "/realm/"), url);
    ck_assert_str_eq(url, ISSUER "/realm/.well-known/openid-configuration");
}
END_TEST

START_TEST(only_the_issuers_own_document_counts)
{
    static const char *const REFUSED[][2] = {
        {"<html>", "the answer"},
        {"{\"jwks_uri\":\"https://a\"}", "names no issuer"},
        {"{\"issuer\":\"" ISSUER "/\",\"jwks_uri\":\"https://a\"}", "\"" ISSUER "/\""},
        {"{\"issuer\":\"a\\u001b[2J\\n\"}", "\"a?[2J?\""},
        {"{\"issuer\":\"" ISSUER "\"}", "no https URL"},
        {"{\"issuer\":\"" ISSUER "\",\"jwks_uri\":\"http://a\"}", "no https URL"},
        {"{\"issuer\":\"" ISSUER "\",\"jwks_uri\":\"https://a\\r\\nb\"}", "no https URL"},
    };
    const struct bytes issuer = bytes_of_text(ISSUER);
    char url[DISCOVERY_URL_BYTES_MAX + 1] = "";
    struct reason reason;
    for (size_t i = 0; i < sizeof REFUSED / sizeof *REFUSED; i++) {
        ck_assert_int_eq(discovery_read(bytes_of_text(REFUSED[i][0]), issuer, url, &reason),
                         ERR_INVALID);
        ck_assert_msg(strstr(reason.text, REFUSED[i][1]), "%s", reason.text);
        ck_assert_str_eq(url, "");
    }
    const char *valid = "{\"issuer\":\"" ISSUER "\",\"jwks_uri\":\"https://keys.example/?a=b\"}";
    ck_assert_int_eq(discovery_read(bytes_of_text(valid), issuer, url, &reason), 0);
    ck_assert_str_eq(url, "https://keys.example/?a=b");
}
END_TEST

START_TEST(a_url_has_a_limit)
{
    char url[DISCOVERY_URL_BYTES_MAX + 1] = "https://";
    memset(url + strlen(url), 'a', sizeof url - strlen(url));
    ck_assert(discovery_allows_url(bytes_of(url, DISCOVERY_URL_BYTES_MAX)));
    ck_assert(!discovery_allows_url(bytes_of(url, sizeof url)));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("discovery");
    suite_add(suite, one_trailing_slash_is_removed);
    suite_add(suite, only_the_issuers_own_document_counts);
    suite_add(suite, a_url_has_a_limit);
    return check_main(suite);
}
