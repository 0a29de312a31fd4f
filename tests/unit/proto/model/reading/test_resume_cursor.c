// Cutting the cursor of a former cluster to the seals of a restore.

#include "proto/model/reading/resume_cursor.h"

#include "proto/model/removal/accounted.h"
#include "tests/unit/check_main.h"

static void expect_cut(struct bytes cursor, const char *expected, bool is_covered)
{
    struct buffer cut = {0};
    bool was_covered;
    ck_assert_int_eq(resume_cursor_cut(cursor, bytes_of_text("@10.1,20.3"), &cut, &was_covered), 0);
    ck_assert_str_eq((const char *)cut.data, expected);
    ck_assert(was_covered == is_covered);
    buffer_deinit(&cut);
}

START_TEST(higher_counters_and_unknown_actors_are_not_covered)
{
    expect_cut(bytes_of_text("@"), "@", true);
    expect_cut(bytes_of_text("@10.1,7.3"), "@10.1,7.3", true);
    expect_cut(bytes_of_text("@11.1,7.3"), "@10.1,7.3", false);
    expect_cut(bytes_of_text("@5.1,1.2,7.3"), "@5.1,7.3", false);
}
END_TEST

// A cursor at the beginning. The text ends with a NUL.
static struct buffer cursor_with(const char *removals, struct accounted_remarks remarks)
{
    struct accounted accounted = {.losses = 7};
    struct buffer encoded = {0};
    struct buffer text = {0};
    ck_assert_int_eq(version_vector_parse(bytes_of_text(removals), &accounted.removals, NULL), 0);
    ck_assert_int_eq(accounted_encode(&accounted, 42, &encoded), 0);
    ck_assert_int_eq(accounted_append_remarks(&remarks, &encoded), 0);
    ck_assert_int_eq(
        resume_cursor_format(&(struct version_vector){0}, buffer_bytes(&encoded), &text), 0);
    ck_assert_int_eq(buffer_append(&text, bytes_of("", 1)), 0);
    accounted_deinit(&accounted);
    buffer_deinit(&encoded);
    return text;
}

START_TEST(removals_and_remarks_beyond_the_seals_are_forgotten)
{
    for (uint64_t counter = 20; counter <= 21; counter++) {
        const struct accounted_remarks remarks = {
            .seals = {.digest = 1, .newest = counter},
            .tail = {.number = 4, .at = {.counter = counter, .actor = 3}},
        };
        struct buffer given = cursor_with("@15.1,99.2", remarks);
        struct buffer expected =
            cursor_with("@10.1", counter == 20 ? remarks : (struct accounted_remarks){0});
        expect_cut(bytes_of(given.data, given.length - 1), (const char *)expected.data, true);
        buffer_deinit(&given);
        buffer_deinit(&expected);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/resume_cursor");
    suite_add(suite, higher_counters_and_unknown_actors_are_not_covered);
    suite_add(suite, removals_and_remarks_beyond_the_seals_are_forgotten);
    return check_main(suite);
}
