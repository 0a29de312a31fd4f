// Requests as they come, in pieces of any size, and what is in them.

#include "server/frontend/http/parser.h"

#include <stdlib.h>

#include "tests/unit/check_main.h"

static const char PLAIN[] = "POST /events/food?parent=1 HTTP/1.1\r\n"
                            "Host: a\r\n"
                            "X-Empty:\r\n"
                            "content-LENGTH: 5\r\n\r\n"
                            "hello";
static const char CHUNKED[] = "POST / HTTP/1.1\r\n"
                              "Transfer-Encoding: chunked\r\n\r\n"
                              "1\r\nh\r\n0003;x=y\r\nell\r\n1\r\no\r\n0\r\nTrailer: 1\r\n\r\n";
static const char SHORT_CHUNKS[] = "POST / HTTP/1.1\r\n"
                                   "Transfer-Encoding: chunked\r\n\r\n"
                                   "1\r\na\r\n2\r\nbc\r\n0\r\n\r\n";
static const char ODD_CHUNKS[] = "\nPOST / HTTP/1.1\n"
                                 "Transfer-Encoding: chunked\r\n\r\n"
                                 "A ;x=\"y\"\r\n\r\r\n\n012345\r\n0\r\nContent-Length: 999\r\n\r\n";
static const char BARE[] = "GET /livez HTTP/1.0\r\n\r\n";
static const char UPGRADE[] = "GET / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n";

// The text in memory of exactly its length, so that a sanitizer sees what reads beyond it.
static struct bytes exact(const char *text, size_t length)
{
    uint8_t *copy = malloc(length + 1);
    ck_assert_ptr_nonnull(copy);
    memcpy(copy, text, length);
    return bytes_of(copy, length);
}

static void drop(struct bytes bytes)
{
    free((void *)(uintptr_t)bytes.data);
}

// Gives the request with `behind` after it, `step` bytes more each time.
static void receive_in_steps(const char *request, const char *behind, size_t step)
{
    struct http_receiver receiver = {0};
    struct reason reason;
    char all[1024];
    size_t length = strlen(request);
    int total = snprintf(all, sizeof all, "%s%s", request, behind);
    size_t given = 0;
    size_t wanted = 0;
    int outcome = 0;
    while (outcome != HTTP_ALL_HERE) {
        ck_assert_uint_lt(given, (size_t)total);
        given = given + step < (size_t)total ? given + step : (size_t)total;
        struct bytes message = exact(all, given);
        outcome = http_receive(&receiver, message, &wanted, &reason);
        bool has_head = given >= (size_t)(strstr(request, "\r\n\r\n") + 4 - request);
        ck_assert(outcome == HTTP_ALL_HERE || receiver.has_head == has_head);
        ck_assert_int_ge(outcome, 0);
        drop(message);
        ck_assert_uint_le(wanted, length); // never more than there will be
        ck_assert(outcome == HTTP_ALL_HERE || wanted > given);
    }
    ck_assert_uint_eq(wanted, length);
    ck_assert_uint_eq(receiver.scanned, 0);
}

START_TEST(finds_the_end_however_the_bytes_come)
{
    const char *requests[] = {PLAIN, CHUNKED, SHORT_CHUNKS, ODD_CHUNKS, BARE, UPGRADE};
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        for (size_t step = 1; step <= strlen(requests[i]) + 20; step++) {
            receive_in_steps(requests[i], "", step);
            receive_in_steps(requests[i], "GET / HTTP/1.1\r\n\r\n", step);
        }
    }
}
END_TEST

static void expect_bytes(struct bytes bytes, const char *text)
{
    ck_assert_uint_eq(bytes.length, strlen(text));
    ck_assert_int_eq(memcmp(bytes.data, text, bytes.length), 0);
}

START_TEST(reads_heads)
{
    struct http_head head;
    struct bytes body;
    struct buffer joined = {0};
    struct bytes message = exact(PLAIN, strlen(PLAIN));
    ck_assert_int_eq(http_message_read(message, &head, &body, &joined), 0);
    ck_assert_int_eq(head.verb, HTTP_VERB_POST);
    expect_bytes(head.target, "/events/food?parent=1");
    ck_assert_uint_eq(head.headers_count, 3);
    expect_bytes(http_header_find(&head, "host"), "a");
    expect_bytes(http_header_find(&head, "x-empty"), "");
    ck_assert_ptr_nonnull(http_header_find(&head, "x-empty").data);
    ck_assert_ptr_null(http_header_find(&head, "x-empt").data);
    ck_assert_uint_eq(head.length, 5);
    ck_assert(head.keeps_alive && !head.is_1_0 && !head.is_chunked);
    drop(message);

    ck_assert_int_eq(http_message_read(bytes_of_text(BARE), &head, &body, &joined), 0);
    ck_assert(head.is_1_0 && !head.keeps_alive);
    ck_assert_int_eq(head.verb, HTTP_VERB_GET);
    ck_assert_uint_eq(head.length, 0);

    ck_assert_int_eq(http_message_read(bytes_of_text(CHUNKED), &head, &body, &joined), 0);
    ck_assert(head.is_chunked);
    ck_assert_uint_eq(head.headers_count, 1);
    ck_assert_uint_eq(head.length, 0);
    buffer_deinit(&joined);
}
END_TEST

