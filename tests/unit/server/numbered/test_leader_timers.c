// Timers at a leader with scripted rounds and reads: every order in which setting, cancelling,
// erasing, firing and a new term can meet.

#include <stdio.h>

#include "proto/model/events/event.h"
#include "proto/model/numbered/transaction.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/numbered/leader_fixture.h"

enum { NOW = 1000, PARTS_MAX = 4 };

static unsigned reallocations_left; // the last of them fails; 0 if none does

// Linked with --wrap: buffers of our own code grow through this function.
void *__real_realloc(void *old, size_t length);
void *__wrap_realloc(void *old, size_t length);

void *__wrap_realloc(void *old, size_t length)
{
    return reallocations_left > 0 && --reallocations_left == 0 ? NULL : __real_realloc(old, length);
}

struct transaction {
    struct leader_request request;
    bool is_done;
    uint8_t steps[PARTS_MAX * 40];
    uint8_t events[512];
    uint8_t results[PARTS_MAX * STEP_RESULT_LENGTH];
};

static void transaction_done(struct leader_request *request)
{
    container_of(request, struct transaction, request)->is_done = true;
}

// The events get the tags 1, 2, 3 and so on, over the whole test. `key` may be NULL.
static void submit(struct leader_fixture *fixture, struct transaction *transaction, const char *key,
                   const struct step *parts, uint32_t count)
{
    *transaction = (struct transaction){0};
    struct buffer steps = {.data = transaction->steps, .capacity = sizeof transaction->steps};
    struct buffer events = {.data = transaction->events, .capacity = sizeof transaction->events};
    uint32_t events_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        ck_assert_int_eq(step_append(&steps, &parts[i]), 0);
        for (uint64_t j = 0; j < parts[i].count; j++, events_count++) {
            uint8_t tag[4];
            store_be32(tag, ++fixture->tags);
            ck_assert_int_eq(event_append_plain(&events, parts[i].name, bytes_of(tag, 4)), 0);
        }
    }
    transaction->request = (struct leader_request){
        .ballot = fixture->series.ballot,
        .name = parts[0].name,
        .events = buffer_bytes(&events),
        .events_count = events_count,
        .conditions = key ? with_key(key) : (struct produce_conditions){0},
        .steps = buffer_bytes(&steps),
        .steps_count = count,
        .results = transaction->results,
        .finished = transaction_done,
    };
    leader_submit(fixture->leader, &transaction->request);
}

static struct step_result result_of(const struct transaction *transaction, size_t part)
{
    ck_assert(transaction->is_done);
    ck_assert_msg(transaction->request.error == 0, "%s", transaction->request.reason.text);
    return step_result_at(bytes_of(transaction->results, sizeof transaction->results), part);
}

static struct step timer_at(const char *name, uint64_t due_ms)
{
    return (struct step){PART_TIMER, bytes_of_text(name), .count = 1, .time_ms = due_ms};
}

static struct step numbered(struct step part)
{
    part.expect = EXPECT_ANY;
    return part;
}

static struct step cancel_of(struct event_id id)
{
    return part_cancel_of(bytes_of_text("/a"), id);
}

static void submit_part(struct leader_fixture *fixture, struct transaction *transaction,
                        struct step part)
{
    submit(fixture, transaction, NULL, &part, 1);
}

static struct event_id set(struct leader_fixture *fixture, struct step part)
{
    struct transaction transaction;
    submit_part(fixture, &transaction, part);
    fixture_settle(fixture);
    ck_assert_int_eq(result_of(&transaction, 0).outcome, STEP_DONE);
    return transaction.request.verdict.first;
}

static bool cancel(struct leader_fixture *fixture, struct step part)
{
    struct transaction transaction;
    submit_part(fixture, &transaction, part);
    fixture_settle(fixture);
    return result_of(&transaction, 0).number == 1;
}

static struct leader_fixture *begin(void)
{
    struct leader_fixture *fixture = fixture_new((struct leader_config){0});
    fixture->is_index_lazy = true;
    fixture->timer_ms = NOW;
    return fixture;
}

static void pass_time(struct leader_fixture *fixture, uint64_t now_ms)
{
    fixture->timer_ms = now_ms;
    fixture->wall_ms = now_ms;
    fixture_settle(fixture);
}

