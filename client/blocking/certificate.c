// The certificate is kept apart from the trusted authorities, so that either can be renewed while
// the other came from a pipe. Each file is read once into memory, because it may be a pipe too.

#include "client/blocking/certificate.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/tls/file_stamp.h"

enum { FILE_BYTES_MAX = 256 * 1024 };

struct signer {
    X509 *own;
    STACK_OF(X509) * chain;
    EVP_PKEY *key;
};

struct certificate {
    char *file;
    char *key_file; // NULL: the key is in `file`
    struct file_stamp stamp;
    struct file_stamp key_stamp;
    struct signer signer;
};

struct pem_text {
    char *data;
    size_t length;
};

static void signer_deinit(struct signer *signer)
{
    X509_free(signer->own);
    sk_X509_pop_free(signer->chain, X509_free);
    EVP_PKEY_free(signer->key);
}

static void pem_text_deinit(struct pem_text *text)
{
    OPENSSL_clear_free(text->data, text->length);
    *text = (struct pem_text){0};
}

static int read_text(const char *path, const char *content, struct pem_text *text,
                     struct reason *reason)
{
    pem_text_deinit(text);
    text->data = OPENSSL_malloc(FILE_BYTES_MAX + 1);
    if (!text->data) {
        return ERR_MEMORY;
    }
    if (strstr(path, "-----BEGIN")) { // it may be a key, which no message must repeat
        return reason_set(reason, ERR_INVALID,
                          "the client's %s must be given as the name of a file, not as its text",
                          content);
    }
    FILE *file = fopen(path, "re");
    text->length = file ? fread(text->data, 1, FILE_BYTES_MAX + 1, file) : 0;
    int error = !file || ferror(file) ? errno : text->length > FILE_BYTES_MAX ? EFBIG : 0;
    if (file) {
        (void)fclose(file);
    }
    return error == 0 ? 0
                      : reason_set(reason, ERR_INVALID, "cannot read the client's %s in %s: %s",
                                   content, path, strerror(error));
}

// Without this, OpenSSL would ask on the terminal.
static int refuse_password(char *password, int size, int is_writing, void *was_asked)
{
    *(bool *)was_asked = true;
    return -1;
}

static int parse_chain(struct pem_text text, const char *path, struct signer *signer,
                       struct reason *reason)
{
    bool was_asked = false;
    BIO *in = BIO_new_mem_buf(text.data, (int)text.length);
    signer->chain = sk_X509_new_null();
    int err = in && signer->chain ? 0 : ERR_MEMORY;
    for (X509 *next;
         err == 0 && (next = PEM_read_bio_X509(in, NULL, refuse_password, &was_asked));) {
        if (sk_X509_push(signer->chain, next) <= 0) {
            X509_free(next);
            err = ERR_MEMORY;
        }
    }
    BIO_free(in);
    if (err != 0) {
        return err;
    }
    if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
        return reason_set(reason, ERR_INVALID, "%s is cut or damaged: copy the certificate again",
                          path);
    }
    signer->own = sk_X509_shift(signer->chain);
    return signer->own ? 0
                       : reason_set(reason, ERR_INVALID,
                                    "%s has no certificate: --cert needs a PEM file with BEGIN "
                                    "CERTIFICATE",
                                    path);
}

static int parse_key(struct pem_text text, const char *path, struct signer *signer,
                     struct reason *reason)
{
    bool has_password = false;
    BIO *in = BIO_new_mem_buf(text.data, (int)text.length);
    if (!in) {
        return ERR_MEMORY;
    }
    signer->key = PEM_read_bio_PrivateKey(in, NULL, refuse_password, &has_password);
    BIO_free(in);
    if (signer->key) {
        return 0;
    }
    return has_password
               ? reason_set(reason, ERR_INVALID,
                            "the private key in %s has a password: make a copy without it, with "
                            "`openssl pkey -in FILE -out COPY'",
                            path)
               : reason_set(reason, ERR_INVALID,
                            "%s has no private key (PEM): name the key's file with --cert-key",
                            path);
}

