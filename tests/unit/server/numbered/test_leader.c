// The leader's service in scripted rounds: when answers leave, and how requests fail.

#include "tests/unit/check_main.h"
#include "tests/unit/server/numbered/leader_fixture.h"

static const struct produce_conditions any = {.expect = EXPECT_ANY};
static const struct leader_config generous = {0};

static void assert_outcome(const struct test_request *request, enum produce_outcome outcome)
{
    ck_assert(request->is_done);
    ck_assert_msg(request->request.error == 0, "%s", request->request.reason.text);
    ck_assert_int_eq(request->request.verdict.outcome, outcome);
}

static void assert_error(const struct test_request *request, enum wire_error error,
                         const char *text)
{
    ck_assert(request->is_done);
    ck_assert_int_eq(request->request.error, error);
    ck_assert_ptr_nonnull(strstr(request->request.reason.text, text));
}

static void assert_repeats(const struct test_request *retry, const struct test_request *first)
{
    assert_outcome(first, OUTCOME_STORED);
    assert_outcome(retry, OUTCOME_REPEATED);
    const struct produce_verdict *a = &retry->request.verdict;
    const struct produce_verdict *b = &first->request.verdict;
    ck_assert(a->first.counter == b->first.counter && a->count == b->count &&
              a->number == b->number && a->time_ms == b->time_ms);
}

START_TEST(an_idle_leader_neither_proposes_nor_reads)
{
    struct leader_fixture *fixture = fixture_new(generous);
    fixture_settle(fixture);
    ck_assert(fixture->series.round == 1 && fixture->reads_count == 0);
    fixture_free(fixture);
}
END_TEST

START_TEST(new_keys_need_no_lookup)
{
    enum { COUNT = 3 * PREPARED_TOGETHER };
    static struct test_request requests[COUNT];
    struct leader_fixture *fixture = fixture_new(generous);
    fixture->answers_probes = true;
    fixture->is_index_lazy = true;
    fixture_submit(fixture, &requests[0], "/a", 1, any, NULL);
    fixture_settle(fixture);
    uint32_t lookups = fixture->lookups_count;
    for (unsigned i = 0; i < COUNT; i++) {
        const char key[] = {(char)('0' + i / 2), '\0'};
        fixture_submit(fixture, &requests[i], "/a", 1, with_key(key), NULL);
    }
    fixture_settle(fixture);
    ck_assert_uint_eq(fixture->lookups_count, lookups);
    for (unsigned i = 0; i < COUNT; i += 2) {
        assert_repeats(&requests[i + 1], &requests[i]);
    }

    fixture_new_term(fixture, true); // its cache is empty, and the index still lacks the keys
    fixture_submit(fixture, &requests[1], "/a", 1, with_key("0"), NULL);
    fixture_settle(fixture);
    assert_repeats(&requests[1], &requests[0]);
    fixture_free(fixture);
}
END_TEST

START_TEST(answers_wait_until_a_majority_has_the_slot_in_its_logs)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct test_request stored;
    struct test_request conflict;
    fixture_submit(fixture, &stored, "/a", 2, expecting(0), NULL);
    fixture_submit(fixture, &conflict, "/a", 1, expecting(0), NULL);
    fixture_settle_reads(fixture);
    fixture_end_round(fixture); // the slot is chosen
    leader_turn(fixture->leader);
    ck_assert(!stored.is_done && !conflict.is_done && !fixture->series.may_propose);
    fixture_end_round(fixture);
    leader_turn(fixture->leader);
    assert_outcome(&stored, OUTCOME_STORED);
    assert_outcome(&conflict, OUTCOME_CONFLICT);
    ck_assert_uint_eq(conflict.request.verdict.version, 2);
    ck_assert_uint_eq(conflict.request.head.counter, stored.request.verdict.first.counter + 1);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_barrier_waits_for_a_round_that_begins_after_it)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct test_request first;
    struct test_request second;
    fixture_submit(fixture, &first, "", 0, any, NULL);
    leader_turn(fixture->leader);
    fixture_submit(fixture, &second, "", 0, any, NULL);
    fixture_end_round(fixture);
    leader_turn(fixture->leader);
    ck_assert(first.is_done && !second.is_done);
    fixture_settle(fixture);
    ck_assert(second.is_done && second.request.head.counter == fixture->series.head);
    ck_assert(fixture->events_count == 0 && fixture->reads_count == 0);
    fixture_free(fixture);
}
END_TEST

