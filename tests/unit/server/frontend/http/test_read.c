// Reads over HTTP, as a client sees them: however its bytes are cut, it gets each event once.

#include <stdarg.h>

#include "proto/base/limits.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/native_fixture.h"

static struct node_fixture fixture;
static struct native_client client;

static void begin(void)
{
    node_fixture_init(&fixture, 1);
}

static void end(void)
{
    node_fixture_deinit(&fixture);
}

static void connect_client(struct random *random)
{
    client = (struct native_client){.fixture = &fixture, .random = random};
    const struct frontend_config config = {
        .service = fixture.service,
        .peer_name = "test",
        .owner = &client,
        .is_local = true,
    };
    ck_assert_int_eq(FRONTEND_HTTP.open(&config, &client.frontend), 0);
}

static void ask(const char *format, ...) PRINTF_LIKE(1, 2);
static void ask(const char *format, ...)
{
    char text[2048];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    native_feed(&client, bytes_of_text(text));
    native_run(&client);
}

// `count` events of `length` bytes, in /a and /b by turns, through a client of the session.
static void produce(unsigned count, size_t length)
{
    static uint8_t data[NODE_DATA_BYTES_MAX];
    struct buffer events = {0};
    struct client producer;
    client_open(&producer, &fixture);
    memset(data, 'x', sizeof data);
    for (unsigned i = 0; i < count; i++) {
        ck_assert_int_eq(event_append(&events, bytes_of_text(i % 2 ? "/a" : "/b"),
                                      bytes_of(data, length), (struct bytes){0}),
                         0);
    }
    struct request request = {.kind = REQUEST_PRODUCE, .id = 1};
    request.produce.events = buffer_bytes(&events);
    request.produce.events_count = count;
    client_submit(&producer, &request);
    client_run(&producer);
    ck_assert_uint_eq(client_answer(&producer, 1)->kind, REPLY_PRODUCED);
    client_close(&producer);
    buffer_deinit(&events);
}

// The body of the answer, with a NUL behind it. *is_whole_out: it has its end.
static char *body_of(bool *is_whole_out)
{
    struct buffer body = {0};
    ck_assert_int_eq(buffer_append(&client.received, bytes_of("", 1)), 0);
    const char *at = strstr((const char *)client.received.data, "\r\n\r\n");
    ck_assert_ptr_nonnull(at);
    at += 4;
    *is_whole_out = false;
    while (*at != '\0') {
        char *text;
        size_t length = strtoul(at, &text, 16);
        ck_assert_int_eq(strncmp(text, "\r\n", 2), 0);
        *is_whole_out = length == 0;
        ck_assert_int_eq(buffer_append(&body, bytes_of(text + 2, length)), 0);
        at = text + 2 + length;
        ck_assert_int_eq(strncmp(at, "\r\n", 2), 0);
        at += 2;
    }
    ck_assert_int_eq(buffer_append(&body, bytes_of("", 1)), 0);
    client.received.length--;
    return (char *)body.data;
}

static unsigned count_of(const char *text, const char *word)
{
    unsigned count = 0;
    for (const char *at = text; (at = strstr(at, word)) != NULL; at += strlen(word)) {
        count++;
    }
    return count;
}

static char *read_whole(struct random *random, const char *target, const char *accept)
{
    bool is_whole;
    connect_client(random);
    ask("GET %s HTTP/1.1\r\nHost: localhost\r\nAccept: %s\r\n\r\n", target, accept);
    char *body = body_of(&is_whole);
    ck_assert(is_whole);
    native_client_close(&client);
    return body;
}

START_TEST(the_answer_is_the_same_however_it_is_cut)
{
    static const char *const accepts[] = {"*/*", "application/json", "text/event-stream"};
    struct random random;
    random_init(&random, test_seed());
    begin();
    produce(300, 700);
    produce(2, 50000);
    for (unsigned i = 0; i < 3; i++) {
        char *expected = read_whole(NULL, "/events", accepts[i]);
        ck_assert_uint_eq(count_of(expected, "\"namespace\":\"/a\""), 151);
        ck_assert_uint_eq(count_of(expected, "\"namespace\":\"/b\""), 151);
        for (unsigned round = 0; round < 3; round++) {
            char *body = read_whole(&random, "/events", accepts[i]);
            ck_assert_str_eq(body, expected);
            free(body);
        }
        free(expected);
    }
    end();
}
END_TEST

