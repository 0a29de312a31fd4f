// Events that go in by POST and come back by GET, however the bytes on the way are cut.

#include <stdarg.h>

#include "proto/base/random.h"
#include "server/session/cluster_view.h"
#include "server/session/node.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/native_fixture.h"

static struct node_fixture fixture;
static struct native_client client;
static char more_headers[100]; // of the next requests

static void begin(struct random *random)
{
    node_fixture_init(&fixture, 1);
    const struct frontend_config config = {
        .service = fixture.service, .owner = &client, .is_local = true};
    client = (struct native_client){.fixture = &fixture, .random = random};
    ck_assert_int_eq(FRONTEND_HTTP.open(&config, &client.frontend), 0);
}

static void end(void)
{
    native_client_close(&client);
    node_fixture_deinit(&fixture);
}

// One request with this body. The answer, valid until the next one; it begins with `status`.
static const char *ask(struct bytes body, const char *status, const char *format, ...)
    PRINTF_LIKE(3, 4);
static const char *ask(struct bytes body, const char *status, const char *format, ...)
{
    char head[1024];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(head, sizeof head, format, arguments);
    va_end(arguments);
    buffer_clear(&client.received);
    native_feed(&client, bytes_of_text(head));
    snprintf(head, sizeof head, " HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %zu\r\n\r\n",
             more_headers, body.length);
    native_feed(&client, bytes_of_text(head));
    native_feed(&client, body);
    native_run(&client);
    ck_assert_int_eq(buffer_append(&client.received, bytes_of("", 1)), 0);
    const char *text = (const char *)client.received.data;
    ck_assert_msg(strncmp(text + 9, status, strlen(status)) == 0, "not %s: %s", status, text);
    return text;
}

static const struct bytes no_body;

// What the pieces of the answer's body are together.
static void join_pieces(const char *answer, struct buffer *body)
{
    const char *at = strstr(answer, "\r\n\r\n");
    size_t length = 1;
    buffer_clear(body);
    for (at += 4; length > 0; at += length + 2) {
        char *behind;
        length = strtoul(at, &behind, 16);
        at = behind + 2;
        ck_assert_int_eq(buffer_append(body, bytes_of(at, length)), 0);
    }
    ck_assert_ptr_eq(at, client.received.data + client.received.length - 1);
}

START_TEST(gives_back_what_it_stores)
{
    struct random random;
    struct buffer body = {0};
    static uint8_t data[NODE_DATA_BYTES_MAX];
    random_init(&random, test_seed());
    begin(&random);
    for (unsigned round = 0; round < test_rounds(100); round++) {
        char id[EVENT_ID_TEXT_LENGTH + 1];
        struct bytes bytes = bytes_of(data, (size_t)random_below(&random, sizeof data + 1));
        random_bytes(&random, data, bytes.length);
        const char *answer = ask(bytes, "201", "POST /events/a");
        const char *location = strstr(answer, "Location: /event/");
        ck_assert_ptr_nonnull(location);
        snprintf(id, sizeof id, "%s", location + strlen("Location: /event/"));
        join_pieces(ask(no_body, "200", "GET /event/%s?raw", id), &body);
        ck_assert(bytes_equal(buffer_bytes(&body), bytes));
    }
    buffer_deinit(&body);
    end();
}
END_TEST

START_TEST(keeps_little_of_large_events_in_memory)
{
    static uint8_t zeros[NODE_DATA_BYTES_MAX]; // six times as long in JSON
    begin(NULL);
    ck_assert_ptr_nonnull(strstr(ask(bytes_of(zeros, sizeof zeros), "201", "POST /events/a"),
                                 "/event/0000000000000000000100001"));
    ask(no_body, "200", "GET /event/1.1");
    ck_assert_uint_gt(client.received.length, 6 * sizeof zeros);
    ck_assert_uint_lt(client.unsent_max, 80 * 1024);
    end();
}
END_TEST

