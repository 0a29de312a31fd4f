// Trims at a leader with scripted rounds: the cases that depend on timing or on failures.
// tests/integration/numbered/test_trimming.py checks the results of steps.

#include <stdio.h>

#include "proto/model/removal/removal.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/numbered/leader_fixture.h"

static const struct produce_conditions any = {.expect = EXPECT_ANY};
static unsigned reallocations_left; // the last of them fails; 0 if none does

// Linked with --wrap: buffers of our own code grow through this function.
void *__real_realloc(void *old, size_t length);
void *__wrap_realloc(void *old, size_t length);

void *__wrap_realloc(void *old, size_t length)
{
    return reallocations_left > 0 && --reallocations_left == 0 ? NULL : __real_realloc(old, length);
}

struct trim {
    struct leader_request request;
    bool is_done;
    uint8_t steps[64];
    uint8_t result[STEP_RESULT_LENGTH];
};

static void trim_done(struct leader_request *request)
{
    container_of(request, struct trim, request)->is_done = true;
}

static void submit_step(struct leader_fixture *fixture, struct trim *trim, struct step step)
{
    *trim = (struct trim){0};
    struct buffer steps = {.data = trim->steps, .capacity = sizeof trim->steps};
    ck_assert_int_eq(step_append(&steps, &step), 0);
    trim->request = (struct leader_request){
        .ballot = fixture->series.ballot,
        .steps = buffer_bytes(&steps),
        .steps_count = 1,
        .results = trim->result,
        .finished = trim_done,
    };
    leader_submit(fixture->leader, &trim->request);
}

static void submit_trim_of(struct leader_fixture *fixture, struct trim *trim, const char *name,
                           uint64_t keep)
{
    submit_step(fixture, trim,
                (struct step){STEP_TRIM_LENGTH, bytes_of_text(name), .number = keep});
}

static void submit_trim(struct leader_fixture *fixture, struct trim *trim, uint64_t keep)
{
    submit_trim_of(fixture, trim, "/a", keep);
}

static void assert_trimmed(const struct trim *trim, uint64_t count)
{
    ck_assert(trim->is_done);
    ck_assert_msg(trim->request.error == 0, "%s", trim->request.reason.text);
    ck_assert_uint_eq(step_result_at(bytes_of(trim->result, STEP_RESULT_LENGTH), 0).number, count);
}

// Returns a leader whose first slot, with four events, is chosen but not yet in its log.
static struct leader_fixture *begin_with_chosen_slot(struct test_request *append)
{
    struct leader_fixture *fixture = fixture_new((struct leader_config){0});
    fixture->is_index_lazy = true;
    fixture_submit(fixture, append, "/a", 4, any, NULL);
    fixture_settle_reads(fixture);
    fixture_end_round(fixture);
    ck_assert_uint_lt(fixture->logged_count, fixture->chosen_count);
    return fixture;
}

START_TEST(a_trim_waits_until_the_index_can_have_its_boundary)
{
    struct test_request append;
    struct trim trim;
    struct leader_fixture *fixture = begin_with_chosen_slot(&append);
    submit_trim(fixture, &trim, 9); // loads the trimmed numbers, from an index that has no runs yet
    fixture_settle(fixture);
    fixture_submit(fixture, &append, "/a", 4, any, NULL);
    fixture_settle_reads(fixture);
    fixture_end_round(fixture);
    submit_trim(fixture, &trim, 1);
    fixture_settle(fixture);
    assert_trimmed(&trim, 7);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_trim_fails_with_its_lookup_and_the_next_one_asks_again)
{
    struct test_request append;
    struct trim trim;
    struct leader_fixture *fixture = begin_with_chosen_slot(&append);
    fixture_settle(fixture);
    submit_trim(fixture, &trim, 1);
    leader_turn(fixture->leader);
    fixture_answer_read(fixture, 0, ERR_CORRUPT);
    fixture_settle(fixture);
    ck_assert(trim.is_done && trim.request.error == WIRE_CORRUPT);
    submit_trim(fixture, &trim, 1);
    fixture_settle(fixture);
    assert_trimmed(&trim, 3);
    fixture_free(fixture);
}
END_TEST