START_TEST(rows_are_fetched_in_one_read_while_a_round_is_open)
{
    struct leader_fixture *fixture = fixture_new(generous);
    fixture->is_sole_voter = true;
    struct test_request requests[3];
    fixture_submit(fixture, &requests[0], "/a", 1, any, NULL);
    fixture_settle_reads(fixture);
    fixture_submit(fixture, &requests[1], "/b", 1, with_key("k"), NULL);
    fixture_submit(fixture, &requests[2], "/c", 1, any, NULL);
    fixture_settle_reads(fixture);
    ck_assert(fixture->reads_count == 2 && fixture->events_count == 1);
    fixture_end_round(fixture);
    leader_turn(fixture->leader);
    ck_assert(requests[0].is_done && fixture->events_count == 3 && fixture->reads_count == 2);
    fixture_free(fixture);
}
END_TEST

START_TEST(retries_in_the_same_batch_get_their_first_answers)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct test_request requests[8];
    for (uint32_t i = 0; i < 8; i++) {
        uint32_t place = i % 4;
        fixture_submit(fixture, &requests[i], "/a", place + 1,
                       place == 3 ? with_key("k") : with_sequence(7, place), NULL);
    }
    fixture_settle(fixture);
    for (uint32_t i = 0; i < 4; i++) {
        assert_repeats(&requests[i + 4], &requests[i]);
    }
    ck_assert(fixture->events_count == 10 && fixture->reads_count == 1);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_new_term_waits_for_the_index_and_finds_a_repeated_pipeline)
{
    enum { DEPTH = 50 };
    struct leader_fixture *fixture = fixture_new(generous);
    static struct test_request firsts[DEPTH];
    static struct test_request retries[DEPTH];
    for (uint32_t i = 0; i < DEPTH; i++) {
        fixture_submit(fixture, &firsts[i], "/a", 2, with_sequence(0, i), NULL);
    }
    fixture_settle(fixture);
    fixture_new_term(fixture, true);
    fixture->reads_count = 0;
    for (uint32_t i = 0; i < DEPTH; i++) {
        fixture_submit(fixture, &retries[i], "/a", 2, with_sequence(0, i), NULL);
    }
    fixture_settle(fixture);
    ck_assert(!retries[0].is_done);
    fixture->index_ordinal = fixture->ordinal;
    fixture_settle(fixture);
    for (uint32_t i = 0; i < DEPTH; i++) {
        assert_repeats(&retries[i], &firsts[i]);
    }
    ck_assert_uint_eq(fixture->reads_count, 2);
    fixture_free(fixture);
}
END_TEST

START_TEST(the_cache_forgets_keys_and_producers_that_the_log_has_forgotten)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct test_request requests[4];
    fixture_submit(fixture, &requests[0], "/a", 1, with_key("k"), NULL);
    fixture_submit(fixture, &requests[1], "/a", 1, with_sequence(7, 0), NULL);
    fixture_settle(fixture);
    fixture->index_ordinal = fixture->ordinal;
    fixture->wall_ms += 600000;
    fixture_settle(fixture);
    fixture->events[0].origin.kind = fixture->events[1].origin.kind = PRODUCER_NONE;
    fixture_submit(fixture, &requests[2], "/a", 1, with_key("k"), NULL);
    fixture_submit(fixture, &requests[3], "/a", 1, with_sequence(1, 0), NULL);
    fixture_settle(fixture);
    assert_outcome(&requests[2], OUTCOME_STORED);
    assert_outcome(&requests[3], OUTCOME_STORED);
    fixture_free(fixture);
}
END_TEST

START_TEST(new_events_wait_while_the_index_is_too_far_behind)
{
    static const struct leader_config limits[] = {{.cache_bytes_max = 1000}, {.lag_events_max = 3}};
    for (size_t i = 0; i < 2; i++) {
        struct leader_fixture *fixture = fixture_new(limits[i]);
        struct test_request requests[10];
        for (int n = 0; n < 10; n++) {
            char key[] = {(char)('a' + n), 0};
            fixture_submit(fixture, &requests[n], "/a", 1, with_key(key), NULL);
        }
        fixture_settle(fixture);
        ck_assert(requests[0].is_done && !requests[5].is_done);
        for (int n = 0; n < 10; n++) {
            fixture->index_ordinal = fixture->ordinal;
            fixture_settle(fixture);
            assert_outcome(&requests[n], OUTCOME_STORED);
        }
        fixture_free(fixture);
    }
}
END_TEST

