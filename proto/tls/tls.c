// OpenSSL gets a socket of our own making. It is never full: what it does not take is kept here, so
// that each record is either out of the caller's hands or not begun. It raises no SIGPIPE. And its
// errors are no errors of TLS: what the other side said before it closed can still be received.
//
// OpenSSL reads ahead, up to a record, and is called until it wants more from the socket: no
// received byte waits inside without poll knowing of it. A call receives a limited number of bytes,
// so nobody holds up others by changing keys for ever.
//
// The queue of errors is per thread and outlives a call: it is empty before and after each one.
#include "proto/tls/tls.h"

#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum {
    SEND_BYTES_MAX = 128 * 1024, // in one call
    KEPT_BYTES_MAX = 512 * 1024, // only one that wants endless answers of TLS itself gets there
};

const char TLS_NOT_SPOKEN[] = "the other side does not speak it";

struct tls {
    SSL *ssl;
    BIO_METHOD *method;
    int fd;
    int error;          // errno of the socket when it did not do what was asked of it; 0: closed
    const char *why;    // it is broken; NULL: it is not
    size_t may_receive; // in this call; 0 also when the socket seems to have no more
    uint32_t records;   // sent with the current key
    struct buffer kept; // encrypted, and not taken by the socket
};

// --- The socket --------------------------------------------------------------------------------

static int take_received(BIO *bio, char *space, int length)
{
    struct tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (tls->may_receive > 0) {
        size_t size = (size_t)length < tls->may_receive ? (size_t)length : tls->may_receive;
        ssize_t received = recv(tls->fd, space, size, MSG_DONTWAIT);
        tls->may_receive = received == (ssize_t)size ? tls->may_receive - size : 0;
        if (received > 0) {
            return (int)received;
        }
        tls->error = received < 0 ? errno : 0;
    }
    BIO_set_retry_read(bio);
    return -1;
}

static int put_to_send(BIO *bio, const char *data, int length)
{
    struct tls *tls = BIO_get_data(bio);
    size_t left = (size_t)length;
    int error = 0;
    if (!tls_is_blocked(tls)) {
        ssize_t sent = send(tls->fd, data, left, MSG_NOSIGNAL | MSG_DONTWAIT);
        left -= sent > 0 ? (size_t)sent : 0;
        error = sent < 0 && errno != EAGAIN && errno != EINTR ? errno : 0;
    }
    if (error == 0 && left > 0 &&
        (tls->kept.length + left > KEPT_BYTES_MAX ||
         buffer_append(&tls->kept, bytes_of(data + length - left, left)) != 0)) {
        error = ENOMEM;
    }
    BIO_clear_retry_flags(bio);
    if (error != 0) {
        tls->error = error;
        BIO_set_retry_write(bio);
        return -1;
    }
    return length;
}

static long control_socket(BIO *bio, int command, long number, void *pointer)
{
    return command == BIO_CTRL_FLUSH;
}

// --- Connections -------------------------------------------------------------------------------

struct ssl_ctx_st *tls_settings_new(void)
{
    SSL_CTX *settings = SSL_CTX_new(TLS_method());
    // The system's configuration (MinProtocol) may ask for more; 0 means any version.
    if (settings && SSL_CTX_get_min_proto_version(settings) < TLS1_2_VERSION &&
        SSL_CTX_set_min_proto_version(settings, TLS1_2_VERSION) != 1) {
        SSL_CTX_free(settings);
        return NULL;
    }
    if (settings) {
        SSL_CTX_set_options(settings, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
        SSL_CTX_set_mode(settings, SSL_MODE_RELEASE_BUFFERS); // who is idle owns none
        SSL_CTX_set_read_ahead(settings, 1);
    }
    return settings;
}

void tls_settings_free(struct ssl_ctx_st *settings)
{
    SSL_CTX_free(settings);
}

struct tls *tls_new(struct ssl_st *ssl, int fd)
{
    struct tls *tls = calloc(1, sizeof *tls);
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "weir");
    BIO *bio = method && BIO_meth_set_read(method, take_received) == 1 &&
                       BIO_meth_set_write(method, put_to_send) == 1 &&
                       BIO_meth_set_ctrl(method, control_socket) == 1
                   ? BIO_new(method)
                   : NULL;
    if (!tls || !bio || !ssl) {
        BIO_free(bio);
        BIO_meth_free(method);
        SSL_free(ssl);
        free(tls);
        ERR_clear_error();
        return NULL;
    }
    *tls = (struct tls){.ssl = ssl, .method = method, .fd = fd};
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl, bio, bio); // which owns it now, once
    return tls;
}

