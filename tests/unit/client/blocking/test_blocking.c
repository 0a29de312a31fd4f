// The blocking layer over real sockets, where the socket itself makes a difference.

#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "client/core/core.h"
#include "client/weir.h"
#include "proto/base/limits.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "tests/unit/check_main.h"

static char folder[32];
static char address[64];
static int listener;
static int accepted; // of the first connection; later ones are left to the backlog

static void setup(void)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    snprintf(folder, sizeof folder, "/tmp/weir-blocking-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    snprintf(address, sizeof address, "%s/socket", folder);
    memcpy(name.sun_path, address, strlen(address) + 1);
    listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_ge(listener, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&name, sizeof name), 0);
    ck_assert_int_eq(listen(listener, 16), 0);
}

static void teardown(void)
{
    close(accepted);
    close(listener);
    unlink(address);
    rmdir(folder);
}

static uint64_t receive_request(enum request_kind kind)
{
    static struct buffer received;
    struct request request;
    struct reason reason;
    struct bytes message;
    size_t needed;
    buffer_clear(&received);
    for (;;) {
        uint8_t bytes[4096];
        ssize_t length = recv(accepted, bytes, sizeof bytes, 0);
        ck_assert_int_gt(length, 0);
        ck_assert_int_eq(buffer_append(&received, bytes_of(bytes, (size_t)length)), 0);
        struct bytes rest = buffer_bytes(&received);
        if (frame_next(&rest, FRAME_BYTES_MAX, &message, &needed) == 0) {
            break;
        }
    }
    ck_assert_int_eq(request_decode(message, &request, &reason), 0);
    ck_assert_int_eq(request.kind, kind);
    uint64_t id = request.id;
    buffer_deinit(&received);
    return id;
}

// The node: it says hello, and nothing more.
static void *greet(void *unused)
{
    accepted = accept(listener, NULL, NULL);
    ck_assert_int_ge(accepted, 0);
    struct buffer frame = {0};
    const struct reply reply = {
        .kind = REPLY_HELLO,
        .id = receive_request(REQUEST_HELLO),
        .cursor = bytes_of("\x80", 1),
        .hello = {.version = 1,
                  .features = NODE_FEATURES_REQUIRED,
                  .server_version = bytes_of_text("weir test"),
                  .actor = 1,
                  .cluster_name = bytes_of_text("test"),
                  .cluster = bytes_of("0123456789abcdef", 16),
                  .node = bytes_of("fedcba9876543210", 16),
                  .data_bytes_max = MIB},
    };
    ck_assert_int_eq(reply_encode(&reply, &frame), 0);
    ck_assert_int_eq(send(accepted, frame.data, frame.length, MSG_NOSIGNAL), frame.length);
    buffer_deinit(&frame);
    return NULL;
}

static void drain(struct weir *weir)
{
    const struct weir_notice *notice;
    int outcome;
    while ((outcome = weir_next(weir, &notice)) == 0) {
    }
    ck_assert_int_eq(outcome, WEIR_NOTHING);
}

// A client that is connected, and has nothing to say.
static struct weir *opened(void)
{
    const char *const addresses[] = {address, address, address};
    const struct weir_options options = {
        .size = sizeof options, .addresses = addresses, .addresses_count = 3};
    struct weir *weir;
    struct weir_reason reason;
    pthread_t node;
    ck_assert_int_eq(pthread_create(&node, NULL, greet, NULL), 0);
    ck_assert_int_eq(weir_open(&options, 30000, &weir, &reason), 0);
    ck_assert_int_eq(pthread_join(node, NULL), 0);
    drain(weir);
    ck_assert_int_eq(weir_turn(weir), WEIR_NOTHING);
    return weir;
}

static void expect_lost(struct weir *weir)
{
    const struct weir_notice *notice;
    ck_assert_int_eq(weir_next(weir, &notice), 0);
    ck_assert_int_eq(notice->kind, WEIR_NOTICE_DISCONNECTED);
    drain(weir);
}

// Nothing is received, and the next connection, to the node's backlog, stands within the same turn:
// its socket may have the number of the one that was lost.
START_TEST(a_turn_in_which_the_connection_was_lost_has_brought_something)
{
    struct weir *weir = opened();
    weir_leave(weir, weir_clock());
    ck_assert_int_eq(weir_turn(weir), 0);
    expect_lost(weir);
    ck_assert_int_eq(weir_turn(weir), WEIR_NOTHING);
    weir_free(weir);
}
END_TEST

