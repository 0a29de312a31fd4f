// A chain is checked against each anchor by itself. OpenSSL tries only one of several anchors with
// the same name, and an authority often keeps its name when it gets a new key. OpenSSL checks
// signatures from the anchor downwards, and stops at the first wrong one, so a stranger's key is
// never used.
//
// Each function clears OpenSSL's queue of errors, which the TLS connections of this thread read
// too.

#include "proto/login/authority.h"

#include <assert.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

#include "proto/login/subject.h"
#include "proto/text/calendar.h"

enum {
    SECURITY_LEVEL = 2,
    SECURITY_BITS_MIN = 112, // of that level
    KEY_BITS_MAX = 8192,
};

struct authority {
    STACK_OF(X509) * anchors;
    struct buffer names;
};

// The result of one check against one anchor.
struct verdict {
    bool is_signed; // valid signatures lead from the anchor to the client
    int fault;      // the first X509_V_ERR_ that was found, or X509_V_OK
    int fault_depth;
    uint64_t fault_ms; // for a certificate that has expired or is not valid yet
    uint64_t expires_ms;
};

static void certificates_free(STACK_OF(X509) * *certificates)
{
    sk_X509_pop_free(*certificates, X509_free);
}

static int certificates_take(STACK_OF(X509) * certificates, X509 *certificate)
{
    if (sk_X509_push(certificates, certificate) > 0) {
        return 0;
    }
    X509_free(certificate);
    return ERR_MEMORY;
}

// Returns 0 for a time that is malformed or before 1970.
static uint64_t ms_of(const ASN1_TIME *time)
{
    struct tm parts;
    time_t seconds = ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
    return seconds > 0 ? (uint64_t)seconds * 1000 : 0;
}

static bool is_key_too_large(const X509 *certificate)
{
    return EVP_PKEY_get_bits(X509_get0_pubkey(certificate)) > KEY_BITS_MAX;
}

static int check_anchor(X509 *anchor, int number, struct reason *reason)
{
    // This also fills the certificate's caches, before several threads read it.
    if (X509_check_ca(anchor) == 0 || (X509_get_extension_flags(anchor) & EXFLAG_INVALID) != 0) {
        return reason_set(reason, ERR_INVALID,
                          "certificate %d of the authority may not sign others: use the "
                          "certificate of the CA, which has CA:TRUE",
                          number);
    }
    if (EVP_PKEY_get_security_bits(X509_get0_pubkey(anchor)) < SECURITY_BITS_MIN ||
        is_key_too_large(anchor)) {
        return reason_set(reason, ERR_INVALID,
                          "certificate %d of the authority has a key that is too weak or too "
                          "large: use RSA of 2,048 to 8,192 bits, or a curve such as P-256",
                          number);
    }
    return 0;
}

static int add_name(struct authority *authority, const X509 *anchor)
{
    const uint8_t *der = NULL;
    size_t length = 0;
    if (X509_NAME_get0_der(X509_get_subject_name(anchor), &der, &length) != 1) {
        return ERR_MEMORY;
    }
    return buffer_append(&authority->names, bytes_of(der, length));
}

// Returns NULL at the end of the text too. PEM_read_bio_X509 would skip other blocks, such as a
// revocation list, and ask for a password at the terminal if a block claims to be encrypted.
static X509 *read_certificate(BIO *text, bool *is_end_out)
{
    char *label = NULL;
    char *header = NULL;
    uint8_t *der = NULL;
    long length = 0;
    bool is_read = PEM_read_bio(text, &label, &header, &der, &length) == 1;
    *is_end_out = !is_read && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    const uint8_t *at = der;
    X509 *certificate =
        is_read && strcmp(label, PEM_STRING_X509) == 0 ? d2i_X509(NULL, &at, length) : NULL;
    OPENSSL_free(label);
    OPENSSL_free(header);
    OPENSSL_free(der);
    return certificate;
}

