// The text of cursors: there and back for any of them, and nothing else is taken.

#include "proto/base/limits.h"
#include "proto/base/random.h"
#include "server/frontend/http/cursor.h"
#include "tests/unit/check_main.h"

static const uint8_t cluster[16] = "0123456789abcdef";
static const uint8_t other_cluster[16] = "0123456789abcdeg";

static uint32_t here(void)
{
    return cursor_mark_of(bytes_of(cluster, sizeof cluster));
}

static void format(const struct version_vector *vector, struct buffer *out)
{
    buffer_clear(out);
    ck_assert_int_eq(cursor_format(here(), vector, (struct bytes){0}, out), 0);
}

static void check_same(const struct version_vector *vector, struct bytes text)
{
    struct version_vector back = {0};
    struct reason reason = {0};
    ck_assert_int_eq(cursor_parse(here(), text, &back, NULL, &reason), 0);
    ck_assert(version_vector_equal(vector, &back));
    version_vector_deinit(&back);
}

static int refusal(uint32_t mark, struct bytes text)
{
    struct version_vector vector = {0};
    struct reason reason = {0};
    int err = cursor_parse(mark, text, &vector, NULL, &reason);
    ck_assert(err == 0 || reason.text[0] != '\0');
    version_vector_deinit(&vector);
    return err;
}

// `spread`: how far the counters are from one another.
static void fill(struct random *random, struct version_vector *vector, unsigned actors,
                 uint64_t spread)
{
    uint64_t lowest = 1 + random_below(random, COUNTER_MAX - spread);
    version_vector_clear(vector);
    while (vector->count < actors) {
        uint16_t actor = (uint16_t)(1 + random_below(random, ACTORS_MAX));
        ck_assert_int_eq(
            version_vector_set(vector, actor, lowest + random_below(random, spread + 1)), 0);
    }
}

START_TEST(any_cursor_comes_back)
{
    struct random random;
    struct version_vector vector = {0};
    struct buffer text = {0};
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(20000); round++) {
        fill(&random, &vector, (unsigned)random_below(&random, 12),
             COUNTER_MAX >> (1 + random_below(&random, 62)));
        format(&vector, &text);
        check_same(&vector, buffer_bytes(&text));
        for (size_t i = 0; i < text.length; i++) {
            ck_assert(strchr("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_",
                             text.data[i]) != NULL);
        }
    }
    version_vector_deinit(&vector);
    buffer_deinit(&text);
}
END_TEST

START_TEST(many_actors_fit_into_a_url)
{
    struct random random;
    struct version_vector vector = {0};
    struct buffer text = {0};
    random_init(&random, test_seed());
    fill(&random, &vector, 500, 1000000);
    format(&vector, &text);
    ck_assert_uint_lt(text.length, 4096);
    check_same(&vector, buffer_bytes(&text));
    fill(&random, &vector, 500, COUNTER_MAX - 1);
    format(&vector, &text);
    ck_assert_uint_lt(text.length, 8000);
    check_same(&vector, buffer_bytes(&text));
    version_vector_deinit(&vector);
    buffer_deinit(&text);
}
END_TEST

// Cut off anywhere, or with another letter anywhere, it is refused: but for what a check of 16 bits
// lets pass, which is one in 65,536.
START_TEST(a_changed_cursor_is_refused)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    struct random random;
    struct version_vector vector = {0};
    struct buffer text = {0};
    unsigned passed = 0;
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(2000); round++) {
        fill(&random, &vector, 1 + (unsigned)random_below(&random, 5), 1000);
        format(&vector, &text);
        for (size_t length = 0; length < text.length; length++) {
            passed += refusal(here(), bytes_of(text.data, length)) != ERR_INVALID;
        }
        size_t at = 1 + random_below(&random, text.length - 1);
        uint8_t letter = text.data[at];
        while (text.data[at] == letter) {
            text.data[at] = (uint8_t)letters[random_below(&random, 64)];
        }
        passed += refusal(here(), buffer_bytes(&text)) != ERR_INVALID;
    }
    ck_assert_uint_le(passed, 5);
    version_vector_deinit(&vector);
    buffer_deinit(&text);
}
END_TEST

START_TEST(a_cursor_of_another_cluster_is_refused)
{
    struct version_vector vector = {0};
    struct buffer text = {0};
    ck_assert_int_eq(version_vector_set(&vector, 1, 1042), 0);
    format(&vector, &text);
    uint32_t there = cursor_mark_of(bytes_of(other_cluster, sizeof other_cluster));
    ck_assert_int_eq(refusal(there, buffer_bytes(&text)), ERR_FOREIGN);
    version_vector_deinit(&vector);
    buffer_deinit(&text);
}
END_TEST

START_TEST(the_command_lines_cursors_are_taken)
{
    struct version_vector vector = {0};
    ck_assert_int_eq(version_vector_set(&vector, 1, 1042), 0);
    ck_assert_int_eq(version_vector_set(&vector, 2, 998), 0);
    check_same(&vector, bytes_of_text("@1042.1,998.2"));
    version_vector_clear(&vector);
    check_same(&vector, bytes_of_text("@"));
    version_vector_deinit(&vector);
}
END_TEST