START_TEST(a_namespace_with_only_plain_events_gets_no_numbers)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct leader_chain chain = {0};
    struct test_request numbered;
    struct test_request keyed;
    struct produce_conditions once = with_key("k");
    once.expect = EXPECT_NO_NUMBER;
    fixture_submit(fixture, &numbered, PLAIN_NAME, 1, any, &chain);
    fixture_submit(fixture, &keyed, PLAIN_NAME, 1, once, &chain);
    fixture_settle(fixture);
    assert_error(&numbered, WIRE_REFUSED, "use a new namespace");
    assert_outcome(&keyed, OUTCOME_STORED);
    ck_assert(fixture->events_count == 1 && fixture->events[0].number.number == 0);
    fixture_free(fixture);
}
END_TEST

START_TEST(recent_plain_events_count_unless_the_index_is_far_behind)
{
    for (int is_far = 0; is_far <= 1; is_far++) {
        struct leader_fixture *fixture = fixture_new(generous);
        struct test_request request;
        fixture->is_index_lazy = true;
        fixture_settle(fixture);
        fixture->ordinal += is_far ? 100000 : 1;
        fixture->plain_ordinal = fixture->ordinal;
        fixture_submit(fixture, &request, PLAIN_NAME, 1, any, NULL);
        fixture_settle(fixture);
        ck_assert(request.is_done);
        ck_assert_int_eq(request.request.error, is_far ? 0 : WIRE_REFUSED);
        fixture_free(fixture);
    }
}
END_TEST

START_TEST(a_full_disk_stores_nothing_but_answers_retries)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct leader_chain chain = {0};
    struct test_request requests[4];
    fixture_submit(fixture, &requests[0], "/a", 1, with_key("k"), &chain);
    fixture_settle(fixture);
    fixture->refusal = ERR_FULL;
    fixture_submit(fixture, &requests[1], "/a", 1, with_key("k"), &chain);
    fixture_submit(fixture, &requests[2], "/a", 1, any, &chain);
    fixture_settle(fixture);
    fixture->refusal = 0;
    fixture_submit(fixture, &requests[3], "/a", 1, any, &chain);
    fixture_settle(fixture);
    assert_repeats(&requests[1], &requests[0]);
    assert_error(&requests[2], WIRE_DISK_FULL, "the disk is full");
    assert_error(&requests[3], WIRE_NO_LEADER, "an earlier request");
    ck_assert_uint_eq(fixture->events_count, 1);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_blocked_round_fails_all_requests_and_its_slot_counts_afterwards)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct test_request requests[4];
    fixture_submit(fixture, &requests[0], "/a", 1, with_key("k"), NULL);
    fixture_settle_reads(fixture);
    fixture_submit(fixture, &requests[1], "/a", 1, any, NULL);
    fixture_settle_reads(fixture);
    fixture->series.is_blocked = true;
    fixture->refusal = ERR_BUSY;
    fixture_submit(fixture, &requests[2], "/a", 0, any, NULL);
    fixture_settle_reads(fixture);
    assert_error(&requests[0], WIRE_UNKNOWN_OUTCOME, "the disk is full");
    assert_error(&requests[1], WIRE_NO_LEADER, "the disk is full");
    assert_error(&requests[2], WIRE_NO_LEADER, "the disk is full");

    fixture->series.is_blocked = false;
    fixture->refusal = 0;
    fixture->is_index_lazy = true;
    fixture_submit(fixture, &requests[3], "/a", 1, with_key("k"), NULL);
    fixture_settle_reads(fixture);
    fixture_settle(fixture);
    assert_outcome(&requests[3], OUTCOME_REPEATED);
    ck_assert_uint_eq(fixture->events_count, 1);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_failed_lookup_fails_its_requests_and_is_not_remembered)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct test_request request;
    fixture_submit(fixture, &request, "/a", 1, expecting(0), NULL);
    leader_turn(fixture->leader);
    fixture_answer_read(fixture, 0, ERR_CORRUPT);
    fixture_settle(fixture);
    assert_error(&request, WIRE_CORRUPT, "nothing was stored");
    fixture_submit(fixture, &request, "/a", 1, expecting(0), NULL);
    fixture_settle(fixture);
    assert_outcome(&request, OUTCOME_STORED);
    fixture_free(fixture);
}
END_TEST

START_TEST(only_requests_beyond_the_limit_are_busy)
{
    struct leader_fixture *fixture = fixture_new((struct leader_config){.request_bytes_max = 1});
    struct leader_chain chain = {0};
    struct test_request requests[2];
    fixture_submit(fixture, &requests[0], "/a", 1, any, &chain);
    fixture_submit(fixture, &requests[1], "/a", 1, any, &chain);
    fixture_settle(fixture);
    assert_outcome(&requests[0], OUTCOME_STORED);
    assert_error(&requests[1], WIRE_BUSY, "nothing was stored");
    fixture_free(fixture);
}
END_TEST

