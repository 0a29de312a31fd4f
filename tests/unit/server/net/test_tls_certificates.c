// Clients' certificates in the handshake, with OpenSSL as the client. Each test runs with TLS 1.2
// and with TLS 1.3.

#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <unistd.h>

#include "server/net/tls.h"
#include "tests/unit/check_main.h"
#include "tests/unit/proto/login/sample_certificate.h"
#include "tests/unit/server/net/echo.h"

#define MAKE(...) certificate_make((struct certificate_options){__VA_ARGS__})

enum { NAMES_MANY = 4000 };

struct world {
    char file[32]; // the server's certificate and its key
    struct tls_context *tls;
    struct echo_server echo;
    struct sample_certificate root;
    struct sample_certificate device;
    struct buffer names;     // of the root, again and again
    struct bytes trusted[4]; // the service keeps pointers to them
    size_t trusted_count;
    SSL_CTX *client;
    SSL_SESSION *ticket; // of the last visit
};

struct visit {
    bool shows;           // the device's certificate, if the server asks
    size_t issuers_count; // copies of the root that it sends too
    int names_count;      // that the server has sent; -1: it has not asked
    bool is_resumed;
    bool is_served;
};

static struct world world;

static void start(int version)
{
    world = (struct world){.file = "/tmp/weir-test-XXXXXX"};
    world.root = MAKE(.name = "root", .is_authority = true);
    world.device = MAKE(&world.root, "s7"); // has expired, which only a session would notice
    for (int i = 0; i < NAMES_MANY; i++) {
        certificate_append_name(&world.root, &world.names);
    }
    FILE *file = fdopen(mkstemp(world.file), "w");
    ck_assert(file && PEM_write_X509(file, world.root.x509) &&
              PEM_write_PrivateKey(file, world.root.key, NULL, NULL, 0, NULL, NULL) &&
              fclose(file) == 0);
    ck_assert_int_eq(tls_context_new(world.file, world.file, &world.tls, NULL), 0);
    echo_server_start(&world.echo, (struct echo_options){.loops = 1, .tls = world.tls});
    world.client = SSL_CTX_new(TLS_client_method());
    ck_assert(world.client && SSL_CTX_set_max_proto_version(world.client, version));
}

static void stop(void)
{
    ck_assert(echo_server_stop(&world.echo));
    SSL_SESSION_free(world.ticket);
    SSL_CTX_free(world.client);
    tls_context_free(world.tls);
    buffer_deinit(&world.names);
    certificate_deinit(&world.device);
    certificate_deinit(&world.root);
    ck_assert_int_eq(unlink(world.file), 0);
}

static void trust(size_t names_count)
{
    ck_assert_uint_lt(world.trusted_count, sizeof world.trusted / sizeof *world.trusted);
    struct bytes *names = &world.trusted[world.trusted_count++];
    *names = bytes_of(world.names.data, world.names.length / NAMES_MANY * names_count);
    echo_service_trust(world.echo.services[0], names);
}

static int on_request(SSL *ssl, void *context)
{
    struct visit *visit = context;
    const STACK_OF(X509_NAME) *names = SSL_get_client_CA_list(ssl);
    visit->names_count = names ? sk_X509_NAME_num(names) : 0;
    for (int i = 0; i < visit->names_count; i++) {
        ck_assert_int_eq(
            X509_NAME_cmp(sk_X509_NAME_value(names, i), X509_get_subject_name(world.root.x509)), 0);
    }
    if (visit->shows) {
        ck_assert(SSL_use_certificate(ssl, world.device.x509) &&
                  SSL_use_PrivateKey(ssl, world.device.key));
    }
    for (size_t i = 0; i < visit->issuers_count; i++) {
        ck_assert(SSL_add1_chain_cert(ssl, world.root.x509));
    }
    return 1;
}

// Returns false if the connection ends instead.
static bool expect_chain(SSL *ssl, const struct visit *visit)
{
    struct buffer expected = {0};
    ck_assert_int_eq(buffer_append(&expected, bytes_of("size", 4)), 0);
    for (size_t i = 0; visit->shows && visit->names_count >= 0 && i <= visit->issuers_count; i++) {
        certificate_append_der(i == 0 ? &world.device : &world.root, &expected);
    }
    store_be32(expected.data, (uint32_t)expected.length - 4);
    bool is_open = SSL_write(ssl, "\0\0\0\5chain", 9) == 9;
    for (size_t i = 0; is_open && i < expected.length; i++) {
        uint8_t byte;
        is_open = SSL_read(ssl, &byte, 1) == 1;
        ck_assert(!is_open || byte == expected.data[i]);
    }
    buffer_deinit(&expected);
    return is_open;
}