START_TEST(a_cursor_before_removed_events_gets_410_or_a_notice)
{
    static const char *const notices[][2] = {
        {"*/*", "{\"mark\":\"gone\",\"names\":\"/a\",\"up_to\":\"c"},
        {"application/json", "],\"gone\":{\"names\":\"/a\",\"up_to\":\"c"},
        {"text/event-stream", "\nevent: gone\ndata: {\"names\":\"/a\",\"up_to\":\"c"},
    };
    begin();
    produce(10, 1);
    store_port_refresh(fixture.log.port);
    fixture_remove_held(&fixture.log, "/a");
    node_settle(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        char *body = read_whole(NULL, "/events?from=@&on-gone=continue", notices[i][0]);
        ck_assert_uint_eq(count_of(body, notices[i][1]), 1);
        ck_assert_uint_eq(count_of(body, "\"namespace\":"), 5);
        free(body);
        connect_client(NULL);
        ask("GET /events%s?from=@ HTTP/1.1\r\nHost: localhost\r\nAccept: %s\r\n\r\n",
            i == 0 ? "/a" : "", notices[i][0]);
        ck_assert_int_eq(buffer_append(&client.received, bytes_of("", 1)), 0);
        const char *answer = (const char *)client.received.data;
        ck_assert_uint_eq(count_of(answer, "HTTP/1.1 410 Gone"), 1);
        ck_assert_uint_eq(count_of(answer, "events of /a up to @10.1 are gone"), 1);
        ck_assert_uint_eq(count_of(answer, "\"cursor\":\"c"), 1);
        native_client_close(&client);
    }
    end();
}
END_TEST

// More than the first credit of a subscription, and never much of it at a time.
START_TEST(a_long_read_comes_to_its_end)
{
    begin();
    for (unsigned i = 0; i < 12; i++) {
        produce(20, 60000);
    }
    char *body = read_whole(NULL, "/events", "*/*");
    ck_assert_uint_eq(count_of(body, "\"id\":"), 240);
    ck_assert_ptr_nonnull(strstr(body, "{\"mark\":\"end\",\"cursor\":\"c"));
    ck_assert_uint_lt(client.unsent_max, 100 * KIB);
    free(body);
    end();
}
END_TEST

// The last id that a browser has seen: of the last event, or whatever it is, that came whole.
static void last_id(const char *body, char *id, size_t size)
{
    for (const char *at = body; (at = strstr(at, "id: ")) != NULL; at += 4) {
        size_t length = strcspn(at + 4, "\n");
        if (strstr(at, "\n\n") == NULL) {
            return;
        }
        ck_assert_uint_lt(length, size);
        memcpy(id, at + 4, length);
        id[length] = '\0';
    }
}

START_TEST(a_browser_that_is_cut_off_gets_each_event_once)
{
    static const char *const targets[] = {"/events", "/events?limit=70", "/events?follow&limit=70",
                                          "/events?namespace=/a&last=40"};
    static const unsigned expected[] = {100, 70, 70, 40};
    struct random random;
    random_init(&random, test_seed());
    begin();
    produce(100, 300);
    for (unsigned i = 0; i < 4; i++) {
        char id[200] = "";
        unsigned events = 0;
        bool is_whole;
        for (;;) {
            connect_client(NULL);
            ask("GET %s HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n"
                "Last-Event-ID: %s\r\n\r\n",
                targets[i], id);
            if (strncmp((const char *)client.received.data, "HTTP/1.1 204 ", 13) == 0) {
                break;
            }
            char *body = body_of(&is_whole);
            body[random_below(&random, strlen(body) + 1 + strlen(body) / 4) % (strlen(body) + 1)] =
                '\0';
            for (const char *at = body; (at = strstr(at, "\ndata: ")) != NULL; at++) {
                events += strstr(at, "\n\n") != NULL;
            }
            last_id(body, id, sizeof id);
            free(body);
            native_client_close(&client);
        }
        native_client_close(&client);
        ck_assert_uint_eq(events, expected[i]);
    }
    end();
}
END_TEST

// What the first node had when the read began is its end, also where another one goes on.
START_TEST(a_node_that_is_behind_waits_for_the_rest)
{
    static const char *const targets[] = {"/events", "/events?limit=8", "/events/a"};
    static const unsigned expected[] = {10, 8, 5};
    for (unsigned i = 0; i < 3; i++) {
        char id[200] = "";
        bool is_whole;
        begin();
        produce(10, 10);
        char *body = read_whole(NULL, targets[i], "text/event-stream");
        *strstr(strstr(body, "data: ") + 1, "data: ") = '\0';
        last_id(body, id, sizeof id);
        free(body);
        end();

        begin();
        produce(4, 10);
        connect_client(NULL);
        ask("GET %s HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n"
            "Last-Event-ID: %s\r\n\r\n",
            targets[i], id);
        free(body_of(&is_whole));
        ck_assert(!is_whole);
        produce(6, 10);
        produce(3, 10);
        native_run(&client);
        body = body_of(&is_whole);
        ck_assert(is_whole);
        ck_assert_uint_eq(count_of(body, "data: ") + 1, expected[i]);
        free(body);
        native_client_close(&client);
        end();
    }
}
END_TEST