START_TEST(a_turn_in_which_nobody_could_be_connected_has_brought_something)
{
    struct weir *weir = opened();
    ck_assert_int_eq(unlink(address), 0);
    weir_leave(weir, weir_clock());
    ck_assert_int_eq(weir_turn(weir), 0); // lost, and one address tried
    expect_lost(weir);
    ck_assert_int_eq(weir_turn(weir), 0); // another one
    expect_lost(weir);
    weir_free(weir);
}
END_TEST

START_TEST(a_node_that_is_silent_when_tls_begins_is_given_up)
{
    const char *const addresses[] = {address};
    struct weir_options options = {
        .size = sizeof options,
        .addresses = addresses,
        .addresses_count = 1,
        .reconnect = WEIR_RECONNECT_LATER,
        .connect_timeout_ms = 50,
        .tls = true,
    };
    struct sockaddr_in name = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t length = sizeof name;
    struct weir *weir;
    struct weir_reason reason;
    int silent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(silent, (struct sockaddr *)&name, length), 0);
    ck_assert_int_eq(listen(silent, 1), 0);
    ck_assert_int_eq(getsockname(silent, (struct sockaddr *)&name, &length), 0);
    snprintf(address, sizeof address, "127.0.0.1:%d", ntohs(name.sin_port));
    ck_assert_int_eq(weir_open(&options, -1, &weir, &reason), WEIR_ERR_CONNECT);
    ck_assert_ptr_nonnull(strstr(reason.text, address));
    ck_assert_ptr_nonnull(strstr(reason.text, "the TLS handshake in time"));
    close(silent);
}
END_TEST

// The node is silent, so only the time limit can end the wait. The parentheses call the function
// that programs of 0.2.0 call, whose struct ends after `context`.
START_TEST(a_wait_ends_with_the_time_limit_and_fills_only_the_struct_that_the_program_has)
{
    struct weir *weir = opened();
    const struct weir_draft draft = {.size = sizeof draft, .name = "/a"};
    const struct weir_produce_options options = {
        .size = sizeof options, .expect = WEIR_EXPECT_ANY, .timeout_ms = 1, .context = weir};
    uint64_t tickets[2];
    ck_assert_int_eq(weir_produce(weir, &draft, 1, &options, &tickets[0]), 0);
    ck_assert_int_eq(weir_produce(weir, &draft, 1, &options, &tickets[1]), 0);
    struct weir_produced produced = {.number = 7};
    ck_assert_int_eq((weir_wait_produced)(weir, tickets[0], -1, &produced), 0);
    ck_assert_int_eq(produced.err, WEIR_ERR_UNKNOWN);
    ck_assert(produced.context == weir && produced.number == 7);
    ck_assert_int_eq(weir_wait_produced(weir, tickets[1], -1, &produced), 0);
    ck_assert_uint_eq(produced.number, 0);
    weir_free(weir);
}
END_TEST

START_TEST(a_wait_takes_an_answer_that_was_received_before_it_began)
{
    struct weir *weir = opened();
    const struct weir_result *result;
    struct buffer frames = {0};
    uint64_t tickets[2];
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(weir_get(weir, (struct weir_id){1, 1}, NULL, &tickets[i]), 0);
        weir_push(weir);
        const struct reply reply = {
            .kind = REPLY_ERROR, .id = receive_request(REQUEST_GET), .error.code = WIRE_NOT_FOUND};
        ck_assert_int_eq(reply_encode(&reply, &frames), 0);
    }
    ck_assert_int_eq(send(accepted, frames.data, frames.length, MSG_NOSIGNAL), frames.length);
    const struct weir_notice *notice;
    ck_assert_int_eq(weir_wait_next(weir, -1, &notice), 0);
    ck_assert_int_eq(weir_wait_result(weir, tickets[1], 0, &result), 0);
    buffer_deinit(&frames);
    weir_free(weir);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client/sockets/blocking");
    const TTest *tests[] = {
        a_turn_in_which_the_connection_was_lost_has_brought_something,
        a_turn_in_which_nobody_could_be_connected_has_brought_something,
        a_node_that_is_silent_when_tls_begins_is_given_up,
        a_wait_ends_with_the_time_limit_and_fills_only_the_struct_that_the_program_has,
        a_wait_takes_an_answer_that_was_received_before_it_began,
    };
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        TCase *test_case = tcase_create(tests[i]->name);
        tcase_add_checked_fixture(test_case, setup, teardown);
        tcase_set_timeout(test_case, 60);
        tcase_add_test(test_case, tests[i]);
        suite_add_tcase(suite, test_case);
    }
    return check_main(suite);
}