// Offers the last ticket, and checks that the front end has exactly the chain that was sent.
static struct visit visit(bool shows, size_t issuers_count)
{
    struct visit visit = {.shows = shows, .issuers_count = issuers_count, .names_count = -1};
    int fd = echo_connect(&world.echo);
    SSL *ssl = SSL_new(world.client);
    ck_assert(ssl && SSL_set_fd(ssl, fd) && SSL_set_session(ssl, world.ticket));
    SSL_set_cert_cb(ssl, on_request, &visit);
    visit.is_served = SSL_connect(ssl) == 1 && expect_chain(ssl, &visit);
    visit.is_resumed = SSL_session_reused(ssl);
    SSL_SESSION_free(world.ticket);
    world.ticket = visit.is_served ? SSL_get1_session(ssl) : NULL;
    SSL_set_shutdown(ssl, SSL_SENT_SHUTDOWN); // or else OpenSSL drops the ticket
    SSL_free(ssl);
    close(fd);
    return visit;
}

static void assert_new(struct visit visit, int names_count)
{
    ck_assert(visit.is_served && !visit.is_resumed);
    ck_assert_int_eq(visit.names_count, names_count);
}

START_TEST(a_certificate_is_asked_for_only_while_an_authority_is_trusted)
{
    start(_i);
    assert_new(visit(true, 0), -1);
    trust(2);
    assert_new(visit(true, 0), 2);
    assert_new(visit(false, 0), 2);
    trust(0);
    assert_new(visit(true, 0), -1);
    stop();
}
END_TEST

START_TEST(a_client_with_a_certificate_never_resumes)
{
    start(_i);
    trust(1);
    assert_new(visit(true, 2), 1);
    ck_assert(SSL_SESSION_has_ticket(world.ticket) == (_i == TLS1_2_VERSION));
    assert_new(visit(true, 2), 1);
    assert_new(visit(true, 0), 1);
    stop();
}
END_TEST

START_TEST(other_clients_resume_until_the_authorities_change)
{
    start(_i);
    for (int names_count = 0; names_count < 3; names_count++) {
        trust((size_t)names_count);
        assert_new(visit(false, 0), names_count > 0 ? names_count : -1);
        for (int i = 0; i < 2; i++) {
            struct visit again = visit(false, 0);
            ck_assert(again.is_served && again.is_resumed);
        }
    }
    stop();
}
END_TEST

START_TEST(a_chain_has_at_most_16_kib)
{
    start(_i);
    trust(1);
    size_t fitting = 16 * 1024 / (size_t)i2d_X509(world.root.x509, NULL);
    assert_new(visit(true, fitting - 3), 1);
    ck_assert(!visit(true, fitting + 1).is_served);
    stop();
}
END_TEST

START_TEST(too_many_names_are_left_out)
{
    start(_i);
    trust(NAMES_MANY);
    assert_new(visit(true, 0), 0);
    stop();
}
END_TEST

// The client's OpenSSL compares only the public halves of the key and the certificate.
START_TEST(a_certificate_needs_its_private_key)
{
    start(_i);
    trust(1);
    uint8_t *der = NULL;
    int length = i2d_PrivateKey(world.device.key, &der);
    ck_assert_int_gt(length, 39);
    der[20] ^= 1; // in the secret number
    const uint8_t *at = der;
    EVP_PKEY_free(world.device.key);
    world.device.key = d2i_PrivateKey(EVP_PKEY_EC, NULL, &at, length);
    ck_assert_ptr_nonnull(world.device.key);
    OPENSSL_free(der);
    struct visit refused = visit(true, 0);
    ck_assert(refused.names_count == 1 && !refused.is_served);
    stop();
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_certificate_is_asked_for_only_while_an_authority_is_trusted,
        a_client_with_a_certificate_never_resumes,
        other_clients_resume_until_the_authorities_change,
        a_chain_has_at_most_16_kib,
        too_many_names_are_left_out,
        a_certificate_needs_its_private_key,
        NULL,
    };
    Suite *suite = suite_create("tls_certificates");
    for (const TTest *const *test = tests; *test; test++) {
        suite_add_loop(suite, *test, TLS1_2_VERSION, TLS1_3_VERSION + 1);
    }
    return check_main(suite);
}
