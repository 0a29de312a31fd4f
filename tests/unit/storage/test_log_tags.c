// The commit stores one attempt of each tagged produce, or says that it cannot know.

#include "proto/model/cluster/cut_record.h"
#include "proto/model/events/event.h"
#include "storage/commit/lane_table.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/log_fixture.h"

enum { FEW_LANES = 12, MINUTE_MS = 60000, KEY_COUNTER = 77, KEY_COUNT = 3 };

static struct log_fixture fixture;
static uint64_t uptime_ms;
static uint64_t found_counter;
static uint32_t found_count;

static void start(uint32_t lanes_max)
{
    fixture_init(&fixture, test_seed());
    fixture.config.run = 1;
    fixture.config.lanes_max = lanes_max;
    fixture_open(&fixture);
    uptime_ms = MINUTE_MS;
}

static void crash_and_start(uint64_t runs)
{
    fixture_abandon(&fixture);
    fixture.config.run += runs;
    fixture_open(&fixture);
    uptime_ms = 0;
}

static void finish(void)
{
    fixture_close(&fixture);
    fixture_deinit(&fixture);
}

struct sent {
    uint64_t lane;
    uint64_t first;
    uint64_t number;
    uint64_t age_ms;
    uint64_t digest;
};

static int submit(enum append_kind kind, struct sent sent)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer event = {0};
    int err = event_append(&event, bytes_of_text("/a"), bytes_of_text("x"), (struct bytes){0});
    ck_assert_int_eq(err, 0);
    const struct append_run run = {.length = (uint32_t)event.length, .count = 1};
    struct append append = {
        .kind = kind,
        .tag = {.attempt = {.first = sent.first, .number = sent.number},
                .digest = sent.digest,
                .sent_ms = (int64_t)uptime_ms - (int64_t)sent.age_ms},
        .uptime_ms = uptime_ms,
    };
    store_be64(append.tag.attempt.lane.bytes, sent.lane);
    if (kind == APPEND_PRODUCE) {
        append.bytes = buffer_bytes(&event);
        append.runs = &run;
        append.runs_count = append.events = 1;
    }
    if (kind == APPEND_FOUND) {
        append.first = KEY_COUNTER;
        append.actor = 2;
        append.events = KEY_COUNT;
    }
    int result = fixture_submit(&fixture, &append);
    found_counter = append.first;
    found_count = append.events;
    return result;
}

#define PRODUCE(...) submit(APPEND_PRODUCE, (struct sent){__VA_ARGS__})
#define SHUT_OUT(...) submit(APPEND_SHUT_OUT, (struct sent){__VA_ARGS__})
#define HAS_KEY(...) submit(APPEND_FOUND, (struct sent){__VA_ARGS__})
#define FIND(...) submit(APPEND_FIND_TAG, (struct sent){__VA_ARGS__})

static void flood(uint64_t first_lane, uint64_t count)
{
    for (uint64_t lane = first_lane; lane < first_lane + count; lane++) {
        ck_assert_int_eq(PRODUCE(.lane = lane, .first = 1, .number = 1), 0);
    }
}

START_TEST(every_attempt_finds_the_stored_one_also_after_a_crash)
{
    start(0);
    ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = 2), 0);
    const uint64_t stored = found_counter;
    for (uint64_t number = 1; number <= 4; number++) {
        ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = number), STORE_REPEATED);
        ck_assert_uint_eq(found_counter, stored);
        ck_assert_int_eq(SHUT_OUT(.lane = 1, .first = 1, .number = number), STORE_REPEATED);
        crash_and_start(1);
    }
    ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = 5, .digest = 7), STORE_OBSOLETE);
    finish();
}
END_TEST

START_TEST(a_question_shuts_lower_attempts_out_for_good_and_a_look_does_not)
{
    start(0);
    ck_assert_int_eq(FIND(.lane = 1, .first = 1, .number = 3), 0);
    ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = 1), 0);
    ck_assert_int_eq(SHUT_OUT(.lane = 2, .first = 1, .number = 3), 0);
    crash_and_start(1);
    for (uint64_t number = 1; number <= 3; number++) {
        ck_assert_int_eq(PRODUCE(.lane = 2, .first = 1, .number = number), STORE_OBSOLETE);
    }
    ck_assert_int_eq(PRODUCE(.lane = 2, .first = 1, .number = 4), 0);
    finish();
}
END_TEST

