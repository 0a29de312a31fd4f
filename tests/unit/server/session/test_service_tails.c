// No client gets the events after a seal, whenever the node learns of the seal.

#include "proto/model/reading/namespace_row.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { RETIRED = 2 }; // the fixture's first peer

static struct node_fixture fixture;
static struct client client;
static uint64_t seal;
static uint64_t next_id;

static void fill(unsigned rounds)
{
    for (unsigned i = 0; i < rounds; i++) {
        fixture_produce_group(&fixture.log, 3);
        fixture_replicate(&fixture.log, i % FIXTURE_PEERS, 2);
    }
}

// The log ends at the seal.
static void begin(void)
{
    node_fixture_init(&fixture, 1);
    client_open(&client, &fixture);
    fill(6);
    seal = fixture.log.peers[0].last;
    node_settle(&fixture);
}

static void end(void)
{
    client_close(&client);
    node_fixture_deinit(&fixture);
}

static void hide_after(uint64_t counter)
{
    ck_assert_int_eq(store_hide_tail(fixture.log.store, RETIRED, counter), 0);
}

static void add_hidden_tail(void)
{
    fill(6);
    ck_assert_uint_gt(fixture.log.peers[0].last, seal);
    hide_after(seal);
    node_settle(&fixture);
}

static bool is_hidden(struct event_id id)
{
    return id.actor == RETIRED && id.counter > seal;
}

static size_t count_served(const char *pattern)
{
    size_t count = 0;
    for (size_t i = 0; i < fixture.log.events_count; i++) {
        const struct model_event *event = &fixture.log.events[i];
        count += !is_hidden(event->id) && pattern_matches(pattern, event->name);
    }
    return count;
}

// Each actor's events come once and in order, and none of them is hidden.
static void expect_none_hidden(const struct stream *stream)
{
    uint64_t lasts[2 + FIXTURE_PEERS] = {0};
    ck_assert_uint_eq(stream->error, 0);
    for (size_t i = 0; i < stream->count; i++) {
        struct event_id id = stream->events[i].id;
        ck_assert(!is_hidden(id));
        ck_assert_uint_gt(id.counter, lasts[id.actor]);
        lasts[id.actor] = id.counter;
    }
}

static void expect_served(const struct stream *stream, const char *pattern)
{
    expect_none_hidden(stream);
    ck_assert_uint_eq(stream->count, count_served(pattern));
    ck_assert_uint_le(version_vector_get(&stream->cursor, RETIRED), seal);
}

static const struct answer_copy *ask(struct request request)
{
    request.id = ++next_id;
    client_submit(&client, &request);
    client_run(&client);
    return client_answer(&client, request.id);
}

static const char *const PATTERNS[] = {NULL, "/kind1/**"};

// The seal comes after each number of steps: during the start, a read, or live delivery.
START_TEST(a_subscription_ends_at_the_seal_whenever_it_comes)
{
    for (unsigned variant = 0; variant < 4 * 6; variant++) {
        const char *pattern = PATTERNS[variant % 2];
        begin();
        fill(6);
        node_settle(&fixture);
        struct request request = subscribe_request(1, pattern);
        request.subscribe.is_stable_order = variant / 2 % 2;
        const struct stream *stream = client_subscribe(&client, &request);
        client_receive(&client, 1);
        for (unsigned step = 0; step < variant / 4; step++) {
            node_settle_step(&fixture);
        }
        hide_after(seal);
        node_turn(&fixture);
        client_run(&client);
        expect_served(stream, pattern);
        fixture_produce_group(&fixture.log, 3);
        client_run(&client);
        expect_served(stream, pattern);
        end();
    }
}
END_TEST

START_TEST(a_live_subscription_passes_hidden_chunks_that_arrive_before_or_after_the_seal)
{
    for (unsigned variant = 0; variant < 2; variant++) {
        begin();
        struct request request = subscribe_request(1, PATTERNS[variant]);
        const struct stream *stream = client_subscribe(&client, &request);
        client_run(&client);
        size_t replayed = stream->count;
        for (unsigned round = 0; round < 2; round++) {
            add_hidden_tail();
            client_run(&client);
            expect_served(stream, PATTERNS[variant]);
        }
        ck_assert_uint_eq(stream->caught_up_at, replayed);
        end();
    }
}
END_TEST