static int read_anchors(struct authority *authority, BIO *text, struct reason *reason)
{
    for (int number = 1; number <= AUTHORITY_CERTIFICATES_MAX + 1; number++) {
        bool is_end = false;
        X509 *anchor = read_certificate(text, &is_end);
        if (is_end) {
            return number > 1 ? 0
                              : reason_set(reason, ERR_INVALID,
                                           "the authority has no certificate in PEM format");
        }
        if (anchor == NULL) {
            return reason_set(reason, ERR_INVALID,
                              "block %d of the authority is not a certificate in PEM format",
                              number);
        }
        if (certificates_take(authority->anchors, anchor) != 0 ||
            add_name(authority, anchor) != 0) {
            return ERR_MEMORY;
        }
        int err = check_anchor(anchor, number, reason);
        if (err != 0) {
            return err;
        }
    }
    return reason_set(reason, ERR_INVALID, "the authority has more than %d certificates",
                      AUTHORITY_CERTIFICATES_MAX);
}

static int read_authority(struct authority *authority, struct bytes pem, struct reason *reason)
{
    static const char PRIVATE[] = "PRIVATE KEY-----";
    if (pem.length > AUTHORITY_BYTES_MAX) {
        return reason_set(reason, ERR_INVALID, "the authority is larger than %d KiB",
                          AUTHORITY_BYTES_MAX / 1024);
    }
    pem = pem.length > 0 ? pem : bytes_of_text("");
    if (memmem(pem.data, pem.length, PRIVATE, strlen(PRIVATE)) != NULL) {
        return reason_set(reason, ERR_INVALID,
                          "the authority has a private key: give weir only its certificates");
    }
    authority->anchors = sk_X509_new_null();
    BIO *text = BIO_new_mem_buf(pem.data, (int)pem.length);
    int err = authority->anchors != NULL && text != NULL ? read_anchors(authority, text, reason)
                                                         : ERR_MEMORY;
    BIO_free(text);
    return err;
}

int authority_new(struct bytes pem, struct authority **authority_out, struct reason *reason)
{
    struct authority *authority = calloc(1, sizeof *authority);
    int err = authority == NULL ? ERR_MEMORY : read_authority(authority, pem, reason);
    ERR_clear_error();
    if (err != 0) {
        authority_free(authority);
        return err == ERR_MEMORY ? reason_set(reason, err, "out of memory") : err;
    }
    *authority_out = authority;
    return 0;
}

void authority_free(struct authority *authority)
{
    if (authority != NULL) {
        certificates_free(&authority->anchors);
        buffer_deinit(&authority->names);
        free(authority);
    }
}

struct bytes authority_names(const struct authority *authority)
{
    return buffer_bytes(&authority->names);
}

void authority_last_validity(const struct authority *authority, uint64_t *begins_ms_out,
                             uint64_t *expires_ms_out)
{
    const X509 *last = sk_X509_value(authority->anchors, 0);
    for (int i = 1; i < sk_X509_num(authority->anchors); i++) {
        const X509 *each = sk_X509_value(authority->anchors, i);
        if (ms_of(X509_get0_notAfter(each)) > ms_of(X509_get0_notAfter(last))) {
            last = each;
        }
    }
    *begins_ms_out = ms_of(X509_get0_notBefore(last));
    *expires_ms_out = ms_of(X509_get0_notAfter(last));
    ERR_clear_error();
}

static int read_chain(struct bytes chain, STACK_OF(X509) * certificates, struct reason *reason)
{
    assert(chain.length <= INT32_MAX);
    do {
        // A client may also send the anchor.
        if (sk_X509_num(certificates) > AUTHORITY_DEPTH_MAX) {
            return reason_set(reason, AUTHORITY_REFUSED, "its chain has more than %d certificates",
                              AUTHORITY_DEPTH_MAX + 1);
        }
        const uint8_t *at = chain.data;
        X509 *certificate = chain.length > 0 ? d2i_X509(NULL, &at, (long)chain.length) : NULL;
        if (certificate == NULL) {
            return reason_set(reason, AUTHORITY_REFUSED, "its chain is malformed");
        }
        if (certificates_take(certificates, certificate) != 0) {
            return ERR_MEMORY;
        }
        if (X509_get0_pubkey(certificate) == NULL || is_key_too_large(certificate)) {
            return reason_set(reason, AUTHORITY_REFUSED,
                              "its chain has a key of an unknown type, or of more than 8,192 bits");
        }
        chain = bytes_of(at, chain.length - (size_t)(at - chain.data));
    } while (chain.length > 0);
    return 0;
}