START_TEST(a_tail_says_where_it_is)
{
    bool is_whole;
    begin();
    produce(3, 10);
    connect_client(NULL);
    ask("GET /events/a?follow HTTP/1.1\r\nHost: localhost\r\n\r\n");
    char *body = body_of(&is_whole);
    ck_assert_uint_eq(count_of(body, "\"id\":"), 1);
    ck_assert_uint_eq(count_of(body, "{\"mark\":\"caught-up\",\"cursor\":\"c"), 1);
    ck_assert_uint_eq(count_of(body, "heartbeat"), 0);
    free(body);
    node_pass_ms(&fixture, 15000);
    native_run(&client);
    produce(2, 10);
    native_run(&client);
    body = body_of(&is_whole);
    ck_assert_uint_eq(count_of(body, "{\"mark\":\"heartbeat\",\"cursor\":\"c"), 1);
    ck_assert_uint_eq(count_of(body, "\"id\":"), 2);
    ck_assert(!is_whole);
    free(body);
    native_client_close(&client);
    end();
}
END_TEST

// Cut off, its client goes on from the last cursor: that must not be an old one.
START_TEST(a_busy_tail_says_where_it_is)
{
    bool is_whole;
    begin();
    connect_client(NULL);
    ask("GET /events?follow HTTP/1.1\r\nHost: localhost\r\n\r\n");
    for (unsigned i = 0; i < 6; i++) {
        node_pass_ms(&fixture, 5000);
        produce(2, 10);
        native_run(&client);
    }
    char *body = body_of(&is_whole);
    ck_assert_uint_eq(count_of(body, "\"id\":"), 12);
    ck_assert_uint_eq(count_of(body, "{\"mark\":\"heartbeat\",\"cursor\":\"c"), 2);
    free(body);
    native_client_close(&client);
    end();
}
END_TEST

// A proxy would give up when nothing comes, and a client that is cut off begin again.
START_TEST(a_long_search_says_how_far_it_is)
{
    begin();
    for (unsigned i = 0; i < 5; i++) {
        produce(60000, 1);
    }
    char *body = read_whole(NULL, "/events?attr=mqtt-no=such", "*/*"); // a key without an index
    ck_assert_uint_eq(count_of(body, "\"id\":"), 0);
    ck_assert_uint_ge(count_of(body, "{\"mark\":\"heartbeat\",\"cursor\":\"c"), 1);
    free(body);
    end();
}
END_TEST

START_TEST(a_node_that_stops_says_so)
{
    static const char *const accepts[] = {"*/*", "text/event-stream"};
    static const char *const texts[] = {
        "{\"mark\":\"error\",\"type\":\"shutting_down\",\"detail\":", "\nretry: "};
    struct native_client clients[2];
    begin();
    produce(3, 10);
    for (unsigned i = 0; i < 2; i++) {
        connect_client(NULL);
        ask("GET /events?follow HTTP/1.1\r\nHost: localhost\r\nAccept: %s\r\n\r\n", accepts[i]);
        clients[i] = client;
    }
    service_shut_down(fixture.service);
    for (unsigned i = 0; i < 2; i++) {
        bool is_whole;
        client = clients[i];
        native_run(&client);
        char *body = body_of(&is_whole);
        ck_assert_msg(strstr(body, texts[i]) != NULL, "%s", body);
        ck_assert(is_whole == (i == 1)); // a program must notice, a browser come again
        // What was sent behind a request without an end was thrown away: no other one can follow.
        ck_assert_int_lt(client.frontend->ops->tick(client.frontend, fixture.now), 0);
        free(body);
        native_client_close(&client);
    }
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("http_read");
    suite_add(suite, the_answer_is_the_same_however_it_is_cut);
    suite_add(suite, a_cursor_before_removed_events_gets_410_or_a_notice);
    suite_add(suite, a_long_read_comes_to_its_end);
    suite_add(suite, a_browser_that_is_cut_off_gets_each_event_once);
    suite_add(suite, a_node_that_is_behind_waits_for_the_rest);
    suite_add(suite, a_tail_says_where_it_is);
    suite_add(suite, a_busy_tail_says_where_it_is);
    suite_add(suite, a_long_search_says_how_far_it_is);
    suite_add(suite, a_node_that_stops_says_so);
    return check_main(suite);
}
