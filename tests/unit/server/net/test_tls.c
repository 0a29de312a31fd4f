// The server's side of TLS, with OpenSSL as the client: what comes out is what went in, however it
// is cut, and ends are orderly.
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/base/bytes.h"
#include "proto/base/random.h"
#include "server/net/tls.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/net/echo.h"

enum { SECONDS_MAX = 20 };

struct files {
    char folder[32];
    char certificate[64];
    char key[64];
};

static void write_certificate(const struct files *files, const char *name, long began, long ends)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    ck_assert(key != NULL && certificate != NULL);
    X509_gmtime_adj(X509_getm_notBefore(certificate), began);
    X509_gmtime_adj(X509_getm_notAfter(certificate), ends);
    X509_set_pubkey(certificate, key);
    X509_NAME *subject = X509_get_subject_name(certificate);
    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const uint8_t *)name, -1, -1, 0);
    X509_set_issuer_name(certificate, subject);
    ck_assert_int_gt(X509_sign(certificate, key, EVP_sha256()), 0);
    FILE *file = fopen(files->certificate, "w");
    ck_assert(file != NULL && PEM_write_X509(file, certificate) == 1 && fclose(file) == 0);
    file = fopen(files->key, "w");
    ck_assert(file != NULL && PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL) == 1 &&
              fclose(file) == 0);
    X509_free(certificate);
    EVP_PKEY_free(key);
}

