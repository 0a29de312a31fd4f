// A connection that speaks HTTP, without a network: requests in pieces, one after the other,
// answers in order, and what is wrong with them.

#include "proto/base/list.h"
#include "server/frontend/frontend.h"
#include "server/frontend/http/answer.h"
#include "server/turn.h"
#include "tests/unit/allocated_bytes.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

struct http_client {
    struct node_fixture *fixture;
    struct frontend *frontend;
    struct buffer unfed;
    size_t wanted;
    struct buffer received;
    int ended;
};

static void open_client(struct http_client *client, struct node_fixture *fixture)
{
    const struct frontend_config config = {
        .service = fixture->service, .peer_name = "test", .owner = client, .is_local = true};
    *client = (struct http_client){.fixture = fixture};
    ck_assert_int_eq(FRONTEND_HTTP.open(&config, &client->frontend), 0);
}

static void close_client(struct http_client *client)
{
    FRONTEND_HTTP.close(client->frontend);
    buffer_deinit(&client->unfed);
    buffer_deinit(&client->received);
}

// What there is to send, a hundred bytes at a time.
static bool pull(struct http_client *client)
{
    struct iovec pieces[4];
    bool moves = false;
    while (FRONTEND_HTTP.peek(client->frontend, pieces, 4) > 0) {
        size_t length = pieces[0].iov_len > 100 ? 100 : pieces[0].iov_len;
        ck_assert_int_eq(buffer_append(&client->received, bytes_of(pieces[0].iov_base, length)), 0);
        FRONTEND_HTTP.sent(client->frontend, length);
        moves = true;
    }
    return moves;
}

// As net does it: feeds what is there, sends what comes of it, and feeds what was left.
static void run(struct http_client *client)
{
    bool moves = true;
    while (moves) {
        size_t taken = 0;
        bool is_heard = client->unfed.length >= client->wanted || FRONTEND_HTTP.sees_progress;
        if (client->unfed.length > 0 && is_heard && client->ended == 0) {
            client->wanted = 0;
            client->ended = FRONTEND_HTTP.feed(client->frontend, buffer_bytes(&client->unfed),
                                               client->fixture->now, &taken, &client->wanted);
            buffer_consume(&client->unfed, taken);
        }
        node_settle(client->fixture);
        moves = pull(client) || taken > 0;
    }
}

static void say(struct http_client *client, const char *text)
{
    ck_assert_int_eq(buffer_append(&client->unfed, bytes_of_text(text)), 0);
    run(client);
}

// What was received since the last call begins with `begin` and contains `part`.
static void expect(struct http_client *client, const char *begin, const char *part)
{
    ck_assert_int_eq(buffer_append(&client->received, bytes_of("", 1)), 0);
    const char *text = (const char *)client->received.data;
    ck_assert_msg(strncmp(text, begin, strlen(begin)) == 0 && strstr(text, part) != NULL,
                  "%s ... %s expected, received:\n%s", begin, part, text);
    buffer_clear(&client->received);
}

static bool has_ended(struct http_client *client)
{
    const struct frontend *frontend = client->frontend;
    return instant_reached(FRONTEND_HTTP.deadline(frontend), client->fixture->now) &&
           FRONTEND_HTTP.tick(client->frontend, client->fixture->now) < 0;
}