static bool offer_signer(const struct signer *signer, SSL *ssl)
{
    return SSL_use_cert_and_key(ssl, signer->own, signer->key, signer->chain, 1) == 1;
}

static const char *key_file_of(const struct certificate *certificate)
{
    return certificate->key_file ? certificate->key_file : certificate->file;
}

static int check_use(const struct certificate *certificate, const struct signer *signer,
                     SSL_CTX *trust, struct reason *reason)
{
    if (X509_check_private_key(signer->own, signer->key) != 1) {
        return reason_set(reason, ERR_INVALID,
                          "the key in %s does not belong to the first certificate in %s: put the "
                          "client's own first, and give its key",
                          key_file_of(certificate), certificate->file);
    }
    SSL *trial = SSL_new(trust);
    if (!trial) {
        return ERR_MEMORY;
    }
    bool is_usable = offer_signer(signer, trial);
    const char *why = ERR_reason_error_string(ERR_peek_last_error());
    SSL_free(trial);
    return is_usable ? 0
                     : reason_set(reason, ERR_INVALID,
                                  "TLS cannot use the certificate in %s (%s): ask for a new one",
                                  certificate->file, why ? why : "no reason");
}

// The caller deinitialises the signer, also after a failure.
static int load_signer(const struct certificate *certificate, SSL_CTX *trust, struct signer *signer,
                       struct reason *reason)
{
    struct pem_text text = {0};
    ERR_clear_error();
    int err = read_text(certificate->file, "certificate", &text, reason);
    if (err == 0) {
        err = parse_chain(text, certificate->file, signer, reason);
    }
    if (err == 0 && certificate->key_file) {
        err = read_text(certificate->key_file, "key", &text, reason);
    }
    if (err == 0) {
        err = parse_key(text, key_file_of(certificate), signer, reason);
    }
    if (err == 0) {
        err = check_use(certificate, signer, trust, reason);
    }
    pem_text_deinit(&text);
    ERR_clear_error();
    return err;
}

int certificate_new(const char *file, const char *key_file, struct ssl_ctx_st *trust,
                    struct certificate **certificate_out, struct reason *reason)
{
    struct certificate *certificate = calloc(1, sizeof *certificate);
    if (!certificate || !(certificate->file = strdup(file)) ||
        (key_file && !(certificate->key_file = strdup(key_file)))) {
        certificate_free(certificate);
        return ERR_MEMORY;
    }
    certificate->stamp = file_stamp_of(file);
    certificate->key_stamp = file_stamp_of(key_file_of(certificate));
    int err = load_signer(certificate, trust, &certificate->signer, reason);
    if (err != 0) {
        certificate_free(certificate);
        return err;
    }
    *certificate_out = certificate;
    return 0;
}

void certificate_free(struct certificate *certificate)
{
    if (certificate) {
        signer_deinit(&certificate->signer);
        free(certificate->file);
        free(certificate->key_file);
        free(certificate);
    }
}

bool certificate_refresh(struct certificate *certificate, struct ssl_ctx_st *trust)
{
    const struct file_stamp stamp = file_stamp_of(certificate->file);
    const struct file_stamp key_stamp = file_stamp_of(key_file_of(certificate));
    if (!stamp.is_regular || !key_stamp.is_regular ||
        (file_stamp_equal(&stamp, &certificate->stamp) &&
         file_stamp_equal(&key_stamp, &certificate->key_stamp))) {
        return false;
    }
    struct signer signer = {0};
    if (load_signer(certificate, trust, &signer, NULL) != 0) {
        signer_deinit(&signer);
        return false;
    }
    signer_deinit(&certificate->signer);
    certificate->signer = signer;
    certificate->stamp = stamp;
    certificate->key_stamp = key_stamp;
    return true;
}

bool certificate_offer(const struct certificate *certificate, struct ssl_st *ssl)
{
    return offer_signer(&certificate->signer, ssl);
}