// Otherwise its repeat is stored by a node that lacks the key, after the client's later produces.
START_TEST(a_question_finds_a_produce_that_its_local_key_has_settled)
{
    start(0);
    ck_assert_int_eq(HAS_KEY(.lane = 1, .first = 1, .number = 1), STORE_REPEATED);
    crash_and_start(1);
    ck_assert_int_eq(SHUT_OUT(.lane = 1, .first = 1, .number = 2), STORE_REPEATED);
    ck_assert_uint_eq(found_counter, KEY_COUNTER);
    ck_assert_uint_eq(found_count, KEY_COUNT);
    finish();
}
END_TEST

START_TEST(a_question_shuts_out_an_attempt_whose_local_key_is_known)
{
    start(0);
    ck_assert_int_eq(SHUT_OUT(.lane = 1, .first = 1, .number = 2), 0);
    ck_assert_int_eq(HAS_KEY(.lane = 1, .first = 1, .number = 1), STORE_OBSOLETE);
    finish();
}
END_TEST

START_TEST(a_local_key_settles_a_forgotten_lane_without_an_entry)
{
    start(FEW_LANES);
    flood(1, FEW_LANES + 1);
    ck_assert_int_eq(HAS_KEY(.lane = 1, .first = 1, .number = 2), STORE_REPEATED);
    ck_assert_uint_eq(found_counter, KEY_COUNTER);
    ck_assert_int_eq(SHUT_OUT(.lane = 1, .first = 3, .number = 4), STORE_FORGOTTEN);
    finish();
}
END_TEST

START_TEST(a_dropped_lane_is_unknown_but_a_later_one_is_not)
{
    start(FEW_LANES);
    flood(1, FEW_LANES + 1);
    for (int turn = 0; turn < 2; turn++) {
        ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = 2), STORE_FORGOTTEN);
        ck_assert_int_eq(SHUT_OUT(.lane = 1, .first = 1, .number = 3), STORE_FORGOTTEN);
        ck_assert_int_eq(PRODUCE(.lane = 2, .first = 1, .number = 2), STORE_REPEATED);
        crash_and_start(1);
    }
    uptime_ms = MINUTE_MS;
    ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = 4, .age_ms = MINUTE_MS),
                     STORE_FORGOTTEN);
    ck_assert_int_eq(PRODUCE(.lane = 100, .first = 1, .number = 2, .age_ms = 1000), 0);
    finish();
}
END_TEST

START_TEST(new_lanes_cannot_drop_one_that_shuts_an_attempt_out)
{
    start(FEW_LANES);
    for (uint64_t lane = 1; lane <= FEW_LANES; lane++) {
        ck_assert_int_eq(SHUT_OUT(.lane = lane, .first = 1, .number = 2), 0);
    }
    ck_assert_int_eq(SHUT_OUT(.lane = 99, .first = 1, .number = 2), STORE_FORGOTTEN);
    flood(100, (uint64_t)10 * FEW_LANES);
    crash_and_start(1);
    for (uint64_t lane = 1; lane <= FEW_LANES; lane++) {
        ck_assert_int_eq(PRODUCE(.lane = lane, .first = 1, .number = 1), STORE_OBSOLETE);
    }
    uptime_ms = REPEATED_LANE_KEPT_MS;
    ck_assert_int_eq(SHUT_OUT(.lane = 99, .first = 1, .number = 2), 0);
    finish();
}
END_TEST

