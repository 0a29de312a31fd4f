#include "server/net/tls.h"

#include <assert.h>
#include <errno.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "proto/base/hash.h"
#include "proto/os/systemd_copy.h"
#include "proto/tls/file_stamp.h"

enum {
    CIPHER_NAMES_BYTES_MAX = 1024,
    CLIENT_CHAIN_BYTES_MAX = 16 * 1024,
    AUTHORITY_NAMES_BYTES_MAX = 16 * 1024, // Java refuses handshake messages above 32 KiB
};

struct tls_stamps {
    struct file_stamp certificate;
    struct file_stamp key;
};

struct tls_context {
    const char *certificate_file; // NULL: for links
    const char *key_file;
    struct tls_stamps loaded;  // of the files that `current` was read from
    struct tls_stamps checked; // at the last tls_context_check_files
    pthread_mutex_t lock;
    SSL_CTX *current; // under lock; connections keep the one that they began with
};

static const char *openssl_reason(void)
{
    const char *text = ERR_reason_error_string(ERR_peek_error());
    return text == NULL ? "no reason given" : text;
}

// A key with a password would make OpenSSL ask for it at the terminal.
static int say_no_password(char *out, int size, int is_for_writing, void *context)
{
    return -1;
}

static int check_readable(const char *key, const char *path, struct reason *reason)
{
    return access(path, R_OK) == 0 ? 0
                                   : reason_set(reason, ERR_INVALID, "%s: cannot read %.150s: %s",
                                                key, path, strerror(errno));
}

// SSL_CTX_use_PrivateKey_file lacks O_CLOEXEC, so a child of an application could inherit the key.
static bool load_key(SSL_CTX *ssl, const char *path)
{
    BIO *file = BIO_new_file(path, "re");
    if (file == NULL) {
        return false;
    }
    EVP_PKEY *key = PEM_read_bio_PrivateKey(file, NULL, say_no_password, NULL);
    BIO_free(file);
    bool is_used = key != NULL && SSL_CTX_use_PrivateKey(ssl, key) == 1;
    EVP_PKEY_free(key);
    return is_used;
}

static int load_files(SSL_CTX *ssl, const char *certificate_file, const char *key_file,
                      struct reason *reason)
{
    int err = check_readable("tls_certificate_file", certificate_file, reason);
    err = err != 0 ? err : check_readable("tls_key_file", key_file, reason);
    if (err != 0) {
        return err;
    }
    ERR_clear_error();
    if (SSL_CTX_use_certificate_chain_file(ssl, certificate_file) != 1) {
        const char *why = openssl_reason();
        if (load_key(ssl, certificate_file)) {
            why = "it holds a private key: are the two files swapped?";
        }
        return reason_set(reason, ERR_INVALID,
                          "tls_certificate_file: %.100s is not a usable certificate in PEM format "
                          "(%s)",
                          certificate_file, why);
    }
    bool is_key = load_key(ssl, key_file);
    if (!is_key && ERR_GET_LIB(ERR_peek_last_error()) != ERR_LIB_X509) {
        return reason_set(reason, ERR_INVALID,
                          "tls_key_file: %.100s is not a private key in PEM format without a "
                          "password",
                          key_file);
    }
    // A key of another kind than the certificate's is taken, and stands alone.
    return is_key && SSL_CTX_check_private_key(ssl) == 1
               ? 0
               : reason_set(reason, ERR_INVALID,
                            "tls_key_file: the key in %.80s does not belong to the certificate in "
                            "%.80s",
                            key_file, certificate_file);
}

// What proves members to each other is the cluster's secret, see tls_binding: this certificate is
// only there because TLS wants one.
static int make_certificate(SSL_CTX *ssl, struct reason *reason)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    bool is_made =
        key != NULL && certificate != NULL &&
        X509_gmtime_adj(X509_getm_notBefore(certificate), 0) != NULL &&
        X509_gmtime_adj(X509_getm_notAfter(certificate), 0) != NULL &&
        X509_set_pubkey(certificate, key) == 1 && X509_sign(certificate, key, EVP_sha256()) > 0 &&
        SSL_CTX_use_certificate(ssl, certificate) == 1 && SSL_CTX_use_PrivateKey(ssl, key) == 1 &&
        SSL_CTX_set_min_proto_version(ssl, TLS1_3_VERSION) == 1 &&
        SSL_CTX_set_num_tickets(ssl, 0) == 1;
    X509_free(certificate);
    EVP_PKEY_free(key);
    return is_made ? 0
                   : reason_set(reason, ERR_MEMORY, "cannot set up TLS for links: %s",
                                openssl_reason());
}

