// Addresses, signatures and answers of S3, as texts. Nothing here connects.

#include "client-cli/bucket/role.h"
#include "client-cli/bucket/s3_answer.h"
#include "client-cli/bucket/s3_request.h"
#include "client-cli/bucket/s3_verdict.h"
#include "tests/unit/check_main.h"

// The keys and the time of the examples in Amazon's description of Signature Version 4.
static const struct credentials example_keys = {
    .access_key = "AKIAIOSFODNN7EXAMPLE",
    .secret_key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
};
static const uint64_t example_ms = 1369353600000;

static void assert_signature(const struct s3_request *request, const char *signature)
{
    const struct s3_address address = {
        .scheme = "https", .host = "examplebucket.s3.amazonaws.com", .region = "us-east-1"};
    struct buffer url = {0};
    struct buffer headers = {0};
    ck_assert_int_eq(s3_request_sign(request, &address, &example_keys, example_ms, &url, &headers),
                     0);
    ck_assert_str_eq((const char *)headers.data + headers.length - 65, signature);
    buffer_deinit(&url);
    buffer_deinit(&headers);
}

START_TEST(signs_like_the_examples_of_amazon)
{
    assert_signature(&(struct s3_request){.method = "GET", .key = "test.txt", .length = 10},
                     "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
    const struct s3_parameter parameters[] = {{"marker", NULL}, {"max-keys", "2"}, {"prefix", "J"}};
    assert_signature(
        &(struct s3_request){.method = "GET", .parameters = parameters, .parameters_count = 3},
        "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}
END_TEST

START_TEST(a_location_becomes_a_url)
{
    static const char *const cases[][4] = {
        {"s3://acme/a/b", NULL, "eu-central-1",
         "https://acme.s3.eu-central-1.amazonaws.com/a/b/day%3D1/2"},
        {"s3://acme", NULL, "cn-north-1", "https://acme.s3.cn-north-1.amazonaws.com.cn/day%3D1/2"},
        {"s3://a.b/c d", NULL, "us-east-1",
         "https://s3.us-east-1.amazonaws.com/a.b/c%20d/day%3D1/2"},
        {"s3://acme", "http://[::1]:9000/", "auto", "http://[::1]:9000/acme/day%3D1/2"},
        {"s3://acme/p", "https://store.invalid/v1/s3", "x",
         "https://store.invalid/v1/s3/acme/p/day%3D1/2"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct s3_request request = {.method = "GET", .key = "day=1/2"};
        struct s3_address address;
        struct buffer url = {0};
        struct buffer headers = {0};
        ck_assert_int_eq(s3_address_parse(cases[i][0], cases[i][1], cases[i][2], &address, NULL),
                         0);
        ck_assert_int_eq(s3_request_sign(&request, &address, &example_keys, 0, &url, &headers), 0);
        ck_assert_str_eq((const char *)url.data, cases[i][3]);
        buffer_deinit(&url);
        buffer_deinit(&headers);
    }
}
END_TEST

START_TEST(malformed_settings_are_refused)
{
    static const char *const cases[][3] = {
        {"s3:", NULL, "r"},
        {"s3:///p", NULL, "r"},
        {"s3://a:9000/b", NULL, "r"},
        {"s3://..", NULL, "r"},
        {"s3://a/../b", NULL, "r"},
        {"s3://a//b", NULL, "r"},
        {"s3://a", NULL, "r.invalid/"},
        {"s3://a", "host:9000", "r"},
        {"s3://a", "file:///a", "r"},
        {"s3://a", "http://", "r"},
        {"s3://a", "http://h/?q", "r"},
        {"s3://a", "http://h\r\n", "r"},
        {"s3://a", "http://h", "r\n"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct s3_address address;
        ck_assert_msg(s3_address_parse(cases[i][0], cases[i][1], cases[i][2], &address, NULL) ==
                          ERR_INVALID,
                      "case %zu", i);
    }
}
END_TEST

START_TEST(a_page_is_read_whole_or_not_at_all)
{
    const struct bytes page = bytes_of_text(
        "<ListBucketResult xmlns=\"x\"><Prefix>p/</Prefix><IsTruncated>true</IsTruncated>"
        "<NextContinuationToken>a&amp;b</NextContinuationToken>"
        "<Contents><Size>7</Size><Key>p/&#34;&#x27;&lt;</Key></Contents>"
        "<Contents><Key>p/.hidden</Key><Size>1</Size></Contents>"
        "<CommonPrefixes><Prefix>p/d/</Prefix></CommonPrefixes></ListBucketResult>");
    const struct bucket_query query = {.prefix = "", .after = "", .folds = true};
    struct bucket_listing listing = {0};
    char token[S3_TOKEN_SIZE];
    for (size_t length = 0; length < page.length; length++) {
        ck_assert_int_eq(s3_page_parse(bytes_of(page.data, length), "p/", &query, &listing, token),
                         ERR_CORRUPT);
    }
    ck_assert_int_eq(s3_page_parse(page, "q/", &query, &listing, token), ERR_CORRUPT);
    ck_assert_int_eq(s3_page_parse(page, "p/", &query, &listing, token), 0);
    ck_assert_str_eq(token, "a&b");
    ck_assert_uint_eq(listing.count, 2);
    ck_assert_str_eq(listing.entries[0].key, "\"'<");
    ck_assert_uint_eq(listing.entries[0].size, 7);
    ck_assert_str_eq(listing.entries[1].key, "d/");
    bucket_listing_deinit(&listing);
}
END_TEST

START_TEST(a_redirect_names_the_region_in_a_header)
{
    const struct s3_address address = {.region = "us-east-1"};
    const struct s3_verdict verdict = {"s3://acme", &address, &example_keys, NULL};
    const struct http_exchange exchange = {
        .result = HTTP_ANSWERED, .status = 301, .region = "eu-west-1"};
    struct s3_refusal refusal;
    struct reason reason;
    ck_assert_int_eq(s3_verdict_of(&verdict, &(struct s3_request){.method = "GET"}, &exchange,
                                   &refusal, &reason),
                     ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "set AWS_REGION=eu-west-1"));
}
END_TEST

START_TEST(keys_of_a_command_have_a_time_and_no_line_breaks)
{
    struct credentials keys = {0};
#define KEYS "{\"Version\":1,\"AccessKeyId\":\"a\",\"SecretAccessKey\":\"s\","
    ck_assert_int_eq(
        credentials_parse(
            bytes_of_text(KEYS
                          "\"SessionToken\":null,\"Expiration\":\"2013-05-24T02:00:00+02:00\"}"),
            &keys, NULL),
        0);
    ck_assert_int_eq(
        credentials_parse(bytes_of_text(KEYS "\"SessionToken\":\"a\\r\\nb\"}"), &keys, NULL),
        ERR_INVALID);
    ck_assert_int_eq(credentials_parse(bytes_of_text(KEYS "\"Expiration\":\"10m\"}"), &keys, NULL),
                     ERR_INVALID);
    ck_assert_uint_eq(keys.expires_ms, example_ms);
}
END_TEST

START_TEST(the_bucket_moves_into_the_host_if_that_gives_a_name)
{
    static const char *const cases[][4] = {
        {"s3://acme/p", "https://store.invalid:9000/v1/", "acme.store.invalid:9000", "/v1"},
        {"s3://a.b", "http://store.invalid", "a.b.store.invalid", ""},
        {"s3://acme", NULL, "acme.s3.r.amazonaws.com", ""},
        {"s3://Acme", "http://store.invalid"},
        {"s3://acme", "http://127.0.0.1:9000"},
        {"s3://acme", "http://[::1]"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct s3_address address;
        ck_assert_int_eq(s3_address_parse(cases[i][0], cases[i][1], "r", &address, NULL), 0);
        ck_assert_int_eq(s3_address_make_virtual(&address, NULL), cases[i][2] ? 0 : ERR_INVALID);
        if (cases[i][2]) {
            ck_assert_str_eq(address.host, cases[i][2]);
            ck_assert_str_eq(address.path, cases[i][3]);
        }
    }
}
END_TEST

// `url` NULL: the settings are refused.
static void assert_role_url(struct role_settings settings, const char *url)
{
    struct role role;
    settings.region = settings.region ? settings.region : "eu-west-1";
    ck_assert_pstr_eq(role_choose(&settings, &role, NULL) == 0 ? role.url : NULL, url);
}

START_TEST(the_settings_of_a_role_become_a_url)
{
    static const struct {
        struct role_settings settings;
        const char *url;
    } cases[] = {
        {{.arn = "a"}, ""},
        {{.identity_file = "f"}, NULL},
        {{"f", "a", .relative_uri = "/k"}, "https://sts.eu-west-1.amazonaws.com"},
        {{"f", "a", .region = "cn-north-1"}, "https://sts.cn-north-1.amazonaws.com.cn"},
        {{"f", "a", .region = "bucket.s3"}, NULL},
        {{"f", "a", .sts_endpoint = "http://sts.invalid:1/"}, "http://sts.invalid:1/"},
        {{"f", "a", .sts_endpoint = "sts.invalid"}, NULL},
        {{.relative_uri = "/k?a=b", .full_uri = "http://localhost"}, "http://169.254.170.2/k?a=b"},
        {{.relative_uri = ".invalid/k"}, NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_role_url(cases[i].settings, cases[i].url);
    }
}
END_TEST

START_TEST(only_a_local_agent_is_asked_without_tls)
{
    static const char *const allowed[] = {
        "http://169.254.170.23/v1/credentials",
        "http://[fd00:ec2::23]/v1/credentials",
        "http://127.1.2.3:80",
        "http://[::1]:80/k",
        "http://localhost?k",
        "https://agent.invalid/k",
    };
    static const char *const refused[] = {
        "http://agent.invalid",
        "http://127.0.0.1.invalid",
        "http://localhost:1@agent.invalid",
        "http://192.0.2.1/",
        "http://[::1",
        "http://localhost/\r\n",
        "file:///k",
        "https://",
    };
    for (size_t i = 0; i < sizeof allowed / sizeof *allowed; i++) {
        assert_role_url((struct role_settings){.full_uri = allowed[i]}, allowed[i]);
    }
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        assert_role_url((struct role_settings){.full_uri = refused[i]}, NULL);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("s3");
    suite_add(suite, signs_like_the_examples_of_amazon);
    suite_add(suite, a_location_becomes_a_url);
    suite_add(suite, malformed_settings_are_refused);
    suite_add(suite, a_page_is_read_whole_or_not_at_all);
    suite_add(suite, a_redirect_names_the_region_in_a_header);
    suite_add(suite, keys_of_a_command_have_a_time_and_no_line_breaks);
    suite_add(suite, the_bucket_moves_into_the_host_if_that_gives_a_name);
    suite_add(suite, the_settings_of_a_role_become_a_url);
    suite_add(suite, only_a_local_agent_is_asked_without_tls);
    return check_main(suite);
}