// `expected` lists the users' events by their tags, each with "#" and its number if it has one.
static void assert_events(const struct leader_fixture *fixture, const char *expected)
{
    char text[256] = "";
    for (uint32_t i = 0; i < fixture->events_count; i++) {
        const struct logged *logged = &fixture->events[i];
        size_t at = strlen(text);
        if (logged->name[1] != '$') {
            snprintf(text + at, sizeof text - at, logged->number.number > 0 ? "%s%u#%u" : "%s%u",
                     at > 0 ? " " : "", logged->tag, (unsigned)logged->number.number);
        }
    }
    ck_assert_str_eq(text, expected);
}

static uint32_t count_notes(const struct leader_fixture *fixture, enum timer_note_kind kind)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < fixture->events_count; i++) {
        count += fixture->events[i].note == kind;
    }
    return count;
}

// Begins a cycle, whose read gets its answer but does not return yet.
static void read_due_timers(struct leader_fixture *fixture, uint64_t now_ms)
{
    fixture->timer_ms = now_ms;
    leader_turn(fixture->leader);
    fixture_answer_read(fixture, TIMERS_READ, 0);
    ck_assert(fixture->is_answered[TIMERS_READ]);
}

// Finishes the requests while the read of timers stays away.
static void settle_without_timers(struct leader_fixture *fixture)
{
    for (int i = 0; i < 8; i++) {
        leader_turn(fixture->leader);
        fixture_answer_read(fixture, 0, 0);
        fixture_return_read(fixture, 0);
        fixture_end_round(fixture);
    }
}

// --- Setting and firing ------------------------------------------------------------------------

START_TEST(timers_fire_once_in_the_order_of_their_places_and_never_early)
{
    struct leader_fixture *fixture = begin();
    const uint64_t times[] = {5000, 3000, 3000, 2000, 90000, 4000, 2001};
    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        set(fixture, timer_at("/a", times[i]));
    }
    ck_assert_uint_eq(leader_deadline_ms(fixture->leader), 2000 - NOW);
    pass_time(fixture, 1999);
    assert_events(fixture, "");
    pass_time(fixture, 2000);
    assert_events(fixture, "4");
    ck_assert_uint_eq(leader_deadline_ms(fixture->leader), 1);
    pass_time(fixture, 5000);
    assert_events(fixture, "4 7 2 3 6 1");
    ck_assert_uint_eq(leader_deadline_ms(fixture->leader), 10000);
    pass_time(fixture, 100000);
    assert_events(fixture, "4 7 2 3 6 1 5");
    ck_assert_uint_eq(leader_deadline_ms(fixture->leader), UINT64_MAX);
    const struct timer_counts counts = leader_timer_counts(fixture->leader);
    ck_assert(counts.set == 7 && counts.cancelled == 0 && counts.fired == 7);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_leader_reads_nothing_while_no_timer_is_due)
{
    struct leader_fixture *fixture = begin();
    pass_time(fixture, 2000);
    ck_assert_uint_eq(fixture->reads_count, 0);
    set(fixture, timer_at("/a", 50000));
    const uint32_t reads = fixture->reads_count;
    pass_time(fixture, 49999);
    ck_assert_uint_eq(fixture->reads_count, reads);
    fixture_free(fixture);
}
END_TEST

START_TEST(an_unknown_time_fires_nothing_and_is_asked_for_again)
{
    struct leader_fixture *fixture = begin();
    fixture->timer_ms = 0;
    set(fixture, timer_at("/a", 1));
    assert_events(fixture, "");
    ck_assert_uint_eq(leader_deadline_ms(fixture->leader), 500);
    pass_time(fixture, NOW);
    assert_events(fixture, "1");
    fixture_free(fixture);
}
END_TEST

