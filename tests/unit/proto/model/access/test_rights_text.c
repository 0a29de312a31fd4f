// A summary lists the rights that other rights do not cover.

#include "proto/model/access/rights_text.h"

#include "tests/unit/check_main.h"

static struct rights_list list_of(const char *const *texts)
{
    struct rights_list list = {0};
    for (; *texts; texts++) {
        list.entries[list.count++] = rights_entry(bytes_of_text(*texts));
    }
    return list;
}

#define LIST(...) list_of((const char *const[]){__VA_ARGS__, NULL})

static void expect_summary(const struct rights *rights, const struct rights *except,
                           const char *wanted)
{
    char text[RIGHTS_SUMMARY_SIZE];
    rights_summarize(rights, except, text);
    ck_assert_str_eq(text, wanted);
}

START_TEST(narrower_rights_drop_some_and_wider_ones_none)
{
    const struct rights shop = {
        .may_monitor = true, .produce = LIST("/orders/**", "/mail"), .trim = LIST("/orders/7")};
    const struct rights narrow = {.produce = LIST("/orders/eu/**", "/orders/7", "/mail")};
    const struct rights wide = {
        .may_monitor = true, .produce = LIST("**"), .trim = LIST("/orders/**")};
    expect_summary(&shop, NULL, "monitor, produce /orders/**, produce /mail, trim /orders/7");
    expect_summary(&shop, &narrow, "monitor, produce /orders/**, trim /orders/7");
    expect_summary(&shop, &shop, "");
    expect_summary(&shop, &wide, "");
    expect_summary(&wide, &wide, "");
    expect_summary(&wide, &shop, "produce **, trim /orders/**");
}
END_TEST

START_TEST(consuming_covers_reading_but_not_the_reverse)
{
    const struct rights worker = {.consume = LIST("/jobs/**")};
    const struct rights reader = {.read = LIST("/jobs/**")};
    expect_summary(&worker, &reader, "consume /jobs/**");
    expect_summary(&reader, &worker, "");
}
END_TEST

START_TEST(an_administrator_has_all_rights_except_url_and_delegate)
{
    const struct rights admin = {.is_admin = true};
    const struct rights maker = {.may_monitor = true, .may_delegate = true, .read = LIST("**")};
    expect_summary(&maker, &admin, "delegate");
    expect_summary(&(struct rights){.is_for_url = true, .read = LIST("**")}, &admin, "url");
    expect_summary(&admin, &maker, "admin");
}
END_TEST

START_TEST(rights_that_do_not_fit_are_counted)
{
    char name[NAMESPACE_BYTES_MAX + 1] = "";
    char text[RIGHTS_SUMMARY_SIZE];
    for (size_t length = 1; length <= NAMESPACE_BYTES_MAX; length++) {
        name[length - 1] = 'n';
        rights_summarize(&(struct rights){.produce = LIST(name, name, name)}, NULL, text);
        unsigned count = 0;
        for (const char *at = text; (at = strstr(at, "produce")) != NULL; at++) {
            count++;
        }
        const char *ends[] = {"3 more", ", and 2 more", ", and 1 more", name};
        ck_assert_str_eq(text + strlen(text) - strlen(ends[count]), ends[count]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rights_text");
    suite_add(suite, narrower_rights_drop_some_and_wider_ones_none);
    suite_add(suite, consuming_covers_reading_but_not_the_reverse);
    suite_add(suite, an_administrator_has_all_rights_except_url_and_delegate);
    suite_add(suite, rights_that_do_not_fit_are_counted);
    return check_main(suite);
}