START_TEST(reads_bodies)
{
    struct http_head head;
    struct buffer joined = {0};
    struct bytes body;
    ck_assert_int_eq(http_message_read(bytes_of_text(PLAIN), &head, &body, &joined), 0);
    expect_bytes(body, "hello");
    ck_assert_uint_eq(joined.length, 0); // it lies where it came
    ck_assert_int_eq(http_message_read(bytes_of_text(CHUNKED), &head, &body, &joined), 0);
    expect_bytes(body, "hello");
    ck_assert_int_eq(http_message_read(bytes_of_text(BARE), &head, &body, &joined), 0);
    ck_assert_uint_eq(body.length, 0);
    buffer_deinit(&joined);
}
END_TEST

static int outcome_of(const char *request)
{
    struct http_receiver receiver = {0};
    struct reason reason;
    size_t wanted;
    return http_receive(&receiver, bytes_of_text(request), &wanted, &reason);
}

START_TEST(refuses_what_two_programs_could_read_differently)
{
    ck_assert_int_eq(outcome_of("POST / HTTP/1.1\r\nContent-Length: 3\r\n"
                                "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n"),
                     ERR_INVALID);
    ck_assert_int_eq(outcome_of("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n"
                                "Content-Length: 3\r\n\r\n0\r\n\r\n"),
                     ERR_INVALID);
    ck_assert_int_eq(outcome_of("POST / HTTP/1.1\r\nContent-Length: 3\r\n"
                                "Content-Length: 4\r\n\r\nabcd"),
                     ERR_INVALID);
    ck_assert_int_eq(outcome_of("POST / HTTP/1.1\r\nContent-Length: -3\r\n\r\nabc"), ERR_INVALID);
    ck_assert_int_eq(outcome_of("HELLO\r\n\r\n"), ERR_INVALID);

    static const char *const wrong[] = {"GET / HTTP/1.1\r\nA: b\r\n c\r\n\r\n",
                                        "GET / HTTP/1.1\r\nHost : a\r\n\r\n"};
    for (int i = 0; i < 2; i++) {
        struct http_head head;
        struct bytes body;
        struct buffer joined = {0};
        ck_assert_int_eq(http_message_read(bytes_of_text(wrong[i]), &head, &body, &joined),
                         ERR_INVALID);
    }
}
END_TEST

START_TEST(refuses_malformed_chunks_however_the_bytes_come)
{
    static const char *const wrong[] = {
        "\r\n1\r\naXX0\r\n\r\n",        "\r\n1\r\na\n\n0\r\n\r\n",   "\r\n1\r\na\rX0\r\n\r\n",
        "\r\n1\rXa\r\n0\r\n\r\n",       "\r\n1 2\r\na\r\n0\r\n\r\n", "\r\n1;x\ny\r\na\r\n0\r\n\r\n",
        "\r\n1;\x01\r\na\r\n0\r\n\r\n", "\r\n1\r\na\r\n0\r\n\rX",    "\r\n1\r\na\r\n0\r\n\n",
        "\rX1\r\na\r\n0\r\n\r\n",
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        char request[128];
        size_t length =
            (size_t)snprintf(request, sizeof request,
                             "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n%s", wrong[i]);
        for (size_t split = 1; split <= length; split++) {
            struct http_receiver receiver = {0};
            struct reason reason;
            size_t wanted;
            int outcome = http_receive(&receiver, bytes_of(request, split), &wanted, &reason);
            if (outcome == 0) {
                outcome = http_receive(&receiver, bytes_of(request, length), &wanted, &reason);
            }
            ck_assert_msg(outcome == ERR_INVALID, "sample %zu, split at %zu", i, split);
        }
    }
}
END_TEST

// Checks that the request ends where it should at every split, though another request follows.
static void expect_request(const char *request, const char *target, const char *data)
{
    char all[1024];
    snprintf(all, sizeof all, "%s\n%s", request, PLAIN);
    for (size_t split = 1; split < strlen(request); split++) {
        struct http_receiver receiver = {0};
        struct reason reason;
        size_t wanted;
        ck_assert_int_eq(http_receive(&receiver, bytes_of(all, split), &wanted, &reason), 0);
        ck_assert_int_eq(http_receive(&receiver, bytes_of_text(all), &wanted, &reason),
                         HTTP_ALL_HERE);
        ck_assert_uint_eq(wanted, strlen(request));
    }
    struct http_head head;
    struct bytes body = {0};
    struct buffer joined = {0};
    ck_assert_int_eq(http_message_read(bytes_of_text(request), &head, &body, &joined), 0);
    expect_bytes(head.target, target);
    ck_assert(bytes_equal(body, bytes_of_text(data)));
    buffer_deinit(&joined);
}