START_TEST(the_parts_of_a_transaction_keep_consecutive_ids_and_a_cancel_follows_them)
{
    struct leader_fixture *fixture = begin();
    const struct event_id old = set(fixture, timer_at("/a", 2000));
    const struct step order = {PART_APPEND, bytes_of_text("/a"), .expect = EXPECT_ANY, .count = 1};
    const struct step later = {PART_TIMER, bytes_of_text("/a"), .count = 2, .number = 700};
    struct transaction transaction;
    submit(fixture, &transaction, NULL,
           (struct step[]){cancel_of(old), order, numbered(later), order}, 4);
    fixture_settle(fixture);
    ck_assert_uint_eq(transaction.request.verdict.count, 4);
    ck_assert_uint_eq(result_of(&transaction, 0).number, 1);
    ck_assert_uint_eq(result_of(&transaction, 2).time_ms, NOW + 700);
    ck_assert_uint_eq(result_of(&transaction, 3).number, 2);
    const struct logged *logged = &fixture->events[1];
    ck_assert_uint_eq(logged[0].counter, transaction.request.verdict.first.counter);
    ck_assert(logged[1].is_set && logged[2].is_set && logged[4].note == TIMER_CANCEL);
    ck_assert_uint_eq(logged[4].counter, logged[0].counter + 4);
    pass_time(fixture, 3000);
    assert_events(fixture, "2#1 5#2 3#3 4#4");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_failed_expectation_sets_and_cancels_nothing)
{
    struct leader_fixture *fixture = begin();
    const struct event_id id = set(fixture, timer_at("/a", 2000));
    const struct step check = {PART_CHECK, bytes_of_text("/b"), .expect = EXPECT_VERSION,
                               .number = 1};
    struct transaction transaction;
    submit(fixture, &transaction, NULL, (struct step[]){cancel_of(id), timer_at("/a", 1), check},
           3);
    pass_time(fixture, 1500);
    ck_assert_int_eq(result_of(&transaction, 2).outcome, STEP_CONFLICT);
    ck_assert_uint_eq(result_of(&transaction, 0).number, 0);
    pass_time(fixture, 2000);
    assert_events(fixture, "1");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_target_with_plain_events_refuses_a_numbered_timer_but_not_its_firing)
{
    struct leader_fixture *fixture = begin();
    fixture->plain_ordinal = UINT64_MAX;
    set(fixture, numbered(timer_at(PLAIN_NAME, 2000)));
    set(fixture, numbered(timer_at("/a", 2000)));
    fixture->plain_ordinal = fixture->index_ordinal;
    struct transaction transaction;
    submit_part(fixture, &transaction, numbered(timer_at(PLAIN_NAME, 2000)));
    pass_time(fixture, 2000);
    ck_assert_int_eq(result_of(&transaction, 0).outcome, STEP_PLAIN_ONLY);
    assert_events(fixture, "1 2#1");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_repeat_gets_the_first_timer_and_the_outcomes_of_its_cancels)
{
    struct leader_fixture *fixture = begin();
    const struct event_id fired = set(fixture, timer_at("/a", 1));
    const struct event_id waiting = set(fixture, timer_at("/a", 2000));
    const struct step parts[] = {timer_at("/a", 2000), cancel_of(waiting), cancel_of(fired)};
    struct transaction attempts[2];
    for (size_t i = 0; i < 2; i++) {
        submit(fixture, &attempts[i], "key", parts, 3);
        fixture_settle(fixture);
        ck_assert_uint_eq(result_of(&attempts[i], 1).number, 1);
        ck_assert_uint_eq(result_of(&attempts[i], 2).number, 0);
    }
    const struct produce_verdict *repeat = &attempts[1].request.verdict;
    ck_assert(repeat->outcome == OUTCOME_REPEATED && repeat->time_ms == 0);
    ck_assert_uint_eq(repeat->first.counter, attempts[0].request.verdict.first.counter);
    pass_time(fixture, 2000);
    assert_events(fixture, "1 3");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_repeat_finds_its_timer_also_if_both_attempts_arrive_together)
{
    const uint64_t found = TIMER_REMARK_CHECKED | TIMER_REMARK_FOUND;
    struct leader_fixture *fixture = begin();
    const struct step parts[] = {
        {PART_APPEND, bytes_of_text("/o"), .expect = EXPECT_ANY, .count = 2},
        numbered(timer_at("/a", 2000))};
    struct transaction attempts[3];
    for (size_t i = 0; i < 3; i++) {
        submit(fixture, &attempts[i], "key", parts, 2);
    }
    fixture_settle(fixture);
    ck_assert_uint_eq(result_of(&attempts[0], 1).number, 0);
    ck_assert_uint_eq(result_of(&attempts[1], 1).number, found);
    ck_assert_uint_eq(result_of(&attempts[2], 1).number, found);
    struct event_id timer = attempts[0].request.verdict.first;
    timer.counter += 2;
    ck_assert(cancel(fixture, cancel_of(timer)));
    submit(fixture, &attempts[1], "key", parts, 2);
    fixture_settle(fixture);
    ck_assert_uint_eq(result_of(&attempts[1], 1).number, found | TIMER_REMARK_CANCELLED);
    fixture_free(fixture);
}
END_TEST