static bool is_among(const SSL_CIPHER *cipher, const STACK_OF(SSL_CIPHER) * ciphers)
{
    for (int i = 0; i < sk_SSL_CIPHER_num(ciphers); i++) {
        if (SSL_CIPHER_get_id(sk_SSL_CIPHER_value(ciphers, i)) == SSL_CIPHER_get_id(cipher)) {
            return true;
        }
    }
    return false;
}

// Narrows the system's ciphers for TLS 1.3, or for TLS 1.2, to the preferred ones. If the system
// allows none of those, its own list stays.
static bool narrow_ciphers(SSL_CTX *ssl, const STACK_OF(SSL_CIPHER) * preferred, bool is_tls13)
{
    char names[CIPHER_NAMES_BYTES_MAX] = "";
    size_t length = 0;
    for (int i = 0; i < sk_SSL_CIPHER_num(preferred); i++) {
        const SSL_CIPHER *cipher = sk_SSL_CIPHER_value(preferred, i);
        if ((SSL_CIPHER_get_kx_nid(cipher) == NID_kx_any) == is_tls13 &&
            is_among(cipher, SSL_CTX_get_ciphers(ssl))) {
            length += (size_t)snprintf(names + length, sizeof names - length, "%s%s",
                                       length > 0 ? ":" : "", SSL_CIPHER_get_name(cipher));
            assert(length < sizeof names);
        }
    }
    if (length == 0) {
        return true;
    }
    return (is_tls13 ? SSL_CTX_set_ciphersuites(ssl, names)
                     : SSL_CTX_set_cipher_list(ssl, names)) == 1;
}

// AES-128 comes first because it is the fastest, and as safe.
static bool set_rules(SSL_CTX *ssl)
{
    SSL_CTX_set_options(ssl, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    // Tickets let clients come back quickly, and cost no memory here.
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_default_passwd_cb(ssl, say_no_password);
    SSL *preferred = SSL_new(ssl); // only holds the list
    bool is_set =
        preferred != NULL &&
        SSL_set_ciphersuites(preferred, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"
                                        "TLS_CHACHA20_POLY1305_SHA256") == 1 &&
        SSL_set_cipher_list(preferred, "ECDHE+AESGCM+AES128:ECDHE+AESGCM:ECDHE+CHACHA20") == 1 &&
        narrow_ciphers(ssl, SSL_get_ciphers(preferred), true) &&
        narrow_ciphers(ssl, SSL_get_ciphers(preferred), false);
    SSL_free(preferred);
    return is_set;
}

// OpenSSL uses the client's key before anybody has vouched for it, and its cost is the client's
// choice: a large exponent makes RSA a hundred times slower.
static bool is_cheap_to_use(const EVP_PKEY *key)
{
    enum { KEY_BITS_MAX = 8192 };
    uint64_t exponent = 0;
    OSSL_PARAM asked[] = {OSSL_PARAM_uint64(OSSL_PKEY_PARAM_RSA_E, &exponent), OSSL_PARAM_END};
    if (key != NULL && (EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "RSA-PSS"))) {
        return EVP_PKEY_get_bits(key) <= KEY_BITS_MAX && EVP_PKEY_get_params(key, asked) == 1 &&
               exponent <= UINT32_MAX;
    }
    return key != NULL && (EVP_PKEY_is_a(key, "EC") || EVP_PKEY_is_a(key, "ED25519") ||
                           EVP_PKEY_is_a(key, "ED448"));
}

// The session checks the chain, so that a change of access reaches open connections, and a refusal
// can tell its reason. OpenSSL still checks that the client has the certificate's private key.
static int accept_any_chain(X509_STORE_CTX *check, void *context)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    if (!is_cheap_to_use(X509_get0_pubkey(X509_STORE_CTX_get0_cert(check)))) {
        X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED);
        return 0;
    }
    return SSL_set_num_tickets(ssl, 0);
}

