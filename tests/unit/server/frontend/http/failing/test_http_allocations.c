// Every allocation of the service and of HTTP fails once, one at a time, while a client stores and
// reads events: nothing crashes or leaks, and an answer that seems whole is whole.

#include <string.h>

#include "server/frontend/frontend.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

// Linked with --wrap: allocations of our own code come here.
void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *pointer, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *pointer, size_t size);

static bool is_armed; // while a call into the service or the front end runs
static uint64_t failing_nth;
static uint64_t allocations;

static bool allocation_fails(void)
{
    return is_armed && ++allocations == failing_nth;
}

void *__wrap_malloc(size_t size)
{
    return allocation_fails() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return allocation_fails() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *pointer, size_t size)
{
    return allocation_fails() ? NULL : __real_realloc(pointer, size);
}

enum { EVENTS = 200 };

static struct node_fixture fixture;
static struct frontend *frontend;
static bool is_closed; // the last connection, by the node

static void pull(struct buffer *received)
{
    struct iovec piece;
    size_t count;
    do {
        is_armed = true;
        count = frontend->ops->peek(frontend, &piece, 1);
        is_armed = false;
        if (count > 0) {
            ck_assert_int_eq(buffer_append(received, bytes_of(piece.iov_base, piece.iov_len)), 0);
            frontend->ops->sent(frontend, piece.iov_len);
        }
    } while (count > 0);
}

// Sends one request on a connection of its own. What comes, with a NUL behind it.
static void ask(const char *text, struct buffer *received)
{
    const struct frontend_config config = {
        .service = fixture.service, .peer_name = "test", .is_local = true};
    struct bytes rest = bytes_of_text(text);
    int ended = 0;
    buffer_clear(received);
    is_armed = true;
    int err = FRONTEND_HTTP.open(&config, &frontend);
    is_armed = false;
    is_closed = err != 0;
    if (err != 0) {
        return;
    }
    for (unsigned i = 0; i < 40; i++) {
        size_t taken = 0;
        size_t wanted = 0;
        is_armed = true;
        if (ended == 0 && rest.length > 0) {
            ended = frontend->ops->feed(frontend, rest, fixture.now, &taken, &wanted);
            rest = bytes_of(rest.data + taken, rest.length - taken);
        }
        service_turn(fixture.service, fixture.now);
        while (service_take_ready(fixture.service, true) != NULL) {
        }
        is_armed = false;
        pull(received);
        node_settle_step(&fixture);
    }
    is_closed = ended != 0 || instant_reached(frontend->ops->deadline(frontend), fixture.now);
    frontend->ops->close(frontend);
    ck_assert_int_eq(buffer_append(received, bytes_of("", 1)), 0);
}

static unsigned count_of(const char *text, const char *word)
{
    unsigned count = 0;
    for (const char *at = text; (at = strstr(at, word)) != NULL; at++) {
        count++;
    }
    return count;
}

// Whether a client sees the end of the answer.
static bool has_end(const char *answer)
{
    const char *at = strstr(answer, "\r\n\r\n");
    size_t length = 1;
    const char *header = strstr(answer, "\r\nContent-Length: ");
    if (at == NULL || header != NULL) {
        return at != NULL && strlen(at + 4) == strtoul(header + 18, NULL, 10);
    }
    for (at += 4; *at != '\0' && length > 0;) {
        char *behind;
        length = strtoul(at, &behind, 16);
        at = strlen(behind) >= length + 4 ? behind + length + 4 : "";
    }
    return length == 0;
}

// An EventSource is told when to come again at the start, and with an error at the end.
static bool is_broken_off(const char *answer)
{
    const char *last = NULL;
    for (const char *at = answer; (at = strstr(at, "retry: ")) != NULL; at++) {
        last = at;
    }
    return last != NULL && strstr(last, "\"id\":\"") == NULL;
}

static void read_events(const char *accept)
{
    char text[300];
    struct buffer received = {0};
    snprintf(text, sizeof text,
             "GET /events?namespace=/kind*/**&from=@&attr=k=v&not-before=@0 HTTP/1.1\r\n"
             "Host: localhost\r\nAccept: %s\r\n\r\n",
             accept);
    ask(text, &received);
    const char *answer = received.length > 0 ? (const char *)received.data : "";
    bool is_whole =
        has_end(answer) && strstr(answer, "HTTP/1.1 200 ") == answer && !is_broken_off(answer);
    ck_assert_msg(is_whole || failing_nth > 0, "%s", answer);
    ck_assert_uint_eq(!is_whole || count_of(answer, "\"id\":\"") == EVENTS, true);
    ck_assert_msg(has_end(answer) || is_closed, "allocation %u: a client waits for ever after %s",
                  (unsigned)failing_nth, answer);
    buffer_deinit(&received);
}