static enum wire_error error_of_keyed(struct leader_fixture *fixture, const struct step *parts,
                                      size_t count)
{
    struct transaction transaction;
    submit(fixture, &transaction, "key", parts, count);
    fixture_settle(fixture);
    ck_assert(transaction.request.error || transaction.request.verdict.outcome == OUTCOME_REPEATED);
    return transaction.request.error;
}

START_TEST(the_key_of_a_timer_is_a_conflict_for_its_cancel_and_for_its_replacement)
{
    struct leader_fixture *fixture = begin();
    const struct step timer = timer_at("/a", 2000);
    struct transaction first;
    submit(fixture, &first, "key", &timer, 1);
    fixture_settle(fixture);
    const struct step move[] = {cancel_of(first.request.verdict.first), timer};
    ck_assert_int_eq(error_of_keyed(fixture, move, 2), WIRE_EXISTS);
    ck_assert_int_eq(error_of_keyed(fixture, &timer, 1), 0);
    ck_assert(cancel(fixture, move[0]));
    ck_assert_int_eq(error_of_keyed(fixture, &timer, 1), WIRE_EXISTS);
    ck_assert_int_eq(error_of_keyed(fixture, move, 2), WIRE_EXISTS);
    pass_time(fixture, 3000);
    assert_events(fixture, "");
    fixture_free(fixture);
}
END_TEST

START_TEST(an_ordinary_event_is_a_conflict_only_if_the_timer_of_its_key_is_cancelled)
{
    const struct step timer = timer_at("/a", 2000);
    const struct step plain = {PART_PLAIN, bytes_of_text("/a"), .count = 1};
    for (unsigned is_cancelled = 0; is_cancelled < 2; is_cancelled++) {
        struct leader_fixture *fixture = begin();
        struct transaction first;
        struct transaction together;
        submit(fixture, &first, "key", &timer, 1);
        submit(fixture, &together, "key", &plain, 1);
        fixture_settle(fixture);
        ck_assert(together.is_done && together.request.verdict.outcome == OUTCOME_REPEATED);
        if (is_cancelled) {
            ck_assert(cancel(fixture, cancel_of(first.request.verdict.first)));
        }
        ck_assert_int_eq(error_of_keyed(fixture, &plain, 1), is_cancelled ? WIRE_EXISTS : 0);
        pass_time(fixture, 3000);
        ck_assert_int_eq(error_of_keyed(fixture, &plain, 1), is_cancelled ? WIRE_EXISTS : 0);
        fixture_free(fixture);
    }
}
END_TEST

START_TEST(the_repeat_of_an_ordinary_event_needs_no_lookup)
{
    struct leader_fixture *fixture = begin();
    const struct step plain = {PART_PLAIN, bytes_of_text("/a"), .count = 1};
    struct transaction first;
    submit(fixture, &first, "key", &plain, 1);
    fixture_settle(fixture);
    const uint32_t lookups_count = fixture->lookups_count;
    ck_assert_int_eq(error_of_keyed(fixture, &plain, 1), 0);
    ck_assert_uint_eq(fixture->lookups_count, lookups_count);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_raise_of_over_a_minute_and_a_doubted_clock_are_remarked)
{
    struct leader_fixture *fixture = begin();
    set(fixture, timer_at("/a", 100000));
    pass_time(fixture, 100000);
    pass_time(fixture, 2000);
    const struct step parts[] = {timer_at("/a", 39999), timer_at("/a", 40000)};
    struct transaction transaction;
    submit(fixture, &transaction, NULL, parts, 2);
    fixture_settle(fixture);
    ck_assert_uint_eq(result_of(&transaction, 0).number, TIMER_REMARK_RAISED);
    ck_assert_uint_eq(result_of(&transaction, 1).number, 0);
    fixture->doubts_clock = true;
    fixture->delay_start_ms = 52000;
    struct step delayed = timer_at("/a", 0);
    delayed.number = 55000;
    submit_part(fixture, &transaction, delayed);
    fixture_settle(fixture);
    ck_assert_uint_eq(result_of(&transaction, 0).number, TIMER_REMARK_DOUBTED);
    ck_assert_uint_eq(result_of(&transaction, 0).time_ms, 107000);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_timer_is_never_set_below_the_running_cycle_or_the_position)
{
    struct leader_fixture *fixture = begin();
    struct transaction late;
    set(fixture, timer_at("/a", 3000));
    read_due_timers(fixture, 4000);
    fixture->timer_ms = 2000; // the clock is set back
    submit_part(fixture, &late, timer_at("/a", 2500));
    settle_without_timers(fixture);
    ck_assert_uint_eq(result_of(&late, 0).time_ms, 4000);
    fixture_settle(fixture);
    submit_part(fixture, &late, timer_at("/a", 2500));
    fixture_settle(fixture);
    ck_assert_uint_eq(result_of(&late, 0).time_ms, 3000);
    assert_events(fixture, "1");
    pass_time(fixture, 4000);
    assert_events(fixture, "1 3 2");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_cycle_waits_until_the_log_holds_the_newest_timer)
{
    struct leader_fixture *fixture = begin();
    struct transaction earlier;
    set(fixture, timer_at("/a", 3000));
    submit_part(fixture, &earlier, timer_at("/a", 2000));
    fixture_settle_reads(fixture);
    pass_time(fixture, 3000);
    assert_events(fixture, "2 1");
    fixture_free(fixture);
}
END_TEST