START_TEST(the_end_of_a_term_tells_what_may_have_been_stored)
{
    for (int is_shutdown = 0; is_shutdown <= 1; is_shutdown++) {
        struct leader_fixture *fixture = fixture_new(generous);
        struct test_request requests[4];
        fixture_submit(fixture, &requests[0], "/a", 1, any, NULL);
        fixture_settle_reads(fixture);
        fixture_submit(fixture, &requests[1], "/a", 1, any, NULL);
        leader_turn(fixture->leader);
        fixture_submit(fixture, &requests[2], "/a", 1, any, NULL);
        if (is_shutdown) {
            leader_shut_down(fixture->leader);
        } else {
            fixture->series.phase = SERIES_LEADERLESS;
        }
        fixture_submit(fixture, &requests[3], "/a", 1, any, NULL);
        leader_turn(fixture->leader);
        assert_error(&requests[0], WIRE_UNKNOWN_OUTCOME, "may or may not");
        for (int i = 1; i < 4; i++) {
            assert_error(&requests[i], WIRE_NO_LEADER, "nothing was stored");
        }
        fixture_free(fixture);
    }
}
END_TEST

START_TEST(requests_wait_while_their_term_opens)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct test_request old;
    struct test_request current;
    fixture_submit(fixture, &old, "/a", 1, any, NULL);
    fixture->series.ballot.round++;
    fixture->series.phase = SERIES_OPENING;
    fixture_submit(fixture, &current, "/a", 1, any, NULL);
    fixture_settle(fixture);
    assert_error(&old, WIRE_NO_LEADER, "has changed");
    ck_assert(!current.is_done && fixture->reads_count == 0);
    fixture->series.phase = SERIES_LEADING;
    fixture_settle(fixture);
    assert_outcome(&current, OUTCOME_STORED);
    fixture_free(fixture);
}
END_TEST

static void ignore_done(struct leader_request *request)
{
}

START_TEST(ids_lie_above_the_clocks_of_leader_and_askers)
{
    struct leader_fixture *fixture = fixture_new(generous);
    struct test_request request;
    fixture->clock = 500;
    fixture_submit(fixture, &request, "/a", 1, any, NULL);
    fixture_settle(fixture);
    ck_assert_uint_eq(request.request.verdict.first.counter, 501);
    static const uint64_t clocks[] = {900, 2 * COUNTER_JUMP_MAX};
    request.request.finished = ignore_done;
    for (size_t i = 0; i < 2; i++) {
        request.request.clock = clocks[i];
        leader_submit(fixture->leader, &request.request);
        fixture_settle(fixture);
        uint64_t counter = request.request.verdict.first.counter;
        ck_assert(counter > 900 && counter < 910);
    }
    fixture_free(fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/numbered/leader");
    suite_add(suite, an_idle_leader_neither_proposes_nor_reads);
    suite_add(suite, answers_wait_until_a_majority_has_the_slot_in_its_logs);
    suite_add(suite, a_barrier_waits_for_a_round_that_begins_after_it);
    suite_add(suite, rows_are_fetched_in_one_read_while_a_round_is_open);
    suite_add(suite, retries_in_the_same_batch_get_their_first_answers);
    suite_add(suite, a_new_term_waits_for_the_index_and_finds_a_repeated_pipeline);
    suite_add(suite, the_cache_forgets_keys_and_producers_that_the_log_has_forgotten);
    suite_add(suite, new_events_wait_while_the_index_is_too_far_behind);
    suite_add(suite, a_namespace_with_only_plain_events_gets_no_numbers);
    suite_add(suite, recent_plain_events_count_unless_the_index_is_far_behind);
    suite_add(suite, a_full_disk_stores_nothing_but_answers_retries);
    suite_add(suite, a_blocked_round_fails_all_requests_and_its_slot_counts_afterwards);
    suite_add(suite, a_failed_lookup_fails_its_requests_and_is_not_remembered);
    suite_add(suite, only_requests_beyond_the_limit_are_busy);
    suite_add(suite, the_end_of_a_term_tells_what_may_have_been_stored);
    suite_add(suite, requests_wait_while_their_term_opens);
    suite_add(suite, ids_lie_above_the_clocks_of_leader_and_askers);
    suite_add(suite, new_keys_need_no_lookup);
    return check_main(suite);
}