void tls_free(struct tls *tls)
{
    if (tls) {
        SSL_free(tls->ssl);
        BIO_meth_free(tls->method);
        buffer_deinit(&tls->kept);
        free(tls);
    }
}

// What to return when OpenSSL has not done what it was asked.
static int not_done(struct tls *tls)
{
    int error = SSL_get_error(tls->ssl, 0);
    unsigned long code = ERR_peek_error();
    const char *why = ERR_reason_error_string(code);
    ERR_clear_error();
    if (error == SSL_ERROR_ZERO_RETURN) {
        return 0;
    }
    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE) {
        errno = tls->error;
        return tls->error ? -1 : 0;
    }
    tls->why = ERR_GET_REASON(code) == SSL_R_WRONG_VERSION_NUMBER ? TLS_NOT_SPOKEN
               : why                                              ? why
                                                                  : "no reason given";
    errno = EPROTO;
    return -1;
}

// Before OpenSSL is called.
static void begin_call(struct tls *tls, size_t may_receive)
{
    tls->error = EAGAIN;
    tls->may_receive = may_receive;
    ERR_clear_error();
}

int tls_greet(struct tls *tls)
{
    (void)tls_flush(tls); // what is wrong is found out by receiving
    bool is_first_step = !SSL_is_server(tls->ssl) && SSL_in_before(tls->ssl);
    begin_call(tls, is_first_step ? 0 : TLS_RECEIVE_MIN);
    return SSL_do_handshake(tls->ssl) == 1 ? 1 : not_done(tls);
}

ssize_t tls_receive(struct tls *tls, void *space, size_t length)
{
    size_t received = 0;
    size_t more = 0;
    (void)tls_flush(tls);
    begin_call(tls, length - TLS_RECORD_BYTES); // there may be a part of a record inside
    while (SSL_read_ex(tls->ssl, (char *)space + received, length - received, &more) == 1) {
        received += more;
    }
    int outcome = not_done(tls);
    return received > 0 ? (ssize_t)received : outcome;
}

bool tls_has_ended(const struct tls *tls)
{
    return tls->why || SSL_get_shutdown(tls->ssl) & SSL_RECEIVED_SHUTDOWN;
}

const char *tls_why(const struct tls *tls)
{
    return tls->why;
}

// Up to a record of what the pieces hold behind the first `done` bytes.
static size_t gather_record(const struct iovec *pieces, size_t count, size_t done,
                            uint8_t out[TLS_RECORD_BYTES])
{
    size_t length = 0;
    for (size_t i = 0; i < count && length < TLS_RECORD_BYTES; i++) {
        size_t passed = done < pieces[i].iov_len ? done : pieces[i].iov_len;
        size_t left = pieces[i].iov_len - passed;
        size_t taken = left < TLS_RECORD_BYTES - length ? left : TLS_RECORD_BYTES - length;
        if (taken > 0) {
            memcpy(out + length, (const uint8_t *)pieces[i].iov_base + passed, taken);
        }
        done -= passed;
        length += taken;
    }
    return length;
}

