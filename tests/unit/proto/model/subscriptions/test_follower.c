// The states of followers, and the bytes of their notes and rows.

#include "proto/model/subscriptions/follower.h"

#include "proto/model/subscriptions/checkpoint_tail.h"
#include "tests/unit/check_main.h"

START_TEST(the_first_state_that_matches_wins)
{
    static const struct {
        const char *reason;
        const char *state;
        bool is_behind;
        enum follower_phase phase;
        bool is_stalled;
    } CASES[] = {
        {"full", "stuck", true, FOLLOWER_SILENT, true},
        {"full", "stuck", false, FOLLOWER_ENDED, true},
        {"", "silent", true, FOLLOWER_SILENT, true},
        {"", "behind", true, FOLLOWER_UNHEARD, true},
        {"", "behind", true, FOLLOWER_RUNNING, true},
        {"", "unknown", false, FOLLOWER_UNHEARD, false},
        {"", "away", false, FOLLOWER_ENDED, false},
        {"", "ok", false, FOLLOWER_RUNNING, false},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct follower_row row = {.reason = bytes_of_text(CASES[i].reason)};
        follower_row_judge(&row, CASES[i].phase, (struct bytes){0}, CASES[i].is_behind);
        ck_assert_msg(bytes_equal(row.state, bytes_of_text(CASES[i].state)), "case %zu", i);
        ck_assert_int_eq(row.is_stalled, CASES[i].is_stalled);
    }
}
END_TEST

START_TEST(failing_ranks_between_silent_and_behind)
{
    const struct bytes failure = bytes_of_text("exit status 1");
    struct follower_row row = {0};
    follower_row_judge(&row, FOLLOWER_SILENT, failure, true);
    ck_assert(bytes_equal(row.state, bytes_of_text("silent")) && row.reason.length == 0);
    follower_row_judge(&row, FOLLOWER_ENDED, failure, true);
    ck_assert(bytes_equal(row.state, bytes_of_text("failing")) && row.is_stalled);
    ck_assert(bytes_equal(row.reason, failure));
}
END_TEST

START_TEST(failing_takes_several_failures_and_the_timeout)
{
    struct follower_failures failures = {.count = 1, .first_ms = 100};
    ck_assert(!follower_is_failing(&failures, 9000, 60));
    failures.count++;
    ck_assert(!follower_is_failing(&failures, 99, 60) && !follower_is_failing(&failures, 159, 60));
    ck_assert(follower_is_failing(&failures, 160, 60));
}
END_TEST

START_TEST(a_workers_note_follows_the_runs_of_a_tail_without_its_reasons)
{
    const struct follower_note note = {.phase = FOLLOWER_ENDED,
                                       .reason = bytes_of_text("ada"),
                                       .skipped = 1,
                                       .failures = {2, 3, 4, bytes_of_text("ada")}};
    const struct recorded_run run = {.first = {.counter = 1, .actor = 1}, .count = 1};
    struct buffer out = {0};
    struct follower_note read;
    ck_assert_int_eq(tail_begin(&(struct tail_head){0}, &out), 0);
    ck_assert_int_eq(tail_append(&run, &out), 0);
    tail_end(&out, 0);
    ck_assert_uint_eq(tail_rest(buffer_bytes(&out)).length, 0);
    ck_assert_int_eq(follower_note_encode(&note, &out), 0);
    ck_assert(follower_note_decode(tail_rest(buffer_bytes(&out)), &read));
    ck_assert(read.phase == FOLLOWER_ENDED && read.skipped == 1 && read.failures.count == 2);
    ck_assert(read.failures.first_ms == 3 && read.failures.last_ms == 4);
    ck_assert_uint_eq(read.failures.reason.length, 0);
    ck_assert_ptr_null(memmem(out.data, out.length, "ada", 3));
    buffer_deinit(&out);
}
END_TEST

START_TEST(a_reason_becomes_one_line_of_utf8)
{
    static const char DIRTY[] = "x\0y\n\xff\xc2\x9b\xc3\xa4\xc3";
    uint8_t room[FOLLOWER_REASON_BYTES_MAX];
    struct bytes clean = follower_clean_reason(bytes_of(DIRTY, sizeof DIRTY - 1), room);
    ck_assert(bytes_equal(clean, bytes_of_text("x y ? \xc3\xa4?")));
}
END_TEST

START_TEST(a_note_has_the_published_bytes_and_is_no_tail_of_attempts)
{
    static const uint8_t BYTES[] = {0x80, 3, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 7, 0, 2, 'n', 'o'};
    const struct bytes whole = bytes_of(BYTES, sizeof BYTES);
    struct follower_note note;
    struct buffer out = {0};
    struct tail_head head;
    struct bytes runs;
    for (size_t length = 0; length < sizeof BYTES; length++) {
        ck_assert(!follower_note_decode(bytes_of(BYTES, length), &note));
    }
    ck_assert(follower_note_decode(whole, &note));
    ck_assert(note.phase == FOLLOWER_SILENT && note.heard_ms == 258 && note.behind_ms == 7);
    ck_assert_int_eq(follower_note_encode(&note, &out), 0);
    ck_assert(bytes_equal(note.reason, bytes_of_text(FOLLOWER_TEXT_STUCK)));
    ck_assert_mem_eq(out.data, BYTES, 15);
    ck_assert_uint_eq(out.data[15], note.reason.length);
    ck_assert(bytes_equal(bytes_of(out.data + 16, out.length - 16), note.reason));
    ck_assert(!tail_open(whole, &head, &runs));
    buffer_deinit(&out);
}
END_TEST

START_TEST(a_row_may_grow_but_not_be_cut)
{
    const struct follower_row row = {
        .name = bytes_of_text("mail"),
        .reason = bytes_of_text("full"),
        .parked = 4,
        .is_parked_partial = true,
    };
    struct follower_row read;
    struct buffer out = {0};
    ck_assert_int_eq(follower_row_encode(&row, &out), 0);
    for (size_t length = 0; length < out.length; length++) {
        ck_assert_int_eq(follower_row_decode(bytes_of(out.data, length), &read), ERR_INVALID);
    }
    ck_assert_int_eq(buffer_append(&out, bytes_of_text("later")), 0);
    ck_assert_int_eq(follower_row_decode(buffer_bytes(&out), &read), 0);
    ck_assert(bytes_equal(read.name, row.name) && bytes_equal(read.reason, row.reason));
    ck_assert(read.parked == 4 && read.is_parked_partial && !read.is_lag_partial);
    buffer_deinit(&out);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("follower");
    suite_add(suite, the_first_state_that_matches_wins);
    suite_add(suite, failing_ranks_between_silent_and_behind);
    suite_add(suite, failing_takes_several_failures_and_the_timeout);
    suite_add(suite, a_workers_note_follows_the_runs_of_a_tail_without_its_reasons);
    suite_add(suite, a_reason_becomes_one_line_of_utf8);
    suite_add(suite, a_note_has_the_published_bytes_and_is_no_tail_of_attempts);
    suite_add(suite, a_row_may_grow_but_not_be_cut);
    return check_main(suite);
}