// --- Cancelling and erasing --------------------------------------------------------------------

START_TEST(a_cancel_says_whether_the_timer_will_never_fire)
{
    struct leader_fixture *fixture = begin();
    const struct event_id first = set(fixture, timer_at("/a", 2000));
    const struct event_id second = set(fixture, timer_at("/a", 2000));
    struct transaction misnamed;
    submit_part(fixture, &misnamed, part_cancel_of(bytes_of_text("/b"), first));
    fixture_settle(fixture);
    ck_assert_int_eq(misnamed.request.error, WIRE_INVALID_ARGUMENT);
    ck_assert(!cancel(fixture, cancel_of((struct event_id){.counter = 9999, .actor = SERIES})));
    struct transaction twice;
    submit(fixture, &twice, NULL, (struct step[]){cancel_of(first), cancel_of(first)}, 2);
    fixture_settle(fixture);
    ck_assert(result_of(&twice, 0).number == 1 && result_of(&twice, 1).number == 1);
    ck_assert(cancel(fixture, cancel_of(first)));
    pass_time(fixture, 2000);
    fixture_new_term(fixture, true);
    ck_assert(cancel(fixture, cancel_of(first)) && !cancel(fixture, cancel_of(second)));
    ck_assert(!cancel(fixture, part_cancel_of(bytes_of_text("/b"), second)));
    assert_events(fixture, "2");
    ck_assert_uint_eq(count_notes(fixture, TIMER_CANCEL), 1);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_cancel_finds_a_timer_that_the_log_lacked_at_its_first_lookup)
{
    struct leader_fixture *fixture = begin();
    struct transaction setting;
    submit_part(fixture, &setting, timer_at("/a", 2000));
    fixture_settle_reads(fixture);
    ck_assert(fixture->events_count == 1 && fixture->logged_count == 0);
    ck_assert(cancel(fixture, cancel_of(fixture->events[0].place.id)));
    pass_time(fixture, 2000);
    assert_events(fixture, "");
    ck_assert_uint_eq(count_notes(fixture, TIMER_FIRED), 1); // it passes the cancelled timer
    fixture_free(fixture);
}
END_TEST

START_TEST(a_cancel_after_the_read_takes_the_timer_out_of_the_batch)
{
    struct leader_fixture *fixture = begin();
    struct transaction cancels;
    const struct event_id first = set(fixture, numbered(timer_at("/a", 2000)));
    set(fixture, numbered(timer_at("/a", 2000)));
    const struct event_id third = set(fixture, numbered(timer_at("/a", 2000)));
    read_due_timers(fixture, 2000);
    submit(fixture, &cancels, NULL, (struct step[]){cancel_of(third), cancel_of(first)}, 2);
    fixture_settle(fixture);
    ck_assert(result_of(&cancels, 0).number == 1 && result_of(&cancels, 1).number == 1);
    assert_events(fixture, "2#1");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_cancel_after_the_batch_in_one_slot_comes_too_late)
{
    struct leader_fixture *fixture = begin();
    struct transaction late;
    const struct event_id id = set(fixture, timer_at("/a", 2000));
    read_due_timers(fixture, 2000);
    fixture_return_read(fixture, TIMERS_READ);
    submit_part(fixture, &late, cancel_of(id));
    leader_hold(fixture->leader, true);
    fixture_settle_reads(fixture); // the lookup finds a waiting timer
    leader_hold(fixture->leader, false);
    fixture_settle(fixture);
    ck_assert_uint_eq(result_of(&late, 0).number, 0);
    assert_events(fixture, "1");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_timer_that_is_erased_after_the_read_does_not_fire)
{
    const char *names[] = {"/a", "/b", "/c"};
    const char *expected[] = {"2 3", "1 3", "1 2"};
    for (uint32_t erased = 0; erased < 3; erased++) {
        struct leader_fixture *fixture = begin();
        for (size_t i = 0; i < 3; i++) {
            set(fixture, timer_at(names[i], 2000));
        }
        read_due_timers(fixture, 2000);
        fixture->events[erased].is_erased = true;
        fixture->erased_name = names[erased];
        fixture->removal_serial++;
        fixture_settle(fixture);
        assert_events(fixture, expected[erased]);
        ck_assert_uint_eq(count_notes(fixture, TIMER_FIRED), erased == 0 ? 1 : 2);
        fixture_free(fixture);
    }
}
END_TEST