START_TEST(reads_headers_of_cloud_events)
{
    static const struct {
        const char *header;
        const char *json;
    } samples[] = {
        {"a b", "\"a b\""},
        {"\"a \\\" \\b\" \\c", "\"a \\\" b \\\\c\""},
        {"%41%e2%82%ac%25", "\"A€%\""},
        {"", "\"\""},
        // These are not validly encoded, and are kept as sent.
        {"\"", "\"\\\"\""},
        {"\"\\", "\"\\\"\\\\\""},
        {"5\" disk", "\"5\\\" disk\""},
        {"say \"%41\"", "\"say \\\"%41\\\"\""},
        {"%41 50% off", "\"%41 50% off\""},
        {"%4", "\"%4\""},
        {"%ff", "\"%ff\""},
        {"%C0%A0", "\"%C0%A0\""},
    };
    char expected[64];
    begin(NULL);
    for (size_t i = 0; i < sizeof samples / sizeof *samples; i++) {
        snprintf(more_headers, sizeof more_headers, "CE-Type: %s\r\n", samples[i].header);
        ask(no_body, "201", "POST /events/a");
        snprintf(expected, sizeof expected, "{\"ce-type\":%s}", samples[i].json);
        const char *answer = ask(no_body, "200", "GET /event/%zu.1", i + 1);
        ck_assert_msg(strstr(answer, expected) != NULL, "no %s: %s", expected, answer);
    }
    more_headers[0] = '\0';
    end();
}
END_TEST

// The body is damaged, so its 400 shows when the node unpacks it.
START_TEST(a_gzip_body_stays_packed_while_produces_have_no_room)
{
    begin(NULL);
    atomic_store(&fixture.node->append_bytes[false], NODE_APPEND_BYTES_MAX);
    native_feed(&client, bytes_of_text("POST /events/a HTTP/1.1\r\nHost: localhost\r\n"
                                       "Content-Encoding: gzip\r\nContent-Length: 20\r\n\r\n"));
    native_feed(&client, bytes_of("announces 1 byte\1\0\0\0", 20));
    native_run(&client);
    ck_assert_uint_eq(client.received.length, 0);
    atomic_store(&fixture.node->append_bytes[false], 0);
    node_pass_ms(&fixture, 100);
    native_run(&client);
    ck_assert_uint_gt(client.received.length, 12);
    ck_assert_mem_eq(client.received.data, "HTTP/1.1 400", 12);
    end();
}
END_TEST

// The test damages the waiting body, so its 400 shows when the node reads the body again.
START_TEST(a_waiting_body_is_not_split_again_until_its_events_have_room)
{
    begin(NULL);
    atomic_store(&fixture.node->append_bytes[false], NODE_APPEND_BYTES_MAX - 10);
    native_feed(&client, bytes_of_text("POST /events/a?split=array HTTP/1.1\r\nHost: localhost\r\n"
                                       "Content-Length: 9\r\n\r\n[1,2,3,4]"));
    native_run(&client);
    ck_assert_uint_gt(client.unfed.length, 0);
    client.unfed.data[client.unfed.length - 1] = '}';
    native_run(&client); // feeds the request again
    native_run(&client); // would fetch an answer
    ck_assert_uint_eq(client.received.length, 0);
    atomic_store(&fixture.node->append_bytes[false], 0);
    node_pass_ms(&fixture, 100);
    native_run(&client);
    ck_assert_uint_gt(client.received.length, 12);
    ck_assert_mem_eq(client.received.data, "HTTP/1.1 400", 12);
    end();
}
END_TEST

START_TEST(is_not_ready_when_it_stops)
{
    begin(NULL);
    ask(no_body, "200", "GET /readyz");
    end();
    static const char *const cases[][2] = {
        {"503", "GET /readyz"}, {"200", "GET /livez"}, {"503", "POST /events/a"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        begin(NULL);
        service_shut_down(fixture.service);
        const char *answer = ask(no_body, cases[i][0], "%s", cases[i][1]);
        ck_assert_ptr_nonnull(strstr(answer, "Connection: close"));
        end();
    }
}
END_TEST

START_TEST(a_refusal_does_not_extend_to_the_next_request)
{
    begin(NULL);
    cluster_set_why_not(fixture.node, "it has just started");
    ask(no_body, "503", "POST /events/a");
    ask(no_body, "503", "GET /readyz");
    ask(no_body, "200", "GET /readyz?read");
    cluster_set_why_not(fixture.node, "");
    ask(no_body, "200", "GET /readyz");
    ask(no_body, "201", "POST /events/a");
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("produce");
    suite_add(suite, gives_back_what_it_stores);
    suite_add(suite, keeps_little_of_large_events_in_memory);
    suite_add(suite, reads_headers_of_cloud_events);
    suite_add(suite, a_gzip_body_stays_packed_while_produces_have_no_room);
    suite_add(suite, a_waiting_body_is_not_split_again_until_its_events_have_room);
    suite_add(suite, is_not_ready_when_it_stops);
    suite_add(suite, a_refusal_does_not_extend_to_the_next_request);
    return check_main(suite);
}
