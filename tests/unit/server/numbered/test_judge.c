// The judge's rules, and the numbers that its verdicts carry.

#include "server/numbered/judge.h"
#include "tests/unit/check_main.h"

static const struct event_id next = {.counter = 90, .actor = SERIES_ACTOR_MIN};
static const struct last_number last = {.number = 3, .time_ms = 700};
static const struct stored_request none = {{0}};
static const struct stored_request newest = {
    .first = {40, SERIES_ACTOR_MIN}, .count = 1, .number = 3, .epoch = 2, .sequence = 5};

START_TEST(the_producer_is_checked_before_the_expectation)
{
    static const struct {
        const struct stored_request *newest;
        uint64_t epoch, sequence, version;
        enum produce_outcome outcome;
        uint64_t first, told_epoch, told_sequence;
    } cases[] = {
        {&none, 9, 0, 3, OUTCOME_STORED, 90, 9, 0},
        {&none, 0, 1, 3, OUTCOME_SEQUENCE_GAP, 0, 0, 0},
        {&newest, 2, 6, 3, OUTCOME_STORED, 90, 2, 6},
        {&newest, 3, 0, 3, OUTCOME_STORED, 90, 3, 0},
        {&newest, 2, 6, 2, OUTCOME_CONFLICT, 0, 2, 5},
        {&newest, 2, 5, 2, OUTCOME_REPEATED, 40, 2, 5},
        {&newest, 2, 4, 2, OUTCOME_REPEATED, 0, 2, 5}, // too old to be found
        {&newest, 2, 7, 2, OUTCOME_SEQUENCE_GAP, 0, 2, 5},
        {&newest, 3, 6, 2, OUTCOME_SEQUENCE_GAP, 0, 2, 5},
        {&newest, 1, 5, 2, OUTCOME_STALE_EPOCH, 0, 2, 5},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct produce_conditions conditions = {.expect = EXPECT_VERSION,
                                                .version = cases[i].version,
                                                .producer_kind = PRODUCER_NAMED,
                                                .epoch = cases[i].epoch,
                                                .sequence = cases[i].sequence};
        struct judge_rows rows = {.last = &last, .newest = cases[i].newest, .older = &none};
        struct produce_verdict verdict;
        ck_assert_int_eq(judge(&conditions, &rows, next, 2, 500, &verdict), 0);
        ck_assert_msg(verdict.outcome == cases[i].outcome &&
                          verdict.first.counter == cases[i].first &&
                          verdict.epoch == cases[i].told_epoch &&
                          verdict.sequence == cases[i].told_sequence &&
                          verdict.has_sequence == (cases[i].told_epoch > 0),
                      "case %zu", i);
    }
}
END_TEST

START_TEST(the_time_of_a_namespace_never_goes_back)
{
    struct produce_conditions conditions = {.expect = EXPECT_EXISTS};
    struct judge_rows rows = {.last = &last};
    struct produce_verdict verdict;
    ck_assert_int_eq(judge(&conditions, &rows, next, 2, 500, &verdict), 0);
    ck_assert(verdict.number == 4 && verdict.count == 2 && verdict.time_ms == 700);
    ck_assert_int_eq(judge(&conditions, &rows, next, 2, 800, &verdict), 0);
    ck_assert_uint_eq(verdict.time_ms, 800);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/numbered/judge");
    suite_add(suite, the_producer_is_checked_before_the_expectation);
    suite_add(suite, the_time_of_a_namespace_never_goes_back);
    return check_main(suite);
}