static void make_files(struct files *files)
{
    snprintf(files->folder, sizeof files->folder, "/tmp/weir-test-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(files->folder));
    snprintf(files->certificate, sizeof files->certificate, "%s/certificate", files->folder);
    snprintf(files->key, sizeof files->key, "%s/key", files->folder);
    write_certificate(files, "first", 0, 3600);
}

static void remove_files(const struct files *files)
{
    unlink(files->certificate);
    unlink(files->key);
    ck_assert_int_eq(rmdir(files->folder), 0);
}

struct secure_server {
    struct files files;
    struct tls_context *tls;
    struct echo_server echo;
    SSL_CTX *client;
};

static void start_server(struct secure_server *server, unsigned loops)
{
    struct reason reason = {0};
    make_files(&server->files);
    ck_assert_msg(
        tls_context_new(server->files.certificate, server->files.key, &server->tls, &reason) == 0,
        "%s", reason.text);
    echo_server_start(&server->echo, (struct echo_options){.loops = loops, .tls = server->tls});
    server->client = SSL_CTX_new(TLS_client_method());
    ck_assert_ptr_nonnull(server->client);
    SSL_CTX_set_mode(server->client,
                     SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
}

static void stop_server(struct secure_server *server)
{
    ck_assert(echo_server_stop(&server->echo));
    SSL_CTX_free(server->client);
    tls_context_free(server->tls);
    remove_files(&server->files);
}

static SSL *connect_tls(const struct secure_server *server)
{
    int fd = echo_connect(&server->echo);
    SSL *ssl = SSL_new(server->client);
    ck_assert(ssl != NULL && SSL_set_fd(ssl, fd) == 1);
    ck_assert_int_eq(SSL_connect(ssl), 1);
    return ssl;
}

static void disconnect_tls(SSL *ssl)
{
    int fd = SSL_get_fd(ssl);
    SSL_free(ssl);
    close(fd);
}

static void send_tls(SSL *ssl, const char *text)
{
    uint8_t frame[64];
    size_t written;
    store_be32(frame, (uint32_t)strlen(text));
    memcpy(frame + 4, text, strlen(text));
    ck_assert_int_eq(SSL_write_ex(ssl, frame, 4 + strlen(text), &written), 1);
    ck_assert_uint_eq(written, 4 + strlen(text));
}

static void expect_tls(SSL *ssl, const char *text)
{
    uint8_t frame[64];
    size_t length = 4 + strlen(text);
    size_t got;
    for (size_t at = 0; at < length; at += got) {
        ck_assert_int_eq(SSL_read_ex(ssl, frame + at, length - at, &got), 1);
    }
    ck_assert_uint_eq(load_be32(frame), strlen(text));
    ck_assert_int_eq(memcmp(frame + 4, text, strlen(text)), 0);
}

// By close_notify: without it, somebody might have cut the connection.
static void expect_orderly_end(SSL *ssl)
{
    char byte;
    int outcome = SSL_read(ssl, &byte, 1);
    ck_assert_int_eq(SSL_get_error(ssl, outcome), SSL_ERROR_ZERO_RETURN);
}

static size_t make_stream(uint8_t *out, struct random *random, size_t count)
{
    size_t at = 0;
    for (size_t i = 0; i < count; i++) {
        size_t length = (size_t)random_below(random, 1ULL << random_below(random, 20));
        store_be32(out + at, (uint32_t)length);
        random_bytes(random, out + at + 4, length);
        at += 4 + length;
    }
    return at;
}

// Writes and reads by turns, without ever waiting for one of them alone.
static void check_echo(SSL *ssl, const uint8_t *bytes, size_t length, struct random *random)
{
    uint8_t *back = malloc(length);
    size_t sent = 0;
    size_t received = 0;
    size_t cut = 0;
    ck_assert_ptr_nonnull(back);
    SSL_set_mode(ssl, SSL_MODE_AUTO_RETRY);
    BIO_socket_nbio(SSL_get_fd(ssl), 1);
    while (received < length) {
        if (cut == 0) { // OpenSSL refuses to continue a blocked write with fewer bytes
            cut = 1 + (size_t)random_below(random, 1ULL << random_below(random, 18));
        }
        size_t done = 0;
        size_t got = 0;
        ERR_clear_error();
        if (sent < length && SSL_write_ex(ssl, bytes + sent,
                                          cut < length - sent ? cut : length - sent, &done) != 1) {
            ck_assert_int_eq(SSL_get_error(ssl, 0), SSL_ERROR_WANT_WRITE);
        }
        sent += done;
        cut = done > 0 ? 0 : cut;
        if (random_below(random, 50) == 0 && SSL_version(ssl) == TLS1_3_VERSION) {
            (void)SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED); // not while a write is half done
        }
        ERR_clear_error();
        if (SSL_read_ex(ssl, back + received, length - received, &got) != 1) {
            int error = SSL_get_error(ssl, 0); // a read may have to send a key update
            ck_assert(error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE);
        }
        received += got;
        if (done == 0 && got == 0) {
            short events = sent < length ? POLLIN | POLLOUT : POLLIN;
            struct pollfd event = {.fd = SSL_get_fd(ssl), .events = events};
            ck_assert_int_eq(poll(&event, 1, SECONDS_MAX * 1000), 1);
        }
    }
    ck_assert_int_eq(memcmp(back, bytes, length), 0);
    free(back);
}

START_TEST(bytes_cut_anywhere_come_back_the_same)
{
    enum { FRAMES = 200, BYTES = 64 << 20 };
    struct secure_server server;
    struct random random;
    uint8_t *bytes = malloc(BYTES);
    ck_assert_ptr_nonnull(bytes);
    random_init(&random, test_seed());
    start_server(&server, 1);
    for (int version = TLS1_2_VERSION; version <= TLS1_3_VERSION; version++) {
        SSL_CTX_set_max_proto_version(server.client, version);
        for (unsigned i = 0; i < test_rounds(3); i++) {
            size_t length = make_stream(bytes, &random, FRAMES);
            SSL *ssl = connect_tls(&server);
            ck_assert_int_eq(SSL_version(ssl), version);
            check_echo(ssl, bytes, length, &random);
            disconnect_tls(ssl);
        }
    }
    free(bytes);
    stop_server(&server);
}
END_TEST

START_TEST(old_versions_are_refused)
{
    struct secure_server server;
    start_server(&server, 1);
    SSL_CTX_set_security_level(server.client, 0);
    SSL_CTX_set_max_proto_version(server.client, TLS1_1_VERSION);
    int fd = echo_connect(&server.echo);
    SSL *ssl = SSL_new(server.client);
    SSL_set_fd(ssl, fd);
    ck_assert_int_ne(SSL_connect(ssl), 1);
    ck_assert_int_eq(ERR_GET_REASON(ERR_peek_error()), SSL_R_TLSV1_ALERT_PROTOCOL_VERSION);
    disconnect_tls(ssl);
    stop_server(&server);
}
END_TEST

// In the first loop it would delay the cluster.
START_TEST(handshakes_are_not_done_in_the_first_loop)
{
    struct secure_server server;
    start_server(&server, 2);
    for (int i = 0; i < 4; i++) {
        SSL *ssl = connect_tls(&server);
        send_tls(ssl, "loop");
        expect_tls(ssl, "\1");
        disconnect_tls(ssl);
    }
    stop_server(&server);
}
END_TEST

START_TEST(a_client_that_has_said_all_still_gets_its_answers)
{
    struct secure_server server;
    start_server(&server, 1);
    for (int i = 0; i < 20; i++) {
        SSL *ssl = connect_tls(&server);
        send_tls(ssl, "first");
        send_tls(ssl, "later");
        ck_assert_int_eq(SSL_shutdown(ssl), 0); // half: nothing has come yet
        expect_tls(ssl, "first");
        expect_tls(ssl, "later");
        expect_orderly_end(ssl);
        disconnect_tls(ssl);
    }
    stop_server(&server);
}
END_TEST

// The end comes with the requests, of which most have to wait until answers are read.
START_TEST(an_end_behind_requests_that_wait_loses_none)
{
    enum { FRAMES = 400, BYTES = 20000 };
    struct secure_server server;
    static uint8_t frame[4 + BYTES];
    static uint8_t back[sizeof frame];
    start_server(&server, 1);
    SSL *ssl = connect_tls(&server);
    store_be32(frame, BYTES);
    size_t sent = 0;
    size_t received = 0;
    size_t got;
    BIO_socket_nbio(SSL_get_fd(ssl), 1);
    while (sent < FRAMES * sizeof frame) { // reads only while it cannot write
        size_t at = sent % sizeof frame;
        if (SSL_write_ex(ssl, frame + at, sizeof frame - at, &got) == 1) {
            sent += got;
        } else if (SSL_read_ex(ssl, back, sizeof back, &got) == 1) {
            received += got;
        } else {
            struct pollfd event = {.fd = SSL_get_fd(ssl), .events = POLLIN | POLLOUT};
            ck_assert_int_eq(poll(&event, 1, SECONDS_MAX * 1000), 1);
        }
    }
    BIO_socket_nbio(SSL_get_fd(ssl), 0);
    ck_assert_int_eq(SSL_shutdown(ssl), 0);
    while (received < FRAMES * sizeof frame) {
        ck_assert_int_eq(SSL_read_ex(ssl, back, sizeof back, &got), 1);
        received += got;
    }
    expect_orderly_end(ssl);
    disconnect_tls(ssl);
    stop_server(&server);
}
END_TEST

// One of these answers fills its socket with the last record, which the server has to keep.
START_TEST(a_reader_may_pause_before_the_last_record)
{
    enum { CLIENTS = 32, STEP = 12 * 1024 };
    static uint8_t frame[CLIENTS * STEP];
    struct secure_server server;
    SSL *clients[CLIENTS];
    size_t got;
    start_server(&server, 1);
    for (size_t i = 0; i < CLIENTS; i++) {
        clients[i] = SSL_new(server.client);
        ck_assert_int_eq(SSL_set_fd(clients[i], echo_connect_unix(&server.echo)), 1);
        ck_assert_int_eq(SSL_connect(clients[i]), 1);
        store_be32(frame, (uint32_t)((i + 1) * STEP - 4));
        for (size_t at = 0; at < (i + 1) * STEP; at += got) {
            ck_assert_int_eq(SSL_write_ex(clients[i], frame + at, (i + 1) * STEP - at, &got), 1);
        }
        send_tls(clients[i], "done");
    }
    echo_pass_a_minute(&server.echo);
    for (size_t i = 0; i < CLIENTS; i++) {
        for (size_t at = 0; at < (i + 1) * STEP; at += got) {
            ck_assert_int_eq(SSL_read_ex(clients[i], frame, sizeof frame, &got), 1);
        }
        expect_orderly_end(clients[i]);
        disconnect_tls(clients[i]);
    }
    stop_server(&server);
}
END_TEST

START_TEST(the_server_ends_in_an_orderly_way)
{
    struct secure_server server;
    start_server(&server, 2);
    SSL *refused = connect_tls(&server);
    send_tls(refused, "refuse");
    send_tls(refused, "more");
    expect_tls(refused, "refused");
    expect_orderly_end(refused);
    disconnect_tls(refused);
    SSL *subscribed = connect_tls(&server);
    send_tls(subscribed, "subscribe");
    send_tls(subscribed, "in");
    expect_tls(subscribed, "in");
    stop_server(&server);
    expect_tls(subscribed, "end");
    expect_orderly_end(subscribed);
    disconnect_tls(subscribed);
}
END_TEST

START_TEST(what_is_no_handshake_ends_and_delays_nobody)
{
    struct secure_server server;
    struct random random;
    random_init(&random, test_seed());
    start_server(&server, 2);
    int half = echo_connect(&server.echo);
    echo_send(half, "\x16", 1);
    for (unsigned i = 0; i < test_rounds(100); i++) {
        uint8_t bytes[600] = {TLS_FIRST_BYTE, 3, 1};
        size_t known = 1 + (size_t)random_below(&random, 5);
        random_bytes(&random, bytes + known, sizeof bytes - known);
        int fd = echo_connect(&server.echo);
        echo_send(fd, bytes, sizeof bytes);
        close(fd);
    }
    SSL *ssl = connect_tls(&server);
    send_tls(ssl, "in");
    expect_tls(ssl, "in");
    disconnect_tls(ssl);
    close(half);
    stop_server(&server);
}
END_TEST

START_TEST(a_member_is_not_taken_with_tls)
{
    struct secure_server server;
    start_server(&server, 2);
    SSL *ssl = connect_tls(&server);
    send_tls(ssl, "peer");
    char byte;
    ck_assert_int_le(SSL_read(ssl, &byte, 1), 0);
    disconnect_tls(ssl);
    int plain = echo_connect(&server.echo);
    echo_send_text(plain, "peer");
    echo_expect_text(plain, "met");
    close(plain);
    stop_server(&server);
}
END_TEST

static void expect_name(const struct secure_server *server, const char *name)
{
    char text[64] = "";
    SSL *ssl = connect_tls(server);
    X509 *certificate = SSL_get1_peer_certificate(ssl);
    X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, text,
                              sizeof text);
    ck_assert_str_eq(text, name);
    X509_free(certificate);
    disconnect_tls(ssl);
}

