// Paths and parameters, decoded once and never made tidy.

#include "server/frontend/http/target.h"

#include "tests/unit/check_main.h"

static struct reason reason;

static void expect_name(const char *path, const char *name)
{
    struct buffer out = {0};
    int err = http_path_name(bytes_of_text(path), &out, &reason);
    if (name == NULL) {
        ck_assert_msg(err == ERR_INVALID, "%s is taken", path);
    } else {
        ck_assert_msg(err == 0 && bytes_are(buffer_bytes(&out), name), "%s is %.*s", path,
                      (int)out.length, (char *)out.data);
    }
    buffer_deinit(&out);
}

START_TEST(paths_are_namespaces)
{
    expect_name("food/eggs", "/food/eggs");
    expect_name("a%20b/%C3%A4", "/a b/\xc3\xa4");
    expect_name("a+b", "/a+b");
    expect_name("%2541", "/%41"); // once
    expect_name("..a/.b/...", "/..a/.b/...");
    const char *wrong[] = {"",      "a/",    "/a",   "a//b", ".",   "a/..",  "%2e%2e/a",
                           "a%2Fb", "a%2fb", "a%/b", "%4",   "%4g", "a/%2e", "%"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        expect_name(wrong[i], NULL);
    }
}
END_TEST

START_TEST(parameters_are_decoded)
{
    struct http_target target = {0};
    const char *text = "/events?namespace=/food/**&follow&attr=a%3Db%26+%2b&&limit=";
    ck_assert_int_eq(http_target_read(bytes_of_text(text), &target, &reason), 0);
    ck_assert(bytes_are(target.raw_path, "/events"));
    ck_assert_uint_eq(target.parameters_count, 4);
    const struct http_parameter *parameters = target.parameters;
    ck_assert(bytes_are(parameters[0].name, "namespace"));
    ck_assert(bytes_are(parameters[0].value, "/food/**"));
    ck_assert(bytes_are(parameters[1].name, "follow"));
    ck_assert_ptr_null(parameters[1].value.data);
    ck_assert(bytes_are(parameters[2].value, "a=b& +"));
    ck_assert(bytes_are(parameters[3].name, "limit"));
    ck_assert_ptr_nonnull(parameters[3].value.data);
    ck_assert_uint_eq(parameters[3].value.length, 0);
    http_target_deinit(&target);
}
END_TEST

START_TEST(targets_may_name_the_host)
{
    struct http_target target = {0};
    ck_assert_int_eq(
        http_target_read(bytes_of_text("http://[::1]:3000/events?a=/"), &target, &reason), 0);
    ck_assert(bytes_are(target.host, "[::1]:3000"));
    ck_assert(bytes_are(target.raw_path, "/events"));
    ck_assert(bytes_are(target.parameters[0].value, "/"));
    ck_assert_int_eq(http_target_read(bytes_of_text("HTTPS://db1?a"), &target, &reason), 0);
    ck_assert(bytes_are(target.host, "db1"));
    ck_assert_uint_eq(target.raw_path.length, 0);
    ck_assert_uint_eq(target.parameters_count, 1);
    ck_assert_int_eq(http_target_read(bytes_of_text("/http://db1"), &target, &reason), 0);
    ck_assert_ptr_null(target.host.data);
    http_target_deinit(&target);
}
END_TEST

START_TEST(wrong_targets_are_refused)
{
    struct http_target target = {0};
    const char *wrong[] = {"*", "db1:80", "ftp://db1/", "http:/a", "http:///a", "http://a@b/"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        ck_assert_int_eq(http_target_read(bytes_of_text(wrong[i]), &target, &reason), ERR_INVALID);
    }
    ck_assert_int_eq(http_target_read(bytes_of_text("/a?b=%"), &target, &reason), ERR_INVALID);
    ck_assert_int_eq(http_target_read(bytes_of_text("/a?%zz"), &target, &reason), ERR_INVALID);
    struct buffer text = {0};
    ck_assert_int_eq(buffer_append(&text, bytes_of_text("/?")), 0);
    for (int i = 0; i <= HTTP_PARAMETERS_MAX; i++) {
        ck_assert_int_eq(buffer_append(&text, bytes_of_text("a&")), 0);
    }
    ck_assert_int_eq(http_target_read(buffer_bytes(&text), &target, &reason), ERR_LIMIT);
    buffer_deinit(&text);
    http_target_deinit(&target);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("http target");
    suite_add(suite, paths_are_namespaces);
    suite_add(suite, parameters_are_decoded);
    suite_add(suite, targets_may_name_the_host);
    suite_add(suite, wrong_targets_are_refused);
    return check_main(suite);
}