// Returns false, and leaves the name as it was, if the certificate's name is unusable.
static bool read_name(const X509 *certificate, char name[LOGIN_SUBJECT_BYTES_MAX + 1])
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) {
        return at < 0;
    }
    uint8_t *text = NULL;
    int length =
        ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    bool is_valid = length >= 0 && subject_is_valid(bytes_of(text, (size_t)length));
    if (is_valid && length > 0) {
        memcpy(name, text, (size_t)length);
        name[length] = '\0';
    }
    OPENSSL_free(text);
    return is_valid;
}

// Only these faults let the check go on to the signatures, which tell a refused chain of this
// authority from a foreign chain.
static const char *fault_text(int fault)
{
    switch (fault) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return "expired at";
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return "is not valid before";
    case X509_V_ERR_INVALID_PURPOSE:
        return "is not for clients: it needs the purpose clientAuth, and must allow signatures";
    case X509_V_ERR_EE_KEY_TOO_SMALL:
    case X509_V_ERR_CA_KEY_TOO_SMALL:
        return "has a weak key: use RSA of at least 2,048 bits, or a curve such as P-256";
    case X509_V_ERR_CA_MD_TOO_WEAK:
        return "has a weak signature: sign it with SHA-256";
    case X509_V_ERR_INVALID_CA:
    case X509_V_ERR_KEYUSAGE_NO_CERTSIGN:
    case X509_V_ERR_PATH_LENGTH_EXCEEDED:
        return "may not sign the certificates below it";
    case X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION:
        return "has an unknown critical extension";
    case X509_V_ERR_PERMITTED_VIOLATION:
    case X509_V_ERR_EXCLUDED_VIOLATION:
        return "has a name that its issuer may not certify";
    default:
        return NULL;
    }
}

static int note_fault(int is_ok, X509_STORE_CTX *check)
{
    struct verdict *verdict = X509_STORE_CTX_get_app_data(check);
    int fault = X509_STORE_CTX_get_error(check);
    if (is_ok == 1 || fault_text(fault) == NULL) {
        return is_ok;
    }
    if (verdict->fault == X509_V_OK) {
        const X509 *faulty = X509_STORE_CTX_get_current_cert(check);
        verdict->fault = fault;
        verdict->fault_depth = X509_STORE_CTX_get_error_depth(check);
        verdict->fault_ms =
            ms_of(fault == X509_V_ERR_CERT_NOT_YET_VALID ? X509_get0_notBefore(faulty)
                                                         : X509_get0_notAfter(faulty));
    }
    return 1;
}

static int run_check(X509_STORE_CTX *check, uint64_t now_ms, struct verdict *verdict)
{
    X509_VERIFY_PARAM *rules = X509_STORE_CTX_get0_param(check);
    X509_VERIFY_PARAM_set_time(rules, (time_t)(now_ms / 1000));
    X509_VERIFY_PARAM_set_flags(rules, X509_V_FLAG_PARTIAL_CHAIN);
    X509_VERIFY_PARAM_set_depth(rules, AUTHORITY_DEPTH_MAX - 1); // it counts intermediates
    X509_VERIFY_PARAM_set_auth_level(rules, SECURITY_LEVEL);
    X509_STORE_CTX_set_verify_cb(check, note_fault);
    if (X509_STORE_CTX_set_purpose(check, X509_PURPOSE_SSL_CLIENT) != 1 ||
        X509_STORE_CTX_set_app_data(check, verdict) != 1) {
        return ERR_MEMORY;
    }
    verdict->is_signed = X509_verify_cert(check) == 1;
    if (X509_STORE_CTX_get_error(check) == X509_V_ERR_OUT_OF_MEM) {
        return ERR_MEMORY;
    }
    STACK_OF(X509) *path = X509_STORE_CTX_get0_chain(check);
    verdict->expires_ms = UINT64_MAX;
    for (int i = 0; i < sk_X509_num(path); i++) {
        uint64_t expires_ms = ms_of(X509_get0_notAfter(sk_X509_value(path, i)));
        verdict->expires_ms = expires_ms < verdict->expires_ms ? expires_ms : verdict->expires_ms;
    }
    return 0;
}

