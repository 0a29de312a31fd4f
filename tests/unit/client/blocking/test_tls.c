// TLS over a pair of sockets, with a node that the test plays: what is sent and received, and what
// there is to wait for.

#include "client/blocking/tls.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/base/random.h"
#include "tests/unit/check_main.h"

enum { CLIENT = 0, NODE = 1, STREAM_BYTES = 3000000 };

static char ca_file[32];
static SSL_CTX *context;
static SSL *node;
static int ends[2];
static struct ssl_ctx_st *trust;
static struct tls_node named;
static struct tls *client;

// For node.example, signed by itself.
static X509 *sign_certificate(EVP_PKEY *key)
{
    X509 *certificate = X509_new();
    X509_EXTENSION *names =
        X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, "DNS:node.example");
    ck_assert_int_eq(X509_set_version(certificate, X509_VERSION_3), 1);
    ck_assert_ptr_nonnull(X509_gmtime_adj(X509_getm_notBefore(certificate), 0));
    ck_assert_ptr_nonnull(X509_gmtime_adj(X509_getm_notAfter(certificate), 86400));
    ck_assert_int_eq(X509_set_pubkey(certificate, key), 1);
    ck_assert_int_eq(X509_add_ext(certificate, names, -1), 1);
    ck_assert_int_gt(X509_sign(certificate, key, EVP_sha256()), 0);
    X509_EXTENSION_free(names);
    return certificate;
}

static void setup(void)
{
    struct reason reason = {0};
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = sign_certificate(key);
    snprintf(ca_file, sizeof ca_file, "/tmp/weir-tls-XXXXXX");
    FILE *file = fdopen(mkstemp(ca_file), "w");
    ck_assert_int_eq(PEM_write_X509(file, certificate), 1);
    ck_assert_int_eq(fclose(file), 0);
    context = SSL_CTX_new(TLS_server_method());
    ck_assert_int_eq(SSL_CTX_use_certificate(context, certificate), 1);
    ck_assert_int_eq(SSL_CTX_use_PrivateKey(context, key), 1);
    X509_free(certificate);
    EVP_PKEY_free(key);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends), 0);
    node = SSL_new(context);
    ck_assert_int_eq(SSL_set_fd(node, ends[NODE]), 1);
    SSL_set_accept_state(node);
    SSL_set_mode(node, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    ck_assert_int_eq(tls_trust_new(ca_file, &trust, &reason), 0);
    named = (struct tls_node){.address = "node.example.:3000"};
    client = tls_node_connect(&named, trust, NULL, ends[CLIENT]);
    ck_assert_ptr_nonnull(client);
}

static void teardown(void)
{
    tls_free(client);
    tls_settings_free(trust);
    SSL_free(node);
    SSL_CTX_free(context);
    close(ends[CLIENT]);
    close(ends[NODE]);
    unlink(ca_file);
}

static void greet(void)
{
    struct reason reason = {0};
    int outcome = TLS_WAITS;
    while (outcome == TLS_WAITS) {
        outcome = tls_node_greet(&named, client, &reason);
        (void)SSL_do_handshake(node);
    }
    ck_assert_msg(outcome == 0, "%s", reason.text);
    ck_assert(!tls_is_blocked(client));
}

static ssize_t send_tls(const void *data, size_t length)
{
    return tls_send(client, &(struct iovec){.iov_base = (void *)data, .iov_len = length}, 1);
}

// Fills the way to the node with bytes that it has to throw away.
static size_t block(void)
{
    char zeros[4096] = {0};
    size_t length = 0;
    for (size_t size = sizeof zeros; size > 0; size /= 2) {
        ssize_t sent;
        while ((sent = send(ends[CLIENT], zeros, size, 0)) > 0) {
            length += (size_t)sent;
        }
    }
    return length;
}

static void unblock(size_t length)
{
    char zeros[4096];
    while (length > 0) {
        size_t wanted = length < sizeof zeros ? length : sizeof zeros;
        ssize_t received = recv(ends[NODE], zeros, wanted, 0);
        ck_assert_int_gt(received, 0);
        length -= (size_t)received;
    }
}

static uint8_t *stream_new(struct random *random)
{
    uint8_t *stream = malloc(STREAM_BYTES);
    for (size_t i = 0; i < STREAM_BYTES; i++) {
        stream[i] = (uint8_t)random_below(random, 256);
    }
    return stream;
}

