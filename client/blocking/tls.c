#include "client/blocking/tls.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "client/weir.h"
#include "proto/tls/authorities.h"

enum { NAMES_BYTES_MAX = 160 };

static void format_time(const ASN1_TIME *time, char out[32])
{
    struct tm tm = {0};
    (void)ASN1_TIME_to_tm(time, &tm);
    (void)strftime(out, 32, "%Y-%m-%d %H:%M UTC", &tm);
}

// "DNS:node1, IP Address:10.0.0.1"
static void format_names(const X509 *certificate, char out[NAMES_BYTES_MAX])
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    BIO *text = BIO_new(BIO_s_mem());
    for (int i = 0; text && i < sk_GENERAL_NAME_num(names); i++) {
        (void)BIO_puts(text, i > 0 ? ", " : "");
        (void)GENERAL_NAME_print(text, sk_GENERAL_NAME_value(names, i));
    }
    int length = text ? BIO_read(text, out, NAMES_BYTES_MAX - 1) : 0;
    out[length > 0 ? length : 0] = '\0';
    BIO_free(text);
    GENERAL_NAMES_free(names);
}

// "the certificate of ADDRESS", and what is wrong with it: text between two others.
static void explain_refusal(struct tls_node *node, X509_STORE_CTX *store)
{
    const X509 *certificate = X509_STORE_CTX_get_current_cert(store);
    const char *behind = X509_STORE_CTX_get_error_depth(store) > 0 ? "the authority behind " : "";
    const char *before = "is not valid: ";
    const char *after = "";
    char text[NAMES_BYTES_MAX] = "";
    int error = X509_STORE_CTX_get_error(store);
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        before = "has expired (";
        format_time(X509_get0_notAfter(certificate), text);
        after = "): renew it";
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        before = "is not valid before ";
        format_time(X509_get0_notBefore(certificate), text);
        after = ": check the clock of this machine";
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        before = "is not for this name; it is for: ";
        format_names(certificate, text);
        after = text[0] ? "" : "nobody (it has no subjectAltName)";
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        after = ", or add the missing chain to the node's tls_certificate_file";
        __attribute__((fallthrough));
    case X509_V_ERR_CERT_SIGNATURE_FAILURE: // an authority of the same name
    case X509_V_ERR_CERT_UNTRUSTED:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        behind = "";
        before = "is from an unknown authority: name the authority's file with --ca";
        break;
    default:
        after = X509_verify_cert_error_string(error);
    }
    reason_set(&node->refused, ERR_CONNECT, "%sthe certificate of %s %s%s%s", behind, node->address,
               before, text, after);
}

static int on_checked(int is_valid, X509_STORE_CTX *store)
{
    if (!is_valid) {
        const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
        explain_refusal(SSL_get_app_data(ssl), store);
    }
    return is_valid;
}

static int load_authorities(SSL_CTX *context, const char *ca_file, struct reason *reason)
{
    ca_file = ca_file ? ca_file : authorities_fallback_file();
    if (!ca_file) {
        return SSL_CTX_set_default_verify_paths(context) == 1 ? 0 : ERR_MEMORY;
    }
    if (access(ca_file, R_OK) < 0) {
        return reason_set(reason, ERR_INVALID,
                          "cannot read the certificates of authorities in %s: %s", ca_file,
                          strerror(errno));
    }
    return SSL_CTX_load_verify_file(context, ca_file) == 1
               ? 0
               : reason_set(reason, ERR_INVALID, "%s has no certificate of an authority (PEM)",
                            ca_file);
}

const char *tls_system_ca_file(void)
{
    const char *named = secure_getenv(X509_get_default_cert_file_env());
    named = named ? named : authorities_fallback_file();
    return named ? named : X509_get_default_cert_file();
}

int tls_trust_new(const char *ca_file, struct ssl_ctx_st **trust_out, struct reason *reason)
{
    SSL_CTX *trust = tls_settings_new();
    int err = trust ? load_authorities(trust, ca_file, reason) : ERR_MEMORY;
    ERR_clear_error();
    if (err != 0) {
        tls_settings_free(trust);
        return err;
    }
    SSL_CTX_set_verify(trust, SSL_VERIFY_PEER, on_checked);
    // --ca may also name an authority in the middle of the chain, or the certificate itself.
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(trust), X509_V_FLAG_PARTIAL_CHAIN);
    *trust_out = trust;
    return 0;
}

// Certificates have names without the dot at the end, and addresses without the interface.
static bool expect_host(SSL *ssl, const char *address)
{
    struct weir_address_parts parts;
    X509_VERIFY_PARAM *wanted = SSL_get0_param(ssl);
    if (weir_address_split(address, &parts, NULL) != 0) {
        return false;
    }
    char *host = parts.host;
    host[strcspn(host, "%")] = '\0';
    if (X509_VERIFY_PARAM_set1_ip_asc(wanted, host) == 1) {
        return true;
    }
    size_t length = strlen(host);
    if (length > 1 && host[length - 1] == '.') {
        host[length - 1] = '\0';
    }
    X509_VERIFY_PARAM_set_hostflags(wanted, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
                                                X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return X509_VERIFY_PARAM_set1_host(wanted, host, 0) == 1 &&
           SSL_set_tlsext_host_name(ssl, host) == 1; // which takes no empty name
}

struct tls *tls_node_connect(struct tls_node *node, struct ssl_ctx_st *trust,
                             const struct certificate *certificate, int fd)
{
    SSL *ssl = SSL_new(trust);
    node->refused.text[0] = '\0';
    if (ssl && SSL_set_app_data(ssl, node) == 1 && expect_host(ssl, node->address) &&
        (!certificate || certificate_offer(certificate, ssl))) {
        SSL_set_connect_state(ssl);
        return tls_new(ssl, fd);
    }
    SSL_free(ssl);
    ERR_clear_error();
    return NULL;
}

int tls_node_greet(const struct tls_node *node, struct tls *tls, struct reason *reason)
{
    int outcome = tls_greet(tls);
    if (outcome == 1) {
        return 0;
    }
    if (outcome < 0 && (errno == EAGAIN || errno == EINTR)) {
        return TLS_WAITS;
    }
    const char *why = tls_why(tls);
    if (!why) {
        return reason_set(reason, ERR_CONNECT,
                          "%s has ended the connection in the TLS handshake: %s", node->address,
                          outcome < 0 ? strerror(errno) : "does it speak TLS?");
    }
    if (node->refused.text[0]) {
        return reason_set(reason, ERR_CONNECT, "%s", node->refused.text);
    }
    return why == TLS_NOT_SPOKEN
               ? reason_set(reason, ERR_CONNECT,
                            "%s does not speak TLS: connect without --tls, or give the node a "
                            "certificate (tls_certificate_file)",
                            node->address)
               : reason_set(reason, ERR_CONNECT, "the TLS handshake with %s has failed: %s",
                            node->address, why);
}