// A key may only encrypt so many records (RFC 8446, 5.5), and OpenSSL 3.0 does not count them. Each
// side updates its own key and asks for no answer. TLS 1.2 has no key updates.
static void count_record(struct tls *tls)
{
    if (tls->records == TLS_RECORDS_PER_KEY && SSL_version(tls->ssl) >= TLS1_3_VERSION) {
        // The next write sends the update first. If this fails, the next record tries again.
        if (SSL_key_update(tls->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1) {
            tls->records = 0;
        }
        ERR_clear_error();
    }
    tls->records += tls->records < TLS_RECORDS_PER_KEY;
}

void tls_set_records_sent(struct tls *tls, uint32_t records)
{
    assert(records <= TLS_RECORDS_PER_KEY);
    tls->records = records;
}

ssize_t tls_send(struct tls *tls, const struct iovec *pieces, size_t count)
{
    uint8_t record[TLS_RECORD_BYTES];
    size_t sent = 0;
    size_t length;
    if (tls_flush(tls) != 0) {
        return -1;
    }
    if (!SSL_is_init_finished(tls->ssl)) {
        tls->why = "the other side is in the middle of a handshake";
        errno = EPROTO;
        return -1;
    }
    begin_call(tls, 0);
    while (!tls_is_blocked(tls) && sent < SEND_BYTES_MAX &&
           (length = gather_record(pieces, count, sent, record)) > 0) {
        size_t more = 0;
        count_record(tls);
        if (SSL_write_ex(tls->ssl, record, length, &more) != 1) {
            int outcome = not_done(tls);
            return sent > 0 ? (ssize_t)sent : outcome;
        }
        sent += more;
    }
    return (ssize_t)sent;
}

bool tls_is_established(const struct tls *tls)
{
    return SSL_is_init_finished(tls->ssl);
}

static int append_certificate(struct buffer *out, const X509 *certificate)
{
    uint8_t *der = NULL;
    int length = i2d_X509(certificate, &der);
    int err = length > 0 ? buffer_append(out, bytes_of(der, (size_t)length)) : ERR_MEMORY;
    OPENSSL_free(der);
    return err;
}

// Parsed names and certificates take many times the memory of their DER.
int tls_steal_certificates(struct tls *tls, struct buffer *out)
{
    assert(SSL_is_server(tls->ssl));
    SSL_set_client_CA_list(tls->ssl, NULL);
    const X509 *own = SSL_get0_peer_certificate(tls->ssl);
    int err = own == NULL ? 0 : append_certificate(out, own);
    STACK_OF(X509) *chain = SSL_get_peer_cert_chain(tls->ssl); // on a server, without `own`
    while (err == 0 && sk_X509_num(chain) > 0) {
        X509 *next = sk_X509_shift(chain);
        err = append_certificate(out, next);
        X509_free(next);
    }
    ERR_clear_error();
    return err;
}

bool tls_is_blocked(const struct tls *tls)
{
    return tls->kept.length > 0;
}

int tls_flush(struct tls *tls)
{
    struct buffer *kept = &tls->kept;
    if (kept->length > 0) {
        ssize_t sent = send(tls->fd, kept->data, kept->length, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent < 0) {
            return -1;
        }
        buffer_consume(kept, (size_t)sent);
        if (kept->length > 0) {
            errno = EAGAIN;
            return -1;
        }
        buffer_deinit(kept);
    }
    return 0;
}

int tls_end(struct tls *tls)
{
    if (!tls->why && !(SSL_get_shutdown(tls->ssl) & SSL_SENT_SHUTDOWN)) {
        begin_call(tls, 0);
        (void)SSL_shutdown(tls->ssl); // says it; the other side's word is not waited for
        ERR_clear_error();
    }
    return tls_flush(tls);
}

bool tls_binding(const struct tls *tls, uint8_t out[TLS_BINDING_BYTES])
{
    static const char LABEL[] = "EXPORTER-Channel-Binding";
    return !tls->why && SSL_is_init_finished(tls->ssl) &&
           SSL_export_keying_material(tls->ssl, out, TLS_BINDING_BYTES, LABEL, sizeof LABEL - 1,
                                      NULL, 0, 1) == 1;
}