#define HOST " HTTP/1.1\r\nHost: localhost\r\n"

// Requests, and what is in the answer if it says that it went well and has its end.
static const struct {
    const char *request;
    const char *part;
} others[] = {
    {"POST /events/a?attr=k=v&parent=1.1&wait-for=@" HOST
     "ce-type: %41\r\nContent-Type: a/b\r\nContent-Length: 1\r\n\r\nx",
     "\"cursor\":\"c"},
    {"POST /events?namespace=/a" HOST "Content-Type: application/x-ndjson\r\n"
     "Content-Length: 35\r\n\r\n{\"data\":\"plain\"}\n{\"data\":\"\\u0041\"}\n",
     "\"count\":2,"},
    {"POST /events/a?split=array" HOST "Content-Length: 8\r\n\r\n[{},\"b\"]", "\"count\":2,"},
    {"POST /events/a?split=cloudevents" HOST "Content-Type: application/cloudevents-batch+json\r\n"
     "Content-Length: 24\r\n\r\n[{\"id\":\"1\",\"data\":1},{}]",
     "\"count\":2,"},
    {"GET /events/a?backwards" HOST "\r\n", "{\"mark\":\"end\"}"},
    {"GET /event/201.1" HOST "\r\n", "\"namespace\":\"/a\""},
    {"GET /event/1.1?raw&wait-for=@" HOST "\r\n", "some text, and a bit more of it"},
    {"GET /namespaces?namespace=/kind1/*" HOST "\r\n", "\"events\":200,"},
    {"GET /namespaces/total?namespace=/kind1/*&before=/l" HOST "\r\n", "\"last_timestamp\":"},
    {"GET /metrics" HOST "\r\n", "\nweir_memory_budget_bytes "},
};

static void ask_others(void)
{
    struct buffer received = {0};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        ask(others[i].request, &received);
        const char *answer = received.length > 0 ? (const char *)received.data : "";
        bool is_good = strncmp(answer, "HTTP/1.1 20", 11) == 0 && has_end(answer);
        ck_assert_msg(is_good || failing_nth > 0, "%s%s", others[i].request, answer);
        ck_assert_msg(!is_good || strstr(answer, others[i].part) != NULL, "%s", answer);
        ck_assert_msg(has_end(answer) || is_closed, "a client waits for ever after %s", answer);
    }
    buffer_deinit(&received);
}

static void fill(void)
{
    struct client client;
    struct buffer events = {0};
    struct buffer attributes = {0};
    const struct attribute attribute = {
        .key = bytes_of_text("k"), .value = bytes_of_text("v"), .value_is_text = true};
    ck_assert_int_eq(attributes_append(&attributes, &attribute, 1, (struct event_id){0}), 0);
    for (unsigned i = 0; i < EVENTS; i++) {
        ck_assert_int_eq(event_append(&events, bytes_of_text("/kind1/a"),
                                      bytes_of_text("some text, and a bit more of it"),
                                      buffer_bytes(&attributes)),
                         0);
    }
    struct request request = {.kind = REQUEST_PRODUCE, .id = 1};
    request.produce.events = buffer_bytes(&events);
    request.produce.events_count = EVENTS;
    client_open(&client, &fixture);
    client_submit(&client, &request);
    client_run(&client);
    client_close(&client);
    buffer_deinit(&events);
    buffer_deinit(&attributes);
}

static void converse(void)
{
    node_fixture_init(&fixture, 3);
    fill();
    read_events("*/*");
    read_events("text/event-stream");
    read_events("application/json");
    ask_others();
    node_fixture_deinit(&fixture);
}

START_TEST(each_allocation_may_fail)
{
    failing_nth = 0;
    allocations = 0;
    converse();
    uint64_t count = allocations;
    ck_assert_uint_gt(count, 50);
    for (uint64_t nth = 1; nth <= count; nth++) {
        failing_nth = nth;
        allocations = 0;
        converse();
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/http_allocations");
    suite_add(suite, each_allocation_may_fail);
    return check_main(suite);
}