START_TEST(answers_one_after_the_other)
{
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    say(&client, "GET /nowhere HTTP/1.1\r\nHost: localhost\r\n\r\n"
                 "GET /nowhere HTTP/1.1\r\nHost: localhost\r\n\r\n"
                 "POST /nowhere HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nab");
    const char *text = (const char *)client.received.data;
    ck_assert_ptr_nonnull(strstr(text + 10, "HTTP/1.1 404 Not Found"));
    expect(&client, "HTTP/1.1 404 Not Found\r\n", "\"type\":\"urn:weir:not_found\"");
    say(&client, "c");
    expect(&client, "HTTP/1.1 404 Not Found\r\n", "\"status\":404");
    ck_assert(!has_ended(&client));
    say(&client, "GET /nowhere HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    expect(&client, "HTTP/1.1 404 Not Found\r\n", "Connection: close\r\n");
    ck_assert(has_ended(&client));
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

static void post_large_event(struct http_client *client)
{
    static char data[60000 + 1];
    memset(data, 'x', sizeof data - 1);
    say(client, "POST /events/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 60000\r\n\r\n");
    say(client, data);
    expect(client, "HTTP/1.1 201 Created\r\n", "\"id\":");
}

START_TEST(an_idle_connection_does_not_hold_its_last_event)
{
    enum { CLIENTS = 20, IDLE_BYTES_MAX = 4096 };
    struct node_fixture fixture;
    struct http_client clients[CLIENTS];
    size_t before = 0;
    node_fixture_init(&fixture, 1);
    for (size_t i = 0; i < CLIENTS; i++) {
        open_client(&clients[i], &fixture);
        if (i == 0) {
            post_large_event(&clients[i]);
        }
        say(&clients[i], "GET /event/1.1 HTTP/1.1\r\nHost: localhost\r\n\r\n");
        expect(&clients[i], "HTTP/1.1 200 OK\r\n", "xxxx");
        buffer_deinit(&clients[i].received);
        before = i == 0 ? allocated_bytes() : before;
    }
    ck_assert_uint_le(allocated_bytes(), before + (size_t)CLIENTS * IDLE_BYTES_MAX);
    for (size_t i = 0; i < CLIENTS; i++) {
        close_client(&clients[i]);
    }
    node_fixture_deinit(&fixture);
}
END_TEST

START_TEST(large_events_are_written_in_small_pieces)
{
    struct node_fixture fixture;
    struct http_client client;
    struct iovec piece;
    size_t taken;
    size_t total = 0;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    post_large_event(&client);
    post_large_event(&client);
    struct bytes request = bytes_of_text("GET /events/a HTTP/1.1\r\nHost: localhost\r\n\r\n");
    ck_assert_int_eq(
        FRONTEND_HTTP.feed(client.frontend, request, fixture.now, &taken, &client.wanted), 0);
    while (!FRONTEND_HTTP.is_idle(client.frontend)) {
        node_settle(&fixture);
        if (FRONTEND_HTTP.peek(client.frontend, &piece, 1) > 0) {
            ck_assert_uint_le(piece.iov_len, HTTP_OUT_BYTES + 9 * 1024);
            FRONTEND_HTTP.sent(client.frontend, piece.iov_len);
            total += piece.iov_len;
        }
    }
    ck_assert_uint_gt(total, 2 * 60000);
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

START_TEST(says_what_time_it_is)
{
    static const struct {
        uint64_t ms;
        const char *date;
    } times[] = {
        {0, "\r\nDate: Thu, 01 Jan 1970 00:00:00 GMT\r\n"},
        {784111777000, "\r\nDate: Sun, 06 Nov 1994 08:49:37 GMT\r\n"},
        {784111777999, "\r\nDate: Sun, 06 Nov 1994 08:49:37 GMT\r\n"},
        {1709251199000, "\r\nDate: Thu, 29 Feb 2024 23:59:59 GMT\r\n"},
        {1709251200000, "\r\nDate: Fri, 01 Mar 2024 00:00:00 GMT\r\n"},
    };
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        fixture.log.now_ms = times[i].ms;
        say(&client, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
        expect(&client, "HTTP/1.1 200 OK\r\n", times[i].date);
    }
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

START_TEST(ends_what_is_no_http)
{
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    say(&client, "GET /a b c\r\n\r\nmore of it");
    expect(&client, "HTTP/1.1 400 Bad Request\r\n", "Connection: close\r\n");
    ck_assert_uint_eq(client.unfed.length, 0);
    ck_assert(has_ended(&client));
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

// Where a proxy may see the end of a request elsewhere, nothing more is taken.
START_TEST(ends_behind_what_others_could_read_differently)
{
    static const char *const requests[] = {
        "POST /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
        "POST /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked, gzip\r\n"
        "Connection: Upgrade\r\nUpgrade: a\r\n\r\n",
        "GET /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding:\r\n\r\n",
        "CONNECT a:80 HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n",
    };
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        open_client(&client, &fixture);
        say(&client, requests[i]);
        expect(&client, "HTTP/1.1 ", "Connection: close\r\n");
        say(&client, "GET /nowhere HTTP/1.1\r\nHost: localhost\r\n\r\n");
        ck_assert_uint_eq(client.received.length, 0);
        close_client(&client);
    }
    node_fixture_deinit(&fixture);
}
END_TEST

START_TEST(refuses_bodies_before_they_come)
{
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    say(&client, "POST /a HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n"
                 "Content-Length: 10\r\n\r\n");
    expect(&client, "HTTP/1.1 100 Continue\r\n\r\n", "");
    say(&client, "0123456789");
    expect(&client, "HTTP/1.1 404 Not Found\r\n", "");
    say(&client, "POST /a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999999\r\n\r\n");
    expect(&client, "HTTP/1.1 413 Content Too Large\r\n", "Connection: close\r\n");
    ck_assert(!has_ended(&client)); // it may still be sending, and read this only afterwards
    say(&client, "0123456789");
    ck_assert_uint_eq(client.unfed.length, 0);
    fixture.now = instant_add(fixture.now, duration_ms(31 * 1000));
    ck_assert(has_ended(&client));
    close_client(&client);
    open_client(&client, &fixture);
    say(&client, "POST /a HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
                 "ffffffff\r\n");
    expect(&client, "HTTP/1.1 413 Content Too Large\r\n", "Connection: close\r\n");
    close_client(&client);
    open_client(&client, &fixture);
    say(&client, "POST /events/a HTTP/1.1\r\nHost: other.example\r\n"
                 "Transfer-Encoding: chunked\r\n\r\n");
    expect(&client, "HTTP/1.1 403 Forbidden\r\n", "Connection: close\r\n");
    for (unsigned i = 0; i < 2; i++) { // nobody knows how long it will be
        say(&client, "5\r\nhello\r\n");
        ck_assert(!has_ended(&client));
        fixture.now = instant_add(fixture.now, duration_ms(16 * 1000));
    }
    ck_assert(has_ended(&client));
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

// Its client may read the answer only when it has sent everything, however long that takes.
START_TEST(refuses_large_events_before_they_come)
{
    struct node_fixture fixture;
    struct http_client client;
    static char third[NODE_DATA_BYTES_MAX / 3 + 1];
    memset(third, 'x', sizeof third - 1);
    node_fixture_init(&fixture, 1);
    for (unsigned i = 0; i < 2; i++) {
        open_client(&client, &fixture);
        say(&client, "POST /events/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 65538\r\n");
        say(&client, i == 0 ? "\r\n" : "Expect: 100-continue\r\n\r\n");
        expect(&client, "HTTP/1.1 413 Content Too Large\r\n",
               "the body has 65538 bytes, the maximum is 65536");
        for (unsigned j = 0; j < 3; j++) {
            fixture.now = instant_add(fixture.now, duration_ms(29 * 1000));
            ck_assert(!has_ended(&client));
            say(&client, third);
        }
        ck_assert(!has_ended(&client));
        say(&client, "xxx");
        ck_assert(has_ended(&client));
        ck_assert_uint_eq(client.received.length, 0);
        close_client(&client);
    }
    open_client(&client, &fixture);
    say(&client, "POST /events/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 65538\r\n"
                 "Content-Type: application/x-ndjson\r\nExpect: 100-continue\r\n\r\n");
    expect(&client, "HTTP/1.1 100 Continue\r\n", ""); // as many events as are in it
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

START_TEST(gives_up_slow_clients)
{
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    say(&client, "GET /nowhere HT");
    fixture.now = instant_add(fixture.now, duration_ms(9999));
    ck_assert(!has_ended(&client));
    fixture.now = instant_add(fixture.now, duration_ms(2));
    ck_assert(!has_ended(&client)); // it is told first
    run(&client);
    expect(&client, "HTTP/1.1 408 Request Timeout\r\n", "Connection: close\r\n");
    ck_assert(has_ended(&client));
    close_client(&client);

    open_client(&client, &fixture);
    say(&client, "GET /nowhere HTTP/1.1\r\nHost: localhost\r\n\r\n");
    fixture.now = instant_add(fixture.now, duration_ms(119 * 1000));
    ck_assert(!has_ended(&client));
    fixture.now = instant_add(fixture.now, duration_ms(2 * 1000));
    ck_assert(has_ended(&client));
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

// One that was closed at once would make a client that sends its next request lose that.
START_TEST(keeps_a_connection_after_a_quiet_time)
{
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    fixture.now = instant_add(fixture.now, duration_ms(3600 * 1000));
    say(&client, "GET /nowhere HTTP/1.1\r\nHost: localhost\r\n\r\n");
    expect(&client, "HTTP/1.1 404 Not Found\r\n", "Keep-Alive: ");
    ck_assert(!has_ended(&client));
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

// The longer, the more of it has come.
START_TEST(gives_large_bodies_more_time)
{
    struct node_fixture fixture;
    struct http_client client;
    static char half[500001];
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    memset(half, 'x', sizeof half - 1);
    say(&client, "POST /events/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n"
                 "Content-Type: application/x-ndjson\r\n\r\n");
    fixture.now = instant_add(fixture.now, duration_ms(29 * 1000));
    say(&client, half);
    fixture.now = instant_add(fixture.now, duration_ms(60 * 1000));
    ck_assert(!has_ended(&client));
    run(&client);
    ck_assert_uint_eq(client.received.length, 0);
    fixture.now = instant_add(fixture.now, duration_ms(5 * 1000));
    ck_assert(!has_ended(&client)); // it is told first
    run(&client);
    expect(&client, "HTTP/1.1 408 Request Timeout\r\n", "Connection: close\r\n");
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

START_TEST(gives_up_large_bodies_that_stall)
{
    enum { HALF = 4000000 }; // for which 8 minutes are enough
    struct node_fixture fixture;
    struct http_client client;
    char *half = calloc(1, HALF + 1);
    ck_assert_ptr_nonnull(half);
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    memset(half, 'x', HALF);
    say(&client, "POST /events/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 8000000\r\n"
                 "Content-Type: application/x-ndjson\r\n\r\n");
    say(&client, half);
    fixture.now = instant_add(fixture.now, duration_ms(119 * 1000));
    ck_assert(!has_ended(&client));
    run(&client);
    ck_assert_uint_eq(client.received.length, 0);
    fixture.now = instant_add(fixture.now, duration_ms(2 * 1000));
    ck_assert(!has_ended(&client)); // it is told first
    run(&client);
    expect(&client, "HTTP/1.1 408 Request Timeout\r\n", "Connection: close\r\n");
    close_client(&client);
    node_fixture_deinit(&fixture);
    free(half);
}
END_TEST

START_TEST(ends_the_connection_with_an_endless_answer)
{
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    say(&client, "HEAD /events?follow HTTP/1.1\r\nHost: localhost\r\n\r\n");
    expect(&client, "HTTP/1.1 200 OK\r\n", "Connection: close\r\n");
    ck_assert(has_ended(&client));
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

// Produces until the node has as many of them in memory as it may.
static void load_node(struct client *clients, struct node_fixture *fixture)
{
    static uint8_t data[60000];
    struct buffer events = {0};
    struct request request = {.kind = REQUEST_PRODUCE, .id = 1};
    for (unsigned i = 0; i < 16; i++) {
        ck_assert_int_eq(event_append(&events, bytes_of_text("/a"), bytes_of(data, sizeof data),
                                      (struct bytes){0}),
                         0);
    }
    request.produce.events = buffer_bytes(&events);
    request.produce.events_count = 16;
    for (unsigned i = 0; i < 2; i++) {
        client_open(&clients[i], fixture);
        while (session_submit(clients[i].session, &request, fixture->now) == 0) {
            request.id++;
        }
    }
    buffer_deinit(&events);
}

START_TEST(answers_once_what_had_to_wait)
{
    static const size_t LENGTH = 1000000;
    struct node_fixture fixture;
    struct http_client client;
    struct client others[2];
    char head[100];
    size_t taken = 0;
    size_t wanted = 0;
    node_fixture_init(&fixture, 1);
    load_node(others, &fixture);
    open_client(&client, &fixture);
    snprintf(head, sizeof head,
             "POST /events/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: %zu\r\n\r\n", LENGTH);
    ck_assert_int_eq(buffer_append(&client.unfed, bytes_of_text(head)), 0);
    ck_assert_int_eq(buffer_reserve(&client.unfed, LENGTH), 0);
    memset(client.unfed.data + client.unfed.length, 'x', LENGTH);
    client.unfed.length += LENGTH;
    ck_assert_int_eq(FRONTEND_HTTP.feed(client.frontend, buffer_bytes(&client.unfed), fixture.now,
                                        &taken, &wanted),
                     0);
    ck_assert_uint_eq(taken + wanted, 0);
    fixture.now = instant_add(fixture.now, duration_ms(3600 * 1000));
    ck_assert(!has_ended(&client));
    ck_assert(!FRONTEND_HTTP.is_idle(client.frontend));
    node_settle(&fixture);
    run(&client);
    expect(&client, "HTTP/1.1 413 Content Too Large\r\n", "Keep-Alive: ");
    ck_assert_uint_eq(client.unfed.length, 0);
    for (unsigned i = 0; i < 2; i++) {
        client_run(&others[i]);
        client_close(&others[i]);
    }
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

// What an EventSource is told with 200 would mean to others that their event is stored.
START_TEST(tells_only_readers_to_come_later)
{
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    service_shut_down(fixture.service);
    say(&client, "GET /events HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n");
    expect(&client, "HTTP/1.1 200 OK\r\n", "\r\n\r\nretry: ");
    ck_assert(has_ended(&client));
    close_client(&client);
    open_client(&client, &fixture);
    say(&client, "POST /events/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n"
                 "Accept: application/json, text/event-stream\r\n\r\na");
    expect(&client, "HTTP/1.1 503 Service Unavailable\r\n", "shutting_down");
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

// A TAKE also times out if the subscription's reader is behind, which wait-for has not caused.
START_TEST(keeps_the_text_of_a_timeout)
{
    struct node_fixture fixture;
    struct http_client client;
    node_fixture_init(&fixture, 1);
    open_client(&client, &fixture);
    http_answer_error(container_of(client.frontend, struct http, frontend), WIRE_TIMEOUT,
                      bytes_of_text("the reader is behind"));
    run(&client);
    expect(&client, "HTTP/1.1 503 Service Unavailable\r\n", "the reader is behind");
    close_client(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("http");
    suite_add(suite, answers_one_after_the_other);
    suite_add(suite, an_idle_connection_does_not_hold_its_last_event);
    suite_add(suite, large_events_are_written_in_small_pieces);
    suite_add(suite, says_what_time_it_is);
    suite_add(suite, ends_what_is_no_http);
    suite_add(suite, ends_behind_what_others_could_read_differently);
    suite_add(suite, refuses_bodies_before_they_come);
    suite_add(suite, refuses_large_events_before_they_come);
    suite_add(suite, gives_up_slow_clients);
    suite_add(suite, keeps_a_connection_after_a_quiet_time);
    suite_add(suite, gives_large_bodies_more_time);
    suite_add(suite, gives_up_large_bodies_that_stall);
    suite_add(suite, ends_the_connection_with_an_endless_answer);
    suite_add(suite, answers_once_what_had_to_wait);
    suite_add(suite, tells_only_readers_to_come_later);
    suite_add(suite, keeps_the_text_of_a_timeout);
    return check_main(suite);
}