// Each time more is to be sent, from another place in memory.
START_TEST(what_is_counted_as_sent_arrives)
{
    struct random random;
    random_init(&random, test_seed());
    uint8_t *stream = stream_new(&random);
    uint8_t *seen = malloc(STREAM_BYTES);
    size_t offered = 0;
    size_t sent = 0;
    size_t seen_length = 0;
    greet();
    while (seen_length < STREAM_BYTES) {
        offered += random_below(&random, STREAM_BYTES - offered + 1) / 8 + 1;
        offered = offered < STREAM_BYTES ? offered : STREAM_BYTES;
        uint8_t *copy = malloc(offered - sent + 1);
        memcpy(copy, stream + sent, offered - sent);
        ssize_t more = offered > sent ? send_tls(copy, offered - sent) : 0;
        ck_assert(more >= 0 || errno == EAGAIN);
        sent += more > 0 ? (size_t)more : 0;
        free(copy);
        size_t length;
        while (SSL_read_ex(node, seen + seen_length, STREAM_BYTES - seen_length, &length) == 1) {
            seen_length += length;
        }
        ck_assert_uint_eq(seen_length, sent);
    }
    ck_assert_mem_eq(seen, stream, STREAM_BYTES);
    free(stream);
    free(seen);
}
END_TEST

START_TEST(what_is_left_to_receive_is_seen_by_poll)
{
    struct random random;
    random_init(&random, test_seed());
    uint8_t *stream = stream_new(&random);
    uint8_t *seen = malloc(STREAM_BYTES + TLS_RECEIVE_MIN);
    size_t sent = 0;
    size_t seen_length = 0;
    greet();
    while (seen_length < STREAM_BYTES) {
        for (uint64_t records = random_below(&random, 9) + 1; records > 0; records--) {
            size_t length = random_below(&random, 8000) + 1;
            length = length < STREAM_BYTES - sent ? length : STREAM_BYTES - sent;
            size_t more = 0;
            ck_assert(length == 0 || SSL_write_ex(node, stream + sent, length, &more) == 1);
            sent += more;
        }
        struct pollfd polled = {.fd = ends[CLIENT], .events = POLLIN};
        while (seen_length < sent) {
            ck_assert_int_eq(poll(&polled, 1, 0), 1);
            size_t space = TLS_RECEIVE_MIN + random_below(&random, 2 * TLS_RECEIVE_MIN);
            size_t left = STREAM_BYTES + TLS_RECEIVE_MIN - seen_length;
            ssize_t received = tls_receive(client, seen + seen_length, space < left ? space : left);
            ck_assert_int_gt(received, 0);
            seen_length += (size_t)received;
        }
    }
    ck_assert_mem_eq(seen, stream, STREAM_BYTES);
    free(stream);
    free(seen);
}
END_TEST

START_TEST(the_handshake_waits_for_what_it_needs)
{
    struct reason reason = {0};
    size_t length = block();
    ck_assert_int_eq(tls_node_greet(&named, client, &reason), TLS_WAITS);
    ck_assert(tls_is_blocked(client));
    unblock(length);
    ck_assert_int_eq(tls_node_greet(&named, client, &reason), TLS_WAITS);
    ck_assert(!tls_is_blocked(client));
    greet();
}
END_TEST

// The node wants other keys from now on: its wish is answered before the next bytes.
START_TEST(keys_change_in_between)
{
    char space[TLS_RECEIVE_MIN];
    greet();
    size_t length = block();
    ck_assert_int_eq(SSL_key_update(node, SSL_KEY_UPDATE_REQUESTED), 1);
    ck_assert_int_eq(SSL_write(node, "new", 3), 3);
    ck_assert_int_eq(tls_receive(client, space, sizeof space), 3);
    ck_assert_int_eq(send_tls("hello", 5), 5); // is kept
    ck_assert_int_eq(send_tls("more", 4), -1);
    ck_assert_int_eq(errno, EAGAIN);
    unblock(length);
    ck_assert_int_eq(tls_flush(client), 0);
    ck_assert_int_eq(SSL_read(node, space, sizeof space), 5);
}
END_TEST

START_TEST(what_the_node_said_before_it_closed_is_received)
{
    char space[TLS_RECEIVE_MIN];
    greet();
    ck_assert_int_eq(SSL_write(node, "goodbye", 7), 7);
    ck_assert_int_eq(shutdown(ends[NODE], SHUT_RDWR), 0);
    ck_assert_int_eq(send_tls("hello", 5), -1);
    ck_assert_int_eq(errno, EPIPE);
    ck_assert_int_eq(tls_receive(client, space, sizeof space), 7);
    ck_assert_mem_eq(space, "goodbye", 7);
    ck_assert_int_eq(tls_receive(client, space, sizeof space), 0);
}
END_TEST

START_TEST(both_sides_take_leave)
{
    char space[TLS_RECEIVE_MIN];
    greet();
    ck_assert_int_eq(SSL_shutdown(node), 0);
    ck_assert_int_eq(tls_receive(client, space, sizeof space), 0);
    ck_assert_int_eq(tls_end(client), 0);
    tls_free(client);
    client = NULL;
    ck_assert_int_eq(SSL_read(node, space, sizeof space), 0);
    ck_assert_int_eq(SSL_get_error(node, 0), SSL_ERROR_ZERO_RETURN);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client/tls/tls");
    const TTest *tests[] = {
        what_is_counted_as_sent_arrives,
        what_is_left_to_receive_is_seen_by_poll,
        the_handshake_waits_for_what_it_needs,
        keys_change_in_between,
        what_the_node_said_before_it_closed_is_received,
        both_sides_take_leave,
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