// --- Failures ----------------------------------------------------------------------------------

// Returns false if nothing is left to do.
static bool take_one_step(struct leader_fixture *fixture)
{
    for (unsigned which = 0; which < READS_COUNT; which++) {
        if (fixture->reads[which]) {
            bool was_answered = fixture->is_answered[which];
            fixture_return_read(fixture, which);
            fixture_answer_read(fixture, which, 0);
            fixture->is_woken |= was_answered;
            return true;
        }
    }
    if (fixture->is_woken) {
        fixture->is_woken = false;
        leader_turn(fixture->leader);
        return true;
    }
    fixture->is_woken = !fixture->series.may_propose;
    fixture_end_round(fixture);
    return fixture->is_woken;
}

static struct leader_fixture *begin_with_five_due_timers(void)
{
    struct leader_fixture *fixture = begin();
    for (uint64_t i = 0; i < 5; i++) {
        set(fixture, numbered(timer_at("/a", 2005 - i)));
    }
    fixture->timer_ms = 3000;
    fixture->is_woken = true;
    return fixture;
}

#define ALL_FIVE "5#1 4#2 3#3 2#4 1#5"

START_TEST(each_timer_fires_once_wherever_the_term_ends)
{
    bool has_more = true;
    for (unsigned attempt = 0; has_more; attempt++) {
        struct leader_fixture *fixture = begin_with_five_due_timers();
        for (unsigned i = 0; i < attempt / 2; i++) {
            has_more = take_one_step(fixture);
        }
        fixture_new_term(fixture, attempt % 2 == 0);
        fixture_settle(fixture);
        assert_events(fixture, ALL_FIVE);
        fixture_free(fixture);
    }
}
END_TEST

START_TEST(a_batch_does_not_outlive_an_interruption_of_its_term)
{
    struct leader_fixture *fixture = begin();
    struct transaction cancelling;
    const struct event_id id = set(fixture, timer_at("/a", 2000));
    read_due_timers(fixture, 2000);
    fixture->series.is_blocked = true;
    leader_turn(fixture->leader);
    fixture->series.is_blocked = false;
    leader_turn(fixture->leader);
    submit_part(fixture, &cancelling, cancel_of(id));
    fixture_settle(fixture);
    assert_events(fixture, result_of(&cancelling, 0).number == 1 ? "" : "1");
    fixture_free(fixture);
}
END_TEST

START_TEST(each_timer_fires_once_whichever_allocation_fails)
{
    bool has_failed = true;
    for (unsigned failing = 1; has_failed; failing++) {
        struct leader_fixture *fixture = begin_with_five_due_timers();
        reallocations_left = failing;
        fixture_settle(fixture);
        has_failed = reallocations_left == 0;
        reallocations_left = 0;
        pass_time(fixture, 4000);
        assert_events(fixture, ALL_FIVE);
        fixture_free(fixture);
    }
}
END_TEST