// All other writes wait for these reads.
START_TEST(the_first_trims_of_many_namespaces_share_their_reads)
{
    enum { NAMES = 300 };
    static struct test_request appends[NAMES];
    static struct trim trims[NAMES];
    struct leader_fixture *fixture = fixture_new((struct leader_config){0});
    fixture->is_index_lazy = true;
    for (unsigned i = 0; i < NAMES; i++) {
        char name[TEXT_BYTES_MAX];
        (void)snprintf(name, sizeof name, "/%u", i);
        fixture_submit(fixture, &appends[i], name, 2 + i % 3, any, NULL);
    }
    fixture_settle(fixture);
    uint32_t reads_before = fixture->reads_count;
    for (unsigned i = 0; i < NAMES; i++) {
        submit_trim_of(fixture, &trims[i], appends[i].name, 1);
    }
    fixture_settle(fixture);
    for (unsigned i = 0; i < NAMES; i++) {
        assert_trimmed(&trims[i], 1 + i % 3);
    }
    ck_assert_uint_lt(fixture->reads_count - reads_before, 20);
    fixture_free(fixture);
}
END_TEST

START_TEST(trims_that_waiting_appends_cause_share_their_reads)
{
    enum { NAMES = 100 };
    static struct test_request appends[NAMES];
    static struct trim trims[NAMES];
    static struct test_request later[NAMES];
    struct leader_fixture *fixture = fixture_new((struct leader_config){0});
    fixture->is_index_lazy = true;
    for (unsigned i = 0; i < NAMES; i++) {
        char name[TEXT_BYTES_MAX];
        (void)snprintf(name, sizeof name, "/%u", i);
        fixture_submit(fixture, &appends[i], name, 2, any, NULL);
    }
    fixture_settle(fixture);
    fixture_new_term(fixture, true);
    uint32_t reads_before = fixture->reads_count;
    for (unsigned i = 0; i < NAMES; i++) {
        fixture_submit(fixture, &later[i], appends[i].name, 1, any, NULL);
        submit_trim_of(fixture, &trims[i], appends[i].name, 2);
    }
    fixture_settle(fixture);
    for (unsigned i = 0; i < NAMES; i++) {
        assert_trimmed(&trims[i], 1);
    }
    ck_assert_uint_lt(fixture->reads_count - reads_before, 10);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_maximum_length_reads_runs_only_when_it_is_exceeded)
{
    static const struct {
        uint64_t keep;
        uint32_t lookups;
    } cases[] = {{4, 1}, {3, 2}, {0, 1}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct test_request append;
        struct trim trim;
        struct leader_fixture *fixture = begin_with_chosen_slot(&append);
        fixture_settle(fixture);
        fixture_new_term(fixture, true);
        fixture->lookups_count = 0;
        submit_trim(fixture, &trim, cases[i].keep);
        fixture_settle(fixture);
        assert_trimmed(&trim, 4 - cases[i].keep);
        ck_assert_uint_eq(fixture->lookups_count, cases[i].lookups);
        fixture_free(fixture);
    }
}
END_TEST

// The cache of this leader holds the rows of about a hundred namespaces.
enum { SMALL_CACHE_BYTES = 64 * 1024, CROWD_NAMES = 200 };

// Appends an event to many namespaces, with a trim that takes nothing. Returns the lookups needed.
static uint32_t append_to_crowd(struct leader_fixture *fixture, uint64_t version)
{
    uint32_t lookups_before = fixture->lookups_count;
    for (unsigned i = 0; i < CROWD_NAMES; i++) {
        struct test_request append;
        struct trim trim;
        char name[TEXT_BYTES_MAX];
        (void)snprintf(name, sizeof name, "/%u", i);
        fixture_submit(fixture, &append, name, 1, expecting(version), NULL);
        submit_trim_of(fixture, &trim, name, 1000);
        fixture_settle(fixture);
        ck_assert_int_eq(append.request.error, 0);
        ck_assert_uint_eq(append.request.verdict.number, version + 1);
        assert_trimmed(&trim, 0);
    }
    return fixture->lookups_count - lookups_before;
}

