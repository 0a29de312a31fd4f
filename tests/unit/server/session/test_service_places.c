// A crowd of replays, each in its own session, shares a few places and a budget of memory.

#include "server/session/node.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { CROWD = 40, PLACES = 2, BUDGET_BYTES = 256 * 1024 };

static struct node_fixture fixture;
static struct client crowd[CROWD];
static struct client client;

static void begin(unsigned events)
{
    node_fixture_begin(&fixture, 1);
    fixture.reader_bytes_max = BUDGET_BYTES;
    node_fixture_open(&fixture);
    for (unsigned i = 0; i < events / 100; i++) {
        (void)fixture_produce(&fixture.log, 100);
    }
    node_settle(&fixture);
    client_open(&client, &fixture);
    for (unsigned i = 0; i < CROWD; i++) {
        struct request request = subscribe_request(1, "/kind*/**");
        client_open(&crowd[i], &fixture);
        (void)client_subscribe(&crowd[i], &request);
        (void)client_receive(&crowd[i], 1);
    }
}

static void end(void)
{
    for (unsigned i = 0; i < CROWD; i++) {
        client_close(&crowd[i]);
    }
    client_close(&client);
    node_settle(&fixture);
    ck_assert_uint_eq(atomic_load(&fixture.node->step_budget.bytes), 0);
    node_fixture_deinit(&fixture);
}

static unsigned count_open_reads(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < CROWD; i++) {
        const struct subscription *subscription = session_subscription(crowd[i].session, 1);
        count += subscription->read.state != NULL ||
                 subscription->reading.ticket.state == TICKET_READING;
    }
    return count;
}

// Runs one step of the store, and lets all clients take what there is. Returns false at the end.
static bool step(void)
{
    bool has_moved = store_step_read(fixture.log.store);
    node_turn(&fixture);
    for (unsigned i = 0; i < CROWD; i++) {
        has_moved |= client_receive(&crowd[i], SIZE_MAX) > 0;
    }
    has_moved |= client_receive(&client, SIZE_MAX) > 0;
    ck_assert_uint_le(count_open_reads(), PLACES);
    return has_moved || !service_is_idle(fixture.service);
}

START_TEST(replays_take_turns_and_get_all_events)
{
    begin(3000);
    while (step()) {
    }
    for (unsigned i = 0; i < CROWD; i++) {
        ck_assert(client_stream(&crowd[i], 1)->is_caught_up);
        stream_check(client_stream(&crowd[i], 1), &fixture.log, "/kind*/**", NULL, 0);
    }
    end();
}
END_TEST

START_TEST(a_small_read_overtakes_the_crowd)
{
    begin(3000);
    struct request request = subscribe_request(1, "/kind1/**");
    request.subscribe.limit = 1;
    const struct stream *stream = client_subscribe(&client, &request);
    for (unsigned i = 0; i < 16; i++) {
        (void)step();
    }
    ck_assert_uint_eq(stream->count, 1);
    end();
}
END_TEST

// A read with an end, and a tail of one name.
START_TEST(tails_that_come_later_do_not_bury_a_small_read)
{
    for (int is_tail = 0; is_tail < 2; is_tail++) {
        begin(3000);
        struct request request =
            subscribe_request(1, is_tail ? fixture.log.events[0].name : "/kind1/**");
        request.subscribe.end = is_tail ? END_NEVER : END_NOW;
        const struct stream *stream = client_subscribe(&client, &request);
        (void)client_receive(&client, 1);
        for (unsigned i = 0; i < CROWD; i++) {
            request = subscribe_request(2, "/kind*/**");
            (void)client_subscribe(&crowd[i], &request);
            (void)client_receive(&crowd[i], 1);
        }
        for (unsigned i = 0; i < 4; i++) {
            (void)store_step_read(fixture.log.store);
            node_turn(&fixture);
            (void)client_receive(&client, SIZE_MAX);
        }
        ck_assert_uint_gt(stream->count, 0);
        end();
    }
}
END_TEST

START_TEST(clients_that_do_not_read_hold_no_place_and_little_memory)
{
    begin(3000);
    node_settle(&fixture);
    ck_assert_uint_le(atomic_load(&fixture.node->step_budget.bytes),
                      BUDGET_BYTES + STEP_BYTES_MIN * 2 * CROWD);
    struct request request = subscribe_request(1, NULL);
    const struct stream *stream = client_subscribe(&client, &request);
    client_run(&client);
    stream_check(stream, &fixture.log, NULL, NULL, 0);

    node_pass_ms(&fixture, 1000);
    ck_assert_uint_eq(count_open_reads(), 0);
    ck_assert_uint_eq(atomic_load(&fixture.node->step_budget.bytes), 0);
    end();
}
END_TEST

START_TEST(nothing_is_read_ahead_while_the_budget_is_used_up)
{
    begin(3000);
    node_settle(&fixture);
    ck_assert_uint_eq(client_receive(&crowd[0], 1), 1);
    node_settle(&fixture);
    ck_assert_ptr_null(session_subscription(crowd[0].session, 1)->step.block);
    client_run(&crowd[0]);
    stream_check(client_stream(&crowd[0], 1), &fixture.log, "/kind*/**", NULL, 0);
    end();
}
END_TEST

START_TEST(replays_without_credit_do_not_hold_up_their_session)
{
    begin(3000);
    node_settle(&fixture);
    for (unsigned id = 1; id <= SESSION_READERS_MAX + 1; id++) {
        struct request request = subscribe_request(id, "/kind*/**");
        request.subscribe.credit_bytes = id <= SESSION_READERS_MAX ? 1 : 0;
        (void)client_subscribe(&client, &request);
    }
    client_run(&client);
    ck_assert(client_stream(&client, SESSION_READERS_MAX + 1)->is_caught_up);
    end();
}
END_TEST

// The search would begin again each time that it gave up its place.
START_TEST(a_search_backwards_keeps_its_place_and_holds_up_no_replay)
{
    enum { SEARCH, NEXT_SEARCH, REPLAY, NEXT_REPLAY, COUNT };
    struct read_places places;
    struct read reads[COUNT];
    struct place_ticket tickets[COUNT];
    read_places_init(&places, PLACES);
    for (unsigned i = 0; i < COUNT; i++) {
        read_init(&reads[i], i < REPLAY ? READ_LAST : READ_CANONICAL);
        place_ticket_init(&tickets[i], &reads[i]);
        tickets[i].steps = 100;
        ck_assert(read_places_request(&places, &tickets[i]) == (i == SEARCH || i == REPLAY));
    }
    for (unsigned i = 1; i <= 16; i++) {
        read_places_end_step(&places, &tickets[SEARCH]);
        ck_assert(read_places_request(&places, &tickets[SEARCH]));
        read_places_end_step(&places, &tickets[REPLAY]);
        ck_assert(read_places_request(&places, &tickets[REPLAY]) == (i < 16));
    }
    ck_assert_ptr_eq(read_places_grant(&places), &tickets[NEXT_REPLAY]);
    ck_assert_ptr_null(read_places_grant(&places));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/service_places");
    suite_add(suite, replays_take_turns_and_get_all_events);
    suite_add(suite, a_small_read_overtakes_the_crowd);
    suite_add(suite, tails_that_come_later_do_not_bury_a_small_read);
    suite_add(suite, clients_that_do_not_read_hold_no_place_and_little_memory);
    suite_add(suite, a_search_backwards_keeps_its_place_and_holds_up_no_replay);
    suite_add(suite, nothing_is_read_ahead_while_the_budget_is_used_up);
    suite_add(suite, replays_without_credit_do_not_hold_up_their_session);
    return check_main(suite);
}
