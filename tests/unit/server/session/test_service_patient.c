// Patient produces share commits: when they start one of their own, and what takes them along.

#include "server/session/service_state.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { BUDGET = 100, WAIT_MS = 200 };

static struct node_fixture fixture;
static struct client client;
static uint64_t last_id;

static void submit(size_t length, bool is_patient)
{
    static const uint8_t DATA[4096];
    struct buffer event = {0};
    ck_assert_int_eq(event_append_plain(&event, bytes_of_text("/a"), bytes_of(DATA, length)), 0);
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = ++last_id,
        .produce = {.events = buffer_bytes(&event), .events_count = 1, .is_patient = is_patient}};
    client_submit(&client, &request);
    buffer_deinit(&event);
}

static void produce(size_t length, bool is_patient)
{
    submit(length, is_patient);
    client_run(&client);
}

static void pass_ms(int64_t ms)
{
    node_pass_ms(&fixture, ms);
    client_run(&client);
}

static uint64_t commits(void)
{
    struct store_status status;
    store_status(fixture.log.store, &status);
    return status.commits;
}

static void spend_budget(void)
{
    for (unsigned i = 0; i < BUDGET; i++) {
        produce(10, true);
        ck_assert_uint_eq(client.answers_count, last_id);
    }
}

// Ends with one produce that waits.
static void begin(void)
{
    last_id = 0;
    node_fixture_init(&fixture, 1);
    client_open(&client, &fixture);
    spend_budget();
    produce(10, true);
    ck_assert_uint_eq(client.answers_count, BUDGET);
}

// All produces must be stored, in their order.
static void end(void)
{
    ck_assert_uint_eq(client.answers_count, last_id);
    for (size_t i = 0; i < client.answers_count; i++) {
        const struct answer_copy *answer = &client.answers[i];
        ck_assert_uint_eq(answer->id, i + 1);
        ck_assert_uint_eq(answer->kind, REPLY_PRODUCED);
        ck_assert(i == 0 || answer->produced.first.counter > answer[-1].produced.first.counter);
    }
    client_close(&client);
    node_fixture_deinit(&fixture);
}

START_TEST(a_steady_trickle_gets_five_commits_a_second_and_waits_at_most_200_ms)
{
    begin();
    uint64_t before = commits();
    for (unsigned i = 0; i < 200; i++) {
        pass_ms(50);
        ck_assert_uint_ge(client.answers_count + WAIT_MS / 50 - 1, last_id);
        produce(10, true);
    }
    ck_assert_uint_eq(commits() - before, 50);
    pass_ms(WAIT_MS - 1);
    ck_assert_uint_eq(client.answers_count, last_id - 1);
    pass_ms(1);
    ck_assert_int_eq(service_deadline(fixture.service).ns, INSTANT_NEVER.ns);
    end();
}
END_TEST

START_TEST(a_long_rest_refills_the_budget_only_to_its_size)
{
    begin();
    pass_ms(WAIT_MS);
    pass_ms(3600 * 1000);
    spend_budget();
    produce(10, true);
    ck_assert_uint_eq(client.answers_count, last_id - 1);
    pass_ms(WAIT_MS);
    end();
}
END_TEST

START_TEST(four_kib_start_a_commit)
{
    begin();
    produce(4000, true);
    ck_assert_uint_eq(client.answers_count, BUDGET);
    produce(100, true);
    end();
}
END_TEST

START_TEST(an_ordinary_produce_takes_them_along)
{
    begin();
    uint64_t before = commits();
    submit(10, true);
    produce(10, false);
    ck_assert_uint_eq(commits() - before, 1);
    end();
}
END_TEST

START_TEST(they_join_the_commit_of_another_port)
{
    begin();
    uint64_t before = commits();
    struct append promise = {.kind = APPEND_PROMISE};
    store_append(fixture.log.port, &promise);
    store_port_flush(fixture.log.port);
    produce(10, true);
    ck_assert_uint_eq(commits() - before, 1);
    store_port_refresh(fixture.log.port);
    ck_assert_ptr_eq(store_port_take_append(fixture.log.port), &promise);
    end();
}
END_TEST

START_TEST(a_stop_commits_them)
{
    begin();
    if (_i == 0) {
        service_shut_down(fixture.service);
    } else {
        store_interrupt(fixture.log.store);
    }
    client_run(&client);
    end();
}
END_TEST

// A loop may claim a commit only after a quick one, so this repeats until the machine was quick.
static struct claim claim_after_quick_commit(void)
{
    for (unsigned i = 0; i < 1000; i++) {
        submit(10, false);
        struct claim claim = service_turn_or_claim(fixture.service, fixture.now, false);
        if (claim.service) {
            return claim;
        }
        store_wait_commit(fixture.log.store);
        ck_assert(store_run_commit(fixture.log.store));
        submit(10, true);
        ck_assert_ptr_null(service_turn_or_claim(fixture.service, fixture.now, false).service);
        ck_assert(!store_step_commit(fixture.log.store, fixture.log.now_ms));
        if (i % 2 == 1) { // the next commit is alone, which a claim needs too
            produce(10, false);
        }
    }
    ck_abort_msg("no commit was claimed");
}

START_TEST(a_loop_claims_no_commit_for_them_and_takes_them_along_in_its_next)
{
    begin();
    struct claim claim = claim_after_quick_commit();
    claim_run(&claim);
    ck_assert(!store_step_commit(fixture.log.store, fixture.log.now_ms));
    client_run(&client);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("service_patient");
    suite_add(suite, a_steady_trickle_gets_five_commits_a_second_and_waits_at_most_200_ms);
    suite_add(suite, a_long_rest_refills_the_budget_only_to_its_size);
    suite_add(suite, four_kib_start_a_commit);
    suite_add(suite, an_ordinary_produce_takes_them_along);
    suite_add(suite, they_join_the_commit_of_another_port);
    suite_add_loop(suite, a_stop_commits_them, 0, 2);
    suite_add(suite, a_loop_claims_no_commit_for_them_and_takes_them_along_in_its_next);
    return check_main(suite);
}