// Without a store, OpenSSL cannot reach the system's authorities.
static int check_against(X509 *anchor, STACK_OF(X509) * chain, uint64_t now_ms,
                         struct verdict *verdict)
{
    STACK_OF(X509) *trusted = sk_X509_new_null();
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    int err = ERR_MEMORY;
    if (trusted != NULL && check != NULL && sk_X509_push(trusted, anchor) > 0 &&
        X509_STORE_CTX_init(check, NULL, sk_X509_value(chain, 0), chain) == 1) {
        X509_STORE_CTX_set0_trusted_stack(check, trusted);
        err = run_check(check, now_ms, verdict);
    }
    X509_STORE_CTX_free(check);
    sk_X509_free(trusted);
    return err;
}

static bool is_better(const struct verdict *a, const struct verdict *b)
{
    if (!a->is_signed || !b->is_signed) {
        return a->is_signed;
    }
    if ((a->fault == X509_V_OK) != (b->fault == X509_V_OK)) {
        return a->fault == X509_V_OK;
    }
    return a->expires_ms > b->expires_ms;
}

static int refuse_fault(const struct verdict *verdict, uint64_t now_ms, struct reason *reason)
{
    const char *faulty = verdict->fault_depth == 0 ? "it" : "a certificate of its issuers";
    const char *text = fault_text(verdict->fault);
    if (verdict->fault != X509_V_ERR_CERT_HAS_EXPIRED &&
        verdict->fault != X509_V_ERR_CERT_NOT_YET_VALID) {
        return reason_set(reason, AUTHORITY_REFUSED, "%s %s", faulty, text);
    }
    char then[TIMESTAMP_TEXT_LENGTH + 1];
    char now[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(verdict->fault_ms, then);
    timestamp_format(now_ms, now);
    return reason_set(reason, AUTHORITY_REFUSED, "%s %s %s, and this node's time is %s", faulty,
                      text, then, now);
}

static int judge_chain(const struct authority *authority, STACK_OF(X509) * chain, uint64_t now_ms,
                       uint64_t *expires_ms_out, struct reason *reason)
{
    struct verdict best = {0};
    for (int i = 0; i < sk_X509_num(authority->anchors); i++) {
        struct verdict verdict = {0};
        int err = check_against(sk_X509_value(authority->anchors, i), chain, now_ms, &verdict);
        if (err != 0) {
            return err;
        }
        best = is_better(&verdict, &best) ? verdict : best;
    }
    if (!best.is_signed) {
        return reason_set(reason, AUTHORITY_FOREIGN,
                          "no trusted authority has signed it, or an intermediate certificate is "
                          "missing");
    }
    X509 *own = sk_X509_value(chain, 0);
    if (X509_check_ca(own) != 0 || (X509_get_extension_flags(own) & EXFLAG_CA) != 0) {
        return reason_set(reason, AUTHORITY_REFUSED,
                          "it is the certificate of an authority: a client needs one with "
                          "CA:FALSE");
    }
    if (best.fault != X509_V_OK) {
        return refuse_fault(&best, now_ms, reason);
    }
    *expires_ms_out = best.expires_ms;
    return 0;
}

static int verify_chain(const struct authority *authority, struct bytes der, uint64_t now_ms,
                        struct certified_client *client, struct reason *reason)
{
    __attribute__((cleanup(certificates_free))) STACK_OF(X509) *chain = sk_X509_new_null();
    int result = chain == NULL ? ERR_MEMORY : read_chain(der, chain, reason);
    bool is_name_valid = sk_X509_num(chain) > 0 && read_name(sk_X509_value(chain, 0), client->name);
    if (result != 0) {
        return result;
    }
    result = judge_chain(authority, chain, now_ms, &client->expires_ms, reason);
    if (result == 0 && !is_name_valid) {
        return reason_set(reason, AUTHORITY_REFUSED,
                          "it may have only one common name, of at most %d bytes and without "
                          "control characters",
                          LOGIN_SUBJECT_BYTES_MAX);
    }
    return result;
}

int authority_verify(const struct authority *authority, struct bytes chain, uint64_t now_ms,
                     struct certified_client *client_out, struct reason *reason)
{
    *client_out = (struct certified_client){0};
    int result = verify_chain(authority, chain, now_ms, client_out, reason);
    ERR_clear_error();
    return result == ERR_MEMORY ? reason_set(reason, result, "out of memory") : result;
}