START_TEST(a_new_certificate_is_for_new_connections_and_a_broken_one_for_none)
{
    struct secure_server server;
    struct reason reason = {0};
    start_server(&server, 1);
    SSL *old = connect_tls(&server);
    write_certificate(&server.files, "second", 0, 3600);
    expect_name(&server, "first");
    ck_assert_int_eq(tls_context_reload(server.tls, &reason), 0);
    expect_name(&server, "second");
    ck_assert_int_eq(truncate(server.files.key, 10), 0);
    ck_assert_int_eq(tls_context_reload(server.tls, &reason), ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, server.files.key));
    expect_name(&server, "second");
    send_tls(old, "in");
    expect_tls(old, "in");
    disconnect_tls(old);
    stop_server(&server);
}
END_TEST

START_TEST(a_certificate_is_untimely_early_and_in_its_last_tenth)
{
    static const struct {
        long began;
        long ends;
        const char *why; // NULL: it is not
    } CASES[] = {
        {-8000, 2000, NULL},
        {-9500, 500, "expires in 0 hours"},
        {-9000, -1000, "has expired"},
        {1000, 9000, "not valid yet"},
    };
    struct files files;
    struct reason reason = {0};
    make_files(&files);
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        struct tls_context *tls;
        struct reason why = {0};
        write_certificate(&files, "first", CASES[i].began, CASES[i].ends);
        ck_assert_int_eq(tls_context_new(files.certificate, files.key, &tls, &reason), 0);
        ck_assert_int_eq(tls_context_is_untimely(tls, &why), CASES[i].why != NULL);
        ck_assert_ptr_nonnull(strstr(why.text, CASES[i].why == NULL ? "" : CASES[i].why));
        tls_context_free(tls);
    }
    remove_files(&files);
}
END_TEST