START_TEST(takes_utf8_in_a_target_but_not_in_a_method_or_version)
{
    expect_request("GET /events?attr=city=Köln HTTP/1.1\r\n\r\n", "/events?attr=city=Köln", "");
    expect_request("\r\nPUT  /東京 HTTP/1.1\r\nContent-Length: 2\r\n\r\nö", "/東京", "ö");
    for (int digits = 230; digits < 260; digits++) { // llhttp gets the line in pieces
        char target[300];
        char request[400];
        snprintf(target, sizeof target, "/%0*dö", digits, 0);
        snprintf(request, sizeof request, "GET %s HTTP/1.1\n\n", target);
        expect_request(request, target, "");
    }
    ck_assert_int_eq(outcome_of("GÖT / HTTP/1.1\r\n\r\n"), ERR_INVALID);
    ck_assert_int_eq(outcome_of("GET / HTTP/1.1ö\r\n\r\n"), ERR_INVALID);
    ck_assert_int_eq(outcome_of("GET /ö\x7f HTTP/1.1\r\n\r\n"), ERR_INVALID);
}
END_TEST

START_TEST(a_bare_line_feed_ends_exactly_one_line_of_the_head)
{
    expect_request("GET /livez HTTP/1.0\n\n", "/livez", "");
    expect_request("GET / HTTP/1.1\n\r\n", "/", "");
    expect_request("GET / HTTP/1.1\r\n\n", "/", "");
    expect_request("GET / HTTP/1.1\nA:\n\n", "/", "");
    expect_request("PUT / HTTP/1.1\nA: b\nContent-Length: 2\n\n\n\n", "/", "\n\n");
    expect_request("PUT / HTTP/1.1\nTransfer-Encoding: chunked\n\n1\r\n\n\r\n0\r\n\r\n", "/", "\n");
    expect_request(ODD_CHUNKS, "/", "\r\r\n\n012345");

    static const char *const wrong[] = {
        "GET / HTTP/1.1\rA: b\n\n",
        "GET / HTTP/1.1\nA: b\rC: d\n\n",
        "GET / HTTP/1.1\nA: b\n c\n\n",
        "PUT / HTTP/1.1\nTransfer-Encoding: chunked\nContent-Length: 5\n\n0\r\n\r\n",
        "PUT / HTTP/1.1\nTransfer-Encoding: chunked\n\n1\n\na\r\n0\r\n\r\n",
        "PUT / HTTP/1.1\nTransfer-Encoding: chunked\n\n1\r\na\n0\r\n\r\n",
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        ck_assert_msg(outcome_of(wrong[i]) == ERR_INVALID, "sample %zu", i);
    }
}
END_TEST

START_TEST(limits_a_head_that_comes_in_one_piece)
{
    static char request[HTTP_HEAD_BYTES_MAX + 2];
    int digits = HTTP_HEAD_BYTES_MAX - (int)strlen("GET / HTTP/1.1\n\n");
    snprintf(request, sizeof request, "GET /%0*d HTTP/1.1\n\n", digits, 0);
    ck_assert_int_eq(outcome_of(request), HTTP_ALL_HERE);
    snprintf(request, sizeof request, "GET /%0*d HTTP/1.1\n\n", digits + 1, 0);
    ck_assert_int_eq(outcome_of(request), ERR_LIMIT);
}
END_TEST

START_TEST(limits_heads)
{
    struct buffer text = {0};
    struct http_head head;
    struct bytes body;
    struct buffer joined = {0};
    ck_assert_int_eq(buffer_append(&text, bytes_of_text("GET / HTTP/1.1\r\n")), 0);
    for (int i = 0; i <= HTTP_HEADERS_MAX; i++) {
        ck_assert_int_eq(buffer_append(&text, bytes_of_text("A: b\r\n")), 0);
    }
    ck_assert_int_eq(buffer_append(&text, bytes_of_text("\r\n")), 0);
    ck_assert_int_eq(http_message_read(buffer_bytes(&text), &head, &body, &joined), ERR_LIMIT);

    struct http_receiver receiver = {0};
    struct reason reason;
    size_t wanted;
    text.length -= 2;
    while (text.length <= HTTP_HEAD_BYTES_MAX) {
        ck_assert_int_eq(buffer_append(&text, bytes_of_text("A: b\r\n")), 0);
    }
    ck_assert_int_eq(http_receive(&receiver, buffer_bytes(&text), &wanted, &reason), ERR_LIMIT);
    buffer_deinit(&text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("http parser");
    suite_add(suite, finds_the_end_however_the_bytes_come);
    suite_add(suite, reads_heads);
    suite_add(suite, reads_bodies);
    suite_add(suite, refuses_what_two_programs_could_read_differently);
    suite_add(suite, refuses_malformed_chunks_however_the_bytes_come);
    suite_add(suite, takes_utf8_in_a_target_but_not_in_a_method_or_version);
    suite_add(suite, a_bare_line_feed_ends_exactly_one_line_of_the_head);
    suite_add(suite, limits_a_head_that_comes_in_one_piece);
    suite_add(suite, limits_heads);
    return check_main(suite);
}