START_TEST(other_texts_are_refused)
{
    static const char *const texts[] = {"",  "c",  "1042.1", "@1042",     "end",
                                        "C", "cA", "c====",  "c\xff\xff", "caaaaaaaaaaaaaaaa"};
    struct random random;
    random_init(&random, test_seed());
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        ck_assert_int_eq(refusal(here(), bytes_of_text(texts[i])), ERR_INVALID);
    }
    for (unsigned round = 0; round < test_rounds(100000); round++) {
        uint8_t noise[40] = "c";
        size_t length = 1 + random_below(&random, sizeof noise - 1);
        random_bytes(&random, noise + 1, length - 1);
        ck_assert_int_eq(refusal(here(), bytes_of(noise, length)), ERR_INVALID);
    }
}
END_TEST

START_TEST(accounted_removals_come_back_whatever_their_length)
{
    const uint8_t zeros[200] = {0};
    struct version_vector vector = {0};
    struct version_vector back = {0};
    struct buffer text = {0};
    struct buffer accounted = {0};
    struct reason reason;
    ck_assert_int_eq(version_vector_set(&vector, 2, 1042), 0);
    for (size_t length = 9; length < sizeof zeros; length++) {
        buffer_clear(&text);
        ck_assert_int_eq(cursor_format(here(), &vector, bytes_of(zeros, length), &text), 0);
        ck_assert_int_eq(cursor_parse(here(), buffer_bytes(&text), &back, &accounted, &reason), 0);
        ck_assert(version_vector_equal(&back, &vector));
        ck_assert(bytes_equal(buffer_bytes(&accounted), bytes_of(zeros, length)));
    }
    version_vector_deinit(&vector);
    version_vector_deinit(&back);
    buffer_deinit(&text);
    buffer_deinit(&accounted);
}
END_TEST

// Checks both forms of a cursor, and that the opaque one comes back from the bare one.
static void check_rule(const char *opaque, enum cursor_dots expected)
{
    struct version_vector vector = {0};
    struct buffer accounted = {0};
    struct buffer text = {0};
    ck_assert_int_eq(cursor_dots_of(opaque), expected);
    ck_assert_int_eq(cursor_to_bare(opaque, &text, NULL), 0);
    ck_assert_int_eq(cursor_dots_of((const char *)text.data), expected);
    ck_assert_int_eq(cursor_parse(here(), buffer_bytes(&text), &vector, &accounted, NULL), 0);
    buffer_clear(&text);
    ck_assert_int_eq(cursor_format(here(), &vector, buffer_bytes(&accounted), &text), 0);
    ck_assert(bytes_are(buffer_bytes(&text), opaque));
    version_vector_deinit(&vector);
    buffer_deinit(&accounted);
    buffer_deinit(&text);
}

START_TEST(the_rule_for_dots_comes_back_beside_other_remarks)
{
    struct random random;
    struct version_vector vector = {0};
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(1000); round++) {
        fill(&random, &vector, (unsigned)random_below(&random, 200), 1000);
        struct buffer accounted = {0};
        struct buffer text = {0};
        enum cursor_dots expected = CURSOR_DOTS_OPEN;
        struct accounted_remarks remarks = {0};
        if (random_below(&random, 2)) {
            remarks.seals.newest = random_below(&random, 2);
            remarks.tail.at = (struct event_id){.counter = 4, .actor = 4};
            ck_assert_int_eq(accounted_encode(&(struct accounted){0}, 42, &accounted), 0);
            ck_assert_int_eq(accounted_append_remarks(&remarks, &accounted), 0);
            expected = CURSOR_DOTS_SKIPPED;
        }
        for (uint64_t changes = random_below(&random, 3); changes > 0; changes--) {
            expected = random_below(&random, 2) ? CURSOR_DOTS_MATCHED : CURSOR_DOTS_SKIPPED;
            ck_assert_int_eq(
                accounted_set_dots(&accounted, cursor_dots_rule(expected, DOTS_SKIPPED)), 0);
        }
        struct accounted_remarks kept = accounted_remarks_of(buffer_bytes(&accounted), 42);
        ck_assert_uint_eq(kept.seals.newest, remarks.seals.newest);
        ck_assert_uint_eq(kept.tail.at.counter, remarks.tail.at.counter);
        ck_assert_int_eq(accounted_cut(&accounted, &vector), 0);
        ck_assert_int_eq(cursor_format(here(), &vector, buffer_bytes(&accounted), &text), 0);
        ck_assert_int_eq(buffer_append(&text, bytes_of("", 1)), 0);
        check_rule((const char *)text.data, expected);
        buffer_deinit(&accounted);
        buffer_deinit(&text);
    }
    version_vector_deinit(&vector);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("http_cursor");
    suite_add(suite, any_cursor_comes_back);
    suite_add(suite, many_actors_fit_into_a_url);
    suite_add(suite, a_changed_cursor_is_refused);
    suite_add(suite, a_cursor_of_another_cluster_is_refused);
    suite_add(suite, the_command_lines_cursors_are_taken);
    suite_add(suite, other_texts_are_refused);
    suite_add(suite, accounted_removals_come_back_whatever_their_length);
    suite_add(suite, the_rule_for_dots_comes_back_beside_other_remarks);
    return check_main(suite);
}