START_TEST(a_run_without_tags_and_a_copy_forget_everything)
{
    for (int is_copy = 0; is_copy <= 1; is_copy++) {
        start(0);
        flood(1, 1);
        fixture.config.is_copy = is_copy;
        crash_and_start(is_copy ? 1 : 2);
        ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = 2), STORE_FORGOTTEN);
        ck_assert_int_eq(PRODUCE(.lane = 2, .first = 1, .number = 2), STORE_FORGOTTEN);
        flood(3, 1);
        fixture.config.is_copy = false;
        crash_and_start(1);
        ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = 3), STORE_FORGOTTEN);
        ck_assert_int_eq(PRODUCE(.lane = 3, .first = 1, .number = 2), STORE_REPEATED);
        finish();
    }
}
END_TEST

START_TEST(a_start_forgets_only_if_it_cuts_the_own_strand)
{
    for (uint16_t actor = 1; actor <= 2; actor++) {
        uint8_t key[CUT_RECORD_KEY_BYTES] = CUT_RECORD_KEY;
        const uint8_t counter[CUT_RECORD_VALUE_BYTES] = {0};
        const struct append_record cut = {bytes_of(key, sizeof key),
                                          bytes_of(counter, sizeof counter)};
        struct append append = {.kind = APPEND_RECORDS, .records = &cut, .records_count = 1};
        start(0);
        flood(1, 1);
        fixture_replicate(&fixture, 0, 1);
        store_be16(key + sizeof key - 2, actor);
        ck_assert_int_eq(fixture_submit(&fixture, &append), 0);
        crash_and_start(1);
        ck_assert_int_eq(PRODUCE(.lane = 1, .first = 1, .number = 2),
                         actor == 1 ? STORE_FORGOTTEN : STORE_REPEATED);
        finish();
    }
}
END_TEST

// More lanes than the table holds, with attempts in order and crashes between them.
START_TEST(no_produce_is_stored_twice)
{
    enum { LANES = 5 * FEW_LANES };
    struct {
        uint64_t first, number, sent_ms, stored;
    } lanes[LANES] = {0};
    uint64_t now_ms = 0;
    unsigned found = 0;
    start(FEW_LANES);
    for (size_t round = 0; round < test_rounds(5000); round++) {
        uint64_t passed_ms = random_below(&fixture.random, 20000);
        now_ms += passed_ms;
        uptime_ms += passed_ms;
        uint64_t at = random_below(&fixture.random, 1 + random_below(&fixture.random, LANES));
        lanes[at].number++;
        if (lanes[at].first == 0 || random_below(&fixture.random, 2) == 0) {
            lanes[at].first = lanes[at].number;
            lanes[at].sent_ms = now_ms;
            lanes[at].stored = 0;
        }
        int result = PRODUCE(.lane = at, .first = lanes[at].first, .number = lanes[at].number,
                             .age_ms = now_ms - lanes[at].sent_ms);
        if (result == 0) {
            ck_assert_uint_eq(lanes[at].stored, 0);
            lanes[at].stored = found_counter;
        } else if (result != STORE_FORGOTTEN) {
            ck_assert_int_eq(result, STORE_REPEATED);
            ck_assert_uint_eq(found_counter, lanes[at].stored);
            found++;
        }
        if (random_below(&fixture.random, 100) == 0) {
            crash_and_start(1);
        }
    }
    ck_assert_uint_gt(found, 0);
    finish();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log_tags");
    suite_add(suite, every_attempt_finds_the_stored_one_also_after_a_crash);
    suite_add(suite, a_question_shuts_lower_attempts_out_for_good_and_a_look_does_not);
    suite_add(suite, a_question_finds_a_produce_that_its_local_key_has_settled);
    suite_add(suite, a_question_shuts_out_an_attempt_whose_local_key_is_known);
    suite_add(suite, a_local_key_settles_a_forgotten_lane_without_an_entry);
    suite_add(suite, a_dropped_lane_is_unknown_but_a_later_one_is_not);
    suite_add(suite, new_lanes_cannot_drop_one_that_shuts_an_attempt_out);
    suite_add(suite, a_run_without_tags_and_a_copy_forget_everything);
    suite_add(suite, a_start_forgets_only_if_it_cuts_the_own_strand);
    suite_add(suite, no_produce_is_stored_twice);
    return check_main(suite);
}