// One side of a link between members.
struct side {
    struct tls_context *context;
    struct tls *tls;
    uint8_t binding[TLS_BINDING_BYTES];
};

static void connect_sides(struct side sides[2], const int fds[2])
{
    static uint8_t out[TLS_RECEIVE_MIN];
    for (unsigned i = 0; i < 2; i++) {
        sides[i].tls = tls_context_connect(sides[i].context, fds[i], i == 0);
        ck_assert_ptr_nonnull(sides[i].tls);
        ck_assert(!tls_binding(sides[i].tls, sides[i].binding));
    }
    ck_assert_int_eq(tls_greet(sides[0].tls), -1);
    for (unsigned i = 1; i < 4; i++) { // hello, hello and all else, finished
        ck_assert_int_eq(tls_receive(sides[i % 2].tls, out, sizeof out), -1);
        ck_assert_msg(errno == EAGAIN, "%s", tls_why(sides[i % 2].tls));
    }
    ck_assert(tls_binding(sides[0].tls, sides[0].binding));
    ck_assert(tls_binding(sides[1].tls, sides[1].binding));
}

START_TEST(both_ends_of_a_link_are_bound_to_the_same)
{
    struct side sides[2] = {0};
    uint8_t before[TLS_BINDING_BYTES] = {0};
    struct reason reason = {0};
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(tls_context_new(NULL, NULL, &sides[i].context, &reason), 0);
    }
    for (unsigned round = 0; round < 3; round++) {
        int fds[2];
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
        connect_sides(sides, fds);
        ck_assert_int_eq(memcmp(sides[0].binding, sides[1].binding, sizeof before), 0);
        ck_assert_int_ne(memcmp(sides[0].binding, before, sizeof before), 0);
        memcpy(before, sides[0].binding, sizeof before);
        for (unsigned i = 0; i < 2; i++) {
            tls_free(sides[i].tls);
            close(fds[i]);
        }
    }
    for (unsigned i = 0; i < 2; i++) {
        tls_context_free(sides[i].context);
    }
}
END_TEST