START_TEST(an_evicted_namespace_needs_no_lookup_until_it_is_trimmed_or_the_term_ends)
{
    struct leader_fixture *fixture =
        fixture_new((struct leader_config){.cache_bytes_max = SMALL_CACHE_BYTES});
    fixture->is_index_lazy = true;
    ck_assert_uint_ge(append_to_crowd(fixture, 0), CROWD_NAMES);
    ck_assert_uint_eq(append_to_crowd(fixture, 1), 0);
    ck_assert_uint_eq(append_to_crowd(fixture, 2), 0);

    struct trim trim;
    submit_trim_of(fixture, &trim, "/0", 1);
    fixture_settle(fixture);
    assert_trimmed(&trim, 2);
    ck_assert_uint_eq(append_to_crowd(fixture, 3), 0);
    ck_assert_uint_eq(append_to_crowd(fixture, 4), 1);

    fixture_new_term(fixture, true);
    ck_assert_uint_ge(append_to_crowd(fixture, 5), CROWD_NAMES);
    fixture_free(fixture);
}
END_TEST

// Returns the lookups that the trim needed.
static uint32_t trim_approximately(struct leader_fixture *fixture, uint64_t keep, uint64_t expected)
{
    uint32_t lookups_before = fixture->lookups_count;
    struct trim trim;
    submit_step(fixture, &trim,
                (struct step){STEP_TRIM_LENGTH, bytes_of_text("/a"), .number = keep,
                              .is_approximate = true});
    fixture_settle(fixture);
    assert_trimmed(&trim, expected);
    return fixture->lookups_count - lookups_before;
}

START_TEST(an_evicted_namespace_needs_no_lookup_between_its_approximate_trims)
{
    struct leader_fixture *fixture =
        fixture_new((struct leader_config){.cache_bytes_max = SMALL_CACHE_BYTES});
    fixture->is_index_lazy = true;
    for (unsigned i = 0; i < 75; i++) {
        struct test_request append;
        fixture_submit(fixture, &append, "/a", 4, any, NULL);
        fixture_settle(fixture);
    }
    trim_approximately(fixture, 150, 150);
    append_to_crowd(fixture, 0);
    ck_assert_uint_eq(trim_approximately(fixture, 51, 0), 0);
    append_to_crowd(fixture, 1);
    ck_assert_uint_eq(trim_approximately(fixture, 50, 100), 1);
    fixture_free(fixture);
}
END_TEST

// Returns false once the trim needs fewer reallocations than that.
static bool trim_with_failure(unsigned reallocation)
{
    struct test_request appends[3];
    struct trim trim;
    struct leader_fixture *fixture = begin_with_chosen_slot(&appends[0]);
    submit_trim(fixture, &trim, 3); // makes the leader fetch and keep the runs
    fixture_settle(fixture);
    fixture_submit(fixture, &appends[1], "/a", 4, any, NULL);
    fixture_settle_reads(fixture);
    fixture_end_round(fixture);
    submit_trim(fixture, &trim, 1);
    reallocations_left = reallocation;
    leader_turn(fixture->leader);
    bool has_failed = reallocations_left == 0;
    reallocations_left = 0;
    fixture_submit(fixture, &appends[2], "/a", 1, any, NULL);
    fixture_settle(fixture);
    ck_assert(trim.is_done);
    ck_assert_int_eq(trim.request.error, has_failed ? WIRE_BUSY : 0);
    ck_assert_uint_eq(appends[2].request.verdict.number, 9);
    fixture_free(fixture);
    return has_failed;
}

START_TEST(numbers_continue_after_a_removal_found_no_memory)
{
    unsigned reallocation = 1;
    while (trim_with_failure(reallocation)) {
        reallocation++;
    }
    ck_assert_uint_gt(reallocation, 3);
}
END_TEST

START_TEST(trims_slow_down_while_the_sweep_is_far_behind)
{
    struct test_request append;
    struct trim trim = {.is_done = true};
    struct leader_fixture *fixture = begin_with_chosen_slot(&append);
    fixture_settle(fixture);
    fixture->removals_pending = 1000000;
    for (unsigned i = 0; i < 1000 && trim.is_done; i++) {
        fixture_submit(fixture, &append, "/a", 1, any, NULL);
        submit_trim(fixture, &trim, 4);
        fixture_settle(fixture);
    }
    ck_assert(!trim.is_done);
    fixture->wall_ms += 100;
    fixture_settle(fixture);
    assert_trimmed(&trim, 1);
    fixture_free(fixture);
}
END_TEST