START_TEST(a_full_disk_refuses_changes_and_delays_the_firing)
{
    struct leader_fixture *fixture = begin();
    struct transaction refused[2];
    const struct event_id id = set(fixture, timer_at("/a", 2000));
    read_due_timers(fixture, 2000);
    fixture->refusal = ERR_FULL;
    submit_part(fixture, &refused[0], timer_at("/a", 2000));
    submit_part(fixture, &refused[1], cancel_of(id));
    fixture_settle(fixture);
    ck_assert(refused[0].request.error == WIRE_DISK_FULL);
    ck_assert(refused[1].request.error == WIRE_DISK_FULL);
    const uint32_t reads = fixture->reads_count;
    pass_time(fixture, 5000);
    ck_assert(fixture->events_count == 1 && fixture->reads_count == reads);
    ck_assert_uint_eq(leader_deadline_ms(fixture->leader), 1000);
    fixture->refusal = 0;
    fixture_settle(fixture);
    assert_events(fixture, "1");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_failed_read_fails_only_requests_with_timers_and_is_repeated_after_a_pause)
{
    struct leader_fixture *fixture = begin();
    struct transaction setting;
    struct test_request produce;
    set(fixture, timer_at("/a", 2000));
    fixture_new_term(fixture, true);
    submit_part(fixture, &setting, timer_at("/a", 2000));
    fixture_submit(fixture, &produce, "/b", 1, expecting(0), NULL);
    fixture->timer_ms = 2000;
    leader_turn(fixture->leader);
    fixture_answer_read(fixture, TIMERS_READ, ERR_CORRUPT);
    fixture_settle(fixture);
    ck_assert(setting.is_done && setting.request.error == WIRE_CORRUPT);
    assert_events(fixture, "3#1");
    ck_assert_uint_eq(leader_deadline_ms(fixture->leader), 1000);
    pass_time(fixture, 2000);
    assert_events(fixture, "3#1 1");
    fixture_free(fixture);
}
END_TEST

START_TEST(the_rows_of_cancels_are_freed_once_the_index_has_them)
{
    struct leader_fixture *fixture = begin();
    ck_assert(cancel(fixture, cancel_of(set(fixture, timer_at("/a", 900000)))));
    ck_assert_uint_eq(fixture->leader->cache.rows_count, 1);
    pass_time(fixture, 100000);
    ck_assert_uint_eq(fixture->leader->cache.rows_count, 0);
    fixture_free(fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leader_timers");
    suite_add(suite, timers_fire_once_in_the_order_of_their_places_and_never_early);
    suite_add(suite, a_leader_reads_nothing_while_no_timer_is_due);
    suite_add(suite, an_unknown_time_fires_nothing_and_is_asked_for_again);
    suite_add(suite, the_parts_of_a_transaction_keep_consecutive_ids_and_a_cancel_follows_them);
    suite_add(suite, a_failed_expectation_sets_and_cancels_nothing);
    suite_add(suite, a_target_with_plain_events_refuses_a_numbered_timer_but_not_its_firing);
    suite_add(suite, a_repeat_gets_the_first_timer_and_the_outcomes_of_its_cancels);
    suite_add(suite, a_repeat_finds_its_timer_also_if_both_attempts_arrive_together);
    suite_add(suite, the_key_of_a_timer_is_a_conflict_for_its_cancel_and_for_its_replacement);
    suite_add(suite, an_ordinary_event_is_a_conflict_only_if_the_timer_of_its_key_is_cancelled);
    suite_add(suite, the_repeat_of_an_ordinary_event_needs_no_lookup);
    suite_add(suite, a_raise_of_over_a_minute_and_a_doubted_clock_are_remarked);
    suite_add(suite, a_timer_is_never_set_below_the_running_cycle_or_the_position);
    suite_add(suite, a_cycle_waits_until_the_log_holds_the_newest_timer);
    suite_add(suite, a_cancel_says_whether_the_timer_will_never_fire);
    suite_add(suite, a_cancel_finds_a_timer_that_the_log_lacked_at_its_first_lookup);
    suite_add(suite, a_cancel_after_the_read_takes_the_timer_out_of_the_batch);
    suite_add(suite, a_cancel_after_the_batch_in_one_slot_comes_too_late);
    suite_add(suite, a_timer_that_is_erased_after_the_read_does_not_fire);
    suite_add(suite, each_timer_fires_once_wherever_the_term_ends);
    suite_add(suite, a_batch_does_not_outlive_an_interruption_of_its_term);
    suite_add(suite, each_timer_fires_once_whichever_allocation_fails);
    suite_add(suite, a_full_disk_refuses_changes_and_delays_the_firing);
    suite_add(suite, a_failed_read_fails_only_requests_with_timers_and_is_repeated_after_a_pause);
    suite_add(suite, the_rows_of_cancels_are_freed_once_the_index_has_them);
    return check_main(suite);
}