// On a busy machine the answer can arrive before the sender runs again. If the first call read it,
// the handshake would be over without the socket ever becoming readable.
START_TEST(the_first_step_of_a_handshake_leaves_the_answer_in_the_socket)
{
    struct tls_context *context;
    struct reason reason = {0};
    int fds[2];
    ck_assert_int_eq(tls_context_new(NULL, NULL, &context, &reason), 0);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    const uint8_t answer = TLS_FIRST_BYTE;
    ck_assert_int_eq(write(fds[1], &answer, 1), 1);
    struct tls *tls = tls_context_connect(context, fds[0], true);
    ck_assert_int_eq(tls_greet(tls), -1);
    ck_assert_int_eq(errno, EAGAIN);
    struct pollfd ends[] = {{.fd = fds[0], .events = POLLIN}, {.fd = fds[1], .events = POLLIN}};
    ck_assert_int_eq(poll(ends, 2, 0), 2);
    ck_assert_int_eq(tls_greet(tls), -1);
    ck_assert_int_eq(poll(ends, 1, 0), 0);
    tls_free(tls);
    tls_context_free(context);
    close(fds[0]);
    close(fds[1]);
}
END_TEST

// Sends one byte in a record. Returns how many bytes that took on the line.
static int pass_byte(struct side sides[2], const int fds[2])
{
    static uint8_t out[TLS_RECEIVE_MIN];
    const struct iovec piece = {.iov_base = out, .iov_len = 1};
    int length = 0;
    ck_assert_int_eq(tls_send(sides[0].tls, &piece, 1), 1);
    ck_assert_int_eq(ioctl(fds[1], FIONREAD, &length), 0);
    ck_assert_int_eq(tls_receive(sides[1].tls, out, sizeof out), 1);
    return length;
}