// A resumed session would lack the chain. TLS 1.2 promises a ticket before it sees the certificate,
// so such tickets exist, and are ignored here.
static SSL_TICKET_RETURN judge_ticket(SSL *ssl, SSL_SESSION *session, const uint8_t *key_name,
                                      size_t key_name_length, SSL_TICKET_STATUS status,
                                      void *context)
{
    if ((status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW) ||
        SSL_SESSION_get0_peer(session) != NULL) {
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    }
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

static bool set_client_rules(SSL_CTX *ssl)
{
    SSL_CTX_set_cert_verify_callback(ssl, accept_any_chain, NULL);
    SSL_CTX_set_max_cert_list(ssl, CLIENT_CHAIN_BYTES_MAX);
    return SSL_CTX_set_session_ticket_cb(ssl, NULL, judge_ticket, NULL) == 1;
}

static struct tls_stamps stamps_of(const struct tls_context *context)
{
    assert(context->certificate_file != NULL);
    return (struct tls_stamps){file_stamp_of(context->certificate_file),
                               file_stamp_of(context->key_file)};
}

int tls_context_reload(struct tls_context *context, struct reason *reason)
{
    struct tls_stamps stamps = {0};
    SSL_CTX *fresh = tls_settings_new();
    int err = 0;
    if (fresh == NULL || !set_rules(fresh) ||
        (context->certificate_file != NULL && !set_client_rules(fresh))) {
        err = reason_set(reason, ERR_MEMORY, "cannot set up TLS: %s", openssl_reason());
    } else if (context->certificate_file == NULL) {
        err = make_certificate(fresh, reason);
    } else {
        stamps = stamps_of(context);
        err = load_files(fresh, context->certificate_file, context->key_file, reason);
    }
    ERR_clear_error();
    if (err != 0) {
        tls_settings_free(fresh);
        return err;
    }
    context->loaded = stamps;
    pthread_mutex_lock(&context->lock);
    SSL_CTX *old = context->current;
    context->current = fresh;
    pthread_mutex_unlock(&context->lock);
    tls_settings_free(old);
    return 0;
}

int tls_context_new(const char *certificate_file, const char *key_file,
                    struct tls_context **context_out, struct reason *reason)
{
    struct tls_context *context = calloc(1, sizeof *context);
    if (context == NULL) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    pthread_mutex_init(&context->lock, NULL);
    context->certificate_file = certificate_file;
    context->key_file = key_file;
    int err = tls_context_reload(context, reason);
    if (err != 0) {
        tls_context_free(context);
        return err;
    }
    *context_out = context;
    return 0;
}

// Seconds from one time to another; NULL: now.
static int64_t seconds_between(const ASN1_TIME *from, const ASN1_TIME *to)
{
    int days = 0;
    int seconds = 0;
    return ASN1_TIME_diff(&days, &seconds, from, to) == 1 ? (int64_t)days * 86400 + seconds : 0;
}

// `warning_s`: how long before its expiry a certificate counts as untimely.
static bool is_untimely(const X509 *certificate, const char *name, int64_t warning_s,
                        struct reason *why_out)
{
    int64_t left_s = seconds_between(NULL, X509_get0_notAfter(certificate));
    if (seconds_between(X509_get0_notBefore(certificate), NULL) < 0) {
        reason_set(why_out, 0,
                   "%s is not valid yet: check this machine's clock, or replace the files", name);
    } else if (left_s <= 0) {
        reason_set(why_out, 0, "%s has expired: replace the files", name);
    } else if (left_s <= warning_s) {
        reason_set(why_out, 0, "%s expires in %lld hours: replace the files", name,
                   (long long)left_s / 3600);
    } else {
        return false;
    }
    return true;
}

// The warning time is that of the node's own certificate for the whole chain: a tenth of an
// authority's lifetime can be a year. The certificate that expires first is reported first.
static bool is_chain_untimely(SSL_CTX *ssl, struct reason *why_out)
{
    const X509 *own = SSL_CTX_get0_certificate(ssl);
    int64_t warning_s = seconds_between(X509_get0_notBefore(own), X509_get0_notAfter(own)) / 10;
    const X509 *reported = is_untimely(own, "the certificate", warning_s, why_out) ? own : NULL;
    STACK_OF(X509) *chain = NULL;
    (void)SSL_CTX_get0_chain_certs(ssl, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        const X509 *each = sk_X509_value(chain, i);
        if (reported != NULL &&
            seconds_between(X509_get0_notAfter(each), X509_get0_notAfter(reported)) <= 0) {
            continue;
        }
        struct reason name;
        reason_set(&name, 0, "an intermediate certificate (number %d in tls_certificate_file)",
                   i + 2);
        reported = is_untimely(each, name.text, warning_s, why_out) ? each : reported;
    }
    return reported != NULL;
}

bool tls_context_is_untimely(struct tls_context *context, struct reason *why_out)
{
    pthread_mutex_lock(&context->lock);
    bool result = is_chain_untimely(context->current, why_out);
    pthread_mutex_unlock(&context->lock);
    return result;
}

bool tls_context_is_systemd_copy(const struct tls_context *context)
{
    return systemd_is_copy(context->certificate_file) || systemd_is_copy(context->key_file);
}

static bool stamps_equal(const struct tls_stamps *a, const struct tls_stamps *b)
{
    return file_stamp_equal(&a->certificate, &b->certificate) && file_stamp_equal(&a->key, &b->key);
}

enum tls_files tls_context_check_files(struct tls_context *context)
{
    struct tls_stamps before = context->checked;
    context->checked = stamps_of(context);
    if (stamps_equal(&context->checked, &context->loaded)) {
        return TLS_FILES_LOADED;
    }
    return stamps_equal(&context->checked, &before) ? TLS_FILES_CHANGED : TLS_FILES_CHANGING;
}

void tls_context_free(struct tls_context *context)
{
    if (context != NULL) {
        tls_settings_free(context->current);
        pthread_mutex_destroy(&context->lock);
        free(context);
    }
}

static SSL *new_connection(struct tls_context *context, bool speaks_first)
{
    pthread_mutex_lock(&context->lock);
    SSL *ssl = SSL_new(context->current);
    pthread_mutex_unlock(&context->lock);
    if (ssl != NULL && speaks_first) {
        SSL_set_connect_state(ssl);
    } else if (ssl != NULL) {
        SSL_set_accept_state(ssl);
    }
    return ssl;
}

// OpenSSL would parse the names anew to copy them from a cache, so there is no cache.
static bool name_authorities(SSL *ssl, struct bytes authorities)
{
    STACK_OF(X509_NAME) *names = sk_X509_NAME_new_null();
    SSL_set_client_CA_list(ssl, names); // which owns them now
    const uint8_t *end = authorities.data + authorities.length;
    for (const uint8_t *at = authorities.data; at < end;) {
        X509_NAME *name = d2i_X509_NAME(NULL, &at, end - at);
        if (name == NULL || sk_X509_NAME_push(names, name) <= 0) {
            X509_NAME_free(name);
            return false;
        }
    }
    return true;
}

// A resumed session is not asked for a certificate, so a ticket is valid only for the same names.
// If there are too many names to send, a client may show any certificate.
static bool ask_for_certificate(SSL *ssl, struct bytes authorities)
{
    struct hash128 id = hash128(authorities);
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    return SSL_set_session_id_context(ssl, id.bytes, sizeof id.bytes) == 1 &&
           (authorities.length > AUTHORITY_NAMES_BYTES_MAX || name_authorities(ssl, authorities));
}

struct tls *tls_context_accept(struct tls_context *context, int fd, struct bytes authorities)
{
    assert(context->certificate_file != NULL);
    SSL *ssl = new_connection(context, false);
    if (ssl != NULL && authorities.length > 0 && !ask_for_certificate(ssl, authorities)) {
        SSL_free(ssl);
        ssl = NULL;
    }
    return tls_new(ssl, fd);
}

struct tls *tls_context_connect(struct tls_context *context, int fd, bool speaks_first)
{
    return tls_new(new_connection(context, speaks_first), fd);
}