START_TEST(a_higher_seal_uncovers_events)
{
    begin();
    add_hidden_tail();
    struct request request = subscribe_request(1, NULL);
    const struct stream *stream = client_subscribe(&client, &request);
    client_run(&client);
    expect_served(stream, NULL);
    seal = fixture.log.peers[0].last;
    hide_after(seal);
    client_run(&client);
    expect_served(stream, NULL);
    end();
}
END_TEST

START_TEST(latest_events_lie_before_the_seal)
{
    begin();
    struct request request = subscribe_request(1, "/**");
    request.subscribe.is_latest = true;
    const struct stream *live = client_subscribe(&client, &request);
    client_run(&client);
    add_hidden_tail();
    request.id = 2;
    const struct stream *fresh = client_subscribe(&client, &request);
    client_run(&client);
    expect_none_hidden(live);
    expect_none_hidden(fresh);
    ck_assert_uint_gt(live->count, fresh->count);
    ck_assert_uint_gt(fresh->count, 0);
    end();
}
END_TEST

START_TEST(a_cursor_after_the_seal_works_as_start_end_and_after)
{
    begin();
    add_hidden_tail();
    struct buffer held = {0};
    ck_assert_int_eq(version_vector_encode(store_port_vector(fixture.service->port), &held), 0);
    struct request request = subscribe_request(1, NULL);
    request.subscribe.end = END_CURSOR;
    request.subscribe.end_cursor = request.subscribe.after.cursor = buffer_bytes(&held);
    const struct stream *bounded = client_subscribe(&client, &request);
    request = subscribe_request(2, NULL);
    request.subscribe.start = START_AT_CURSOR;
    request.subscribe.start_cursor = buffer_bytes(&held);
    const struct stream *resumed = client_subscribe(&client, &request);
    client_run(&client);
    expect_served(bounded, NULL);
    ck_assert_uint_eq(bounded->end_reason, END_REACHED);
    fixture_produce(&fixture.log, 3);
    client_run(&client);
    ck_assert_uint_eq(resumed->count, 3);
    buffer_deinit(&held);
    end();
}
END_TEST

START_TEST(queries_find_no_hidden_event)
{
    begin();
    add_hidden_tail();
    struct event_id id = {.counter = fixture.log.peers[0].last, .actor = RETIRED};
    ck_assert_uint_eq(ask((struct request){.kind = REQUEST_GET, .get.event = id})->code,
                      WIRE_NOT_FOUND);
    const struct answer_copy *answer =
        ask((struct request){.kind = REQUEST_LAST, .last.events_max = LAST_EVENTS_MAX});
    expect_served(&answer->events, NULL);
    ck_assert_uint_eq(version_vector_get(&answer->cursor, RETIRED), seal);
    answer = ask((struct request){.kind = REQUEST_STATUS});
    ck_assert_uint_eq(version_vector_get(&answer->cursor, RETIRED), id.counter); // for backups
    end();
}
END_TEST

static unsigned count_namespaces(void)
{
    const struct answer_copy *answer =
        ask((struct request){.kind = REQUEST_NAMESPACES, .namespaces.page_max = 1000});
    unsigned count = 0;
    for (struct bytes rest = buffer_bytes(&answer->rows); rest.length > 0; count++) {
        struct namespace_row row;
        ck_assert_int_eq(namespace_row_next(&rest, &row), 0);
    }
    return count;
}

START_TEST(a_namespace_with_only_hidden_events_is_not_listed)
{
    node_fixture_init(&fixture, 1);
    client_open(&client, &fixture);
    fixture_replicate(&fixture.log, 0, 2);
    node_settle(&fixture);
    ck_assert_uint_gt(count_namespaces(), 0);
    hide_after(0);
    node_settle(&fixture);
    ck_assert_uint_eq(count_namespaces(), 0);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("service_tails");
    suite_add(suite, a_subscription_ends_at_the_seal_whenever_it_comes);
    suite_add(suite, a_live_subscription_passes_hidden_chunks_that_arrive_before_or_after_the_seal);
    suite_add(suite, a_higher_seal_uncovers_events);
    suite_add(suite, latest_events_lie_before_the_seal);
    suite_add(suite, a_cursor_after_the_seal_works_as_start_end_and_after);
    suite_add(suite, queries_find_no_hidden_event);
    suite_add(suite, a_namespace_with_only_hidden_events_is_not_listed);
    return check_main(suite);
}
