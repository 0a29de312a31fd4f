// The parameters of a statement share one scan of the data, and get the values that each gets
// alone.

#include "client-cli/connect/projection/parameters.h"
#include "proto/base/random.h"
#include "tests/unit/check_main.h"

enum { PARAMETERS = 12, DEPTH = 3, NAMES = 5 };

static const char *const names[NAMES] = {"\"a\":", "\"ab\":", "\"\\u0061\":", "\"0\":", "\"\":"};
static const char *const steps[NAMES] = {".a", ".ab", ".1", ".0", ".\"\""};

static void append_text(struct buffer *out, const char *text)
{
    ck_assert_int_eq(buffer_append(out, bytes_of_text(text)), 0);
}

// Some arrays and objects have more items than are kept.
static void append_value(struct random *random, struct buffer *out, unsigned depth)
{
    char text[32];
    uint64_t kind = depth == 0 ? 0 : random_below(random, 5);
    if (kind == 0) {
        snprintf(text, sizeof text, "%zu", out->length);
        append_text(out, text);
        return;
    }
    bool is_long = random_below(random, 20) == 0;
    uint64_t count = random_below(random, is_long ? 700 : 6);
    append_text(out, kind == 1 ? "[" : "{");
    for (uint64_t i = 0; i < count; i++) {
        append_text(out, i > 0 ? ", " : "");
        append_text(out, kind == 1 ? "" : names[random_below(random, NAMES)]);
        append_value(random, out, is_long ? 0 : depth - 1);
    }
    append_text(out, kind == 1 ? "]" : "}");
}

static void check_parameters(const struct parameter *parameters, const struct weir_event *event)
{
    struct parameter_values all = {0};
    struct parameter_values one = {0};
    struct database_row row;
    struct database_row alone;
    struct reason reason;
    ck_assert_int_eq(parameter_values_fill(&all, parameters, PARAMETERS, event, &row, &reason), 0);
    for (size_t i = 0; i < PARAMETERS; i++) {
        ck_assert_int_eq(parameter_values_fill(&one, &parameters[i], 1, event, &alone, &reason), 0);
        ck_assert(row.values[i].kind == alone.values->kind &&
                  bytes_equal(row.values[i].bytes, alone.values->bytes));
        // This function keeps no items.
        ck_assert(parameter_is_present(&parameters[i], event, NULL) ==
                  (row.values[i].kind != DATABASE_NULL));
    }
    parameter_values_deinit(&all);
    parameter_values_deinit(&one);
}

START_TEST(paths_find_the_same_together_as_alone)
{
    struct random random;
    struct buffer data = {0};
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(1000); round++) {
        char paths[PARAMETERS][32];
        struct parameter parameters[PARAMETERS];
        for (size_t i = 0; i < PARAMETERS; i++) {
            int length = 0;
            for (uint64_t left = 1 + random_below(&random, DEPTH); left > 0; left--) {
                length += snprintf(paths[i] + length, sizeof paths[i] - (size_t)length, "%s",
                                   steps[random_below(&random, NAMES)]);
            }
            parameters[i] =
                (struct parameter){.kind = PARAMETER_DATA_PATH, .path = bytes_of_text(paths[i])};
        }
        buffer_clear(&data);
        append_value(&random, &data, DEPTH);
        check_parameters(parameters, &(struct weir_event){.data = {data.data, data.length}});
    }
    buffer_deinit(&data);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("parameters");
    suite_add(suite, paths_find_the_same_together_as_alone);
    return check_main(suite);
}