START_TEST(a_sender_updates_its_key_when_it_has_used_it_for_enough_records)
{
    struct side sides[2] = {0};
    struct reason reason = {0};
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(tls_context_new(NULL, NULL, &sides[i].context, &reason), 0);
    }
    connect_sides(sides, fds);
    const int without_update = pass_byte(sides, fds);
    for (unsigned round = 0; round < 2; round++) {
        tls_set_records_sent(sides[0].tls, TLS_RECORDS_PER_KEY - 1);
        ck_assert_int_eq(pass_byte(sides, fds), without_update);
        ck_assert_int_gt(pass_byte(sides, fds), without_update);
        ck_assert_int_eq(pass_byte(sides, fds), without_update);
    }
    for (unsigned i = 0; i < 2; i++) {
        tls_free(sides[i].tls);
        tls_context_free(sides[i].context);
        close(fds[i]);
    }
}
END_TEST

static void count_key_update(int is_sent, int version, int type, const void *message, size_t length,
                             SSL *ssl, void *count)
{
    *(unsigned *)count +=
        !is_sent && type == SSL3_RT_HANDSHAKE && *(const uint8_t *)message == SSL3_MT_KEY_UPDATE;
}

// GnuTLS ends a connection that has more than eight updates in a second.
START_TEST(thousands_of_records_need_no_new_key)
{
    struct secure_server server;
    unsigned updates = 0;
    start_server(&server, 1);
    SSL *ssl = connect_tls(&server);
    SSL_set_msg_callback(ssl, count_key_update);
    SSL_set_msg_callback_arg(ssl, &updates);
    for (unsigned i = 0; i < 5000; i++) {
        send_tls(ssl, "echo");
        expect_tls(ssl, "echo");
    }
    ck_assert_uint_eq(updates, 0);
    disconnect_tls(ssl);
    stop_server(&server);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tls");
    suite_add(suite, bytes_cut_anywhere_come_back_the_same);
    suite_add(suite, old_versions_are_refused);
    suite_add(suite, handshakes_are_not_done_in_the_first_loop);
    suite_add(suite, a_client_that_has_said_all_still_gets_its_answers);
    suite_add(suite, an_end_behind_requests_that_wait_loses_none);
    suite_add(suite, a_reader_may_pause_before_the_last_record);
    suite_add(suite, the_server_ends_in_an_orderly_way);
    suite_add(suite, what_is_no_handshake_ends_and_delays_nobody);
    suite_add(suite, a_member_is_not_taken_with_tls);
    suite_add(suite, a_new_certificate_is_for_new_connections_and_a_broken_one_for_none);
    suite_add(suite, a_certificate_is_untimely_early_and_in_its_last_tenth);
    suite_add(suite, both_ends_of_a_link_are_bound_to_the_same);
    suite_add(suite, the_first_step_of_a_handshake_leaves_the_answer_in_the_socket);
    suite_add(suite, a_sender_updates_its_key_when_it_has_used_it_for_enough_records);
    suite_add(suite, thousands_of_records_need_no_new_key);
    return check_main(suite);
}