static void assert_position(const struct leader_fixture *fixture, uint64_t end, bool is_vague)
{
    struct removal removal;
    ck_assert_int_eq(removal_decode(buffer_bytes(&fixture->removal), &removal), 0);
    ck_assert_uint_eq(version_vector_get(&removal.position.vector, SERIES), end);
    ck_assert_int_eq(trimmed_is_floor_vague(removal.trimmed, &removal.position), is_vague);
    removal_deinit(&removal);
}

START_TEST(a_trim_that_ends_at_a_removed_event_says_that_its_end_is_vague)
{
    struct test_request append;
    struct trim trim;
    struct leader_fixture *fixture = begin_with_chosen_slot(&append);
    fixture_settle(fixture);
    fixture->forgotten = 2;
    submit_trim(fixture, &trim, 2);
    fixture_settle(fixture);
    assert_position(fixture, fixture->events[2].counter - 1, true);
    submit_trim(fixture, &trim, 1);
    fixture_settle(fixture);
    assert_position(fixture, fixture->events[2].counter, false);
    fixture_free(fixture);
}
END_TEST

static void run_step_at(struct leader_fixture *fixture, enum step_kind kind, uint64_t number)
{
    struct trim trim;
    uint64_t time_ms = fixture->events[number - 1].number.time_ms;
    submit_step(fixture, &trim,
                (struct step){kind, bytes_of_text("/a"), .number = number, .time_ms = time_ms});
    fixture_settle(fixture);
    ck_assert(trim.is_done && trim.request.error == 0);
}

static struct trimming *trimming_of(struct leader_fixture *fixture)
{
    struct cached_key key = {.kind = CACHED_VERSION, .name = bytes_of_text("/a")};
    struct cached_row *row = row_cache_get(&fixture->leader->cache, &key);
    struct trimming *trimming = row->trimming;
    row_cache_unref(&fixture->leader->cache, row);
    return trimming;
}

// The sweep drops the stored gaps that the position of a trim covers.
START_TEST(a_vague_end_of_a_trim_stays_below_the_next_gap)
{
    struct test_request append;
    struct trim trim;
    struct leader_fixture *fixture = begin_with_chosen_slot(&append);
    fixture_settle(fixture);
    run_step_at(fixture, STEP_DELETE, 3);
    fixture->forgotten = 3;
    struct number_runs *runs = &trimming_of(fixture)->runs;
    buffer_clear(&runs->rows); // the leader must read the runs again
    runs->first = runs->last = 0;
    submit_trim(fixture, &trim, 2);
    fixture_settle(fixture);
    assert_trimmed(&trim, 1);
    const struct trimmed *trimmed = &trimming_of(fixture)->trimmed;
    ck_assert(trimmed->is_floor_vague);
    ck_assert_uint_eq(trimmed->floor_counter + 1, fixture->events[2].counter - 1);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_trim_keeps_its_bound_if_stored_gaps_are_lost)
{
    struct test_request append;
    struct leader_fixture *fixture = begin_with_chosen_slot(&append);
    fixture_settle(fixture);
    run_step_at(fixture, STEP_TRIM_BEFORE, 2);
    trimming_of(fixture)->trimmed.gap_numbers = 1; // only the total still knows of a deleted number
    run_step_at(fixture, STEP_TRIM_BEFORE, 4);
    assert_position(fixture, fixture->events[2].counter, false);
    fixture_free(fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leader_steps");
    suite_add(suite, a_trim_waits_until_the_index_can_have_its_boundary);
    suite_add(suite, a_trim_fails_with_its_lookup_and_the_next_one_asks_again);
    suite_add(suite, the_first_trims_of_many_namespaces_share_their_reads);
    suite_add(suite, trims_that_waiting_appends_cause_share_their_reads);
    suite_add(suite, a_maximum_length_reads_runs_only_when_it_is_exceeded);
    suite_add(suite, an_evicted_namespace_needs_no_lookup_until_it_is_trimmed_or_the_term_ends);
    suite_add(suite, an_evicted_namespace_needs_no_lookup_between_its_approximate_trims);
    suite_add(suite, numbers_continue_after_a_removal_found_no_memory);
    suite_add(suite, trims_slow_down_while_the_sweep_is_far_behind);
    suite_add(suite, a_trim_that_ends_at_a_removed_event_says_that_its_end_is_vague);
    suite_add(suite, a_vague_end_of_a_trim_stays_below_the_next_gap);
    suite_add(suite, a_trim_keeps_its_bound_if_stored_gaps_are_lost);
    return check_main(suite);
}
