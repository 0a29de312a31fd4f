#include "tests/unit/proto/login/sample_certificate.h"

#include <check.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

// With an explicit type, OpenSSL does not limit the length.
static void add_name(X509_NAME *subject, const char *field, const char *text, size_t length)
{
    if (text != NULL) {
        ck_assert(X509_NAME_add_entry_by_txt(subject, field, V_ASN1_UTF8STRING,
                                             (const uint8_t *)text,
                                             (int)(length > 0 ? length : strlen(text)), -1, 0));
    }
}

static void add_extension(X509 *x509, const char *name, const char *value)
{
    X509_EXTENSION *extension = X509V3_EXT_nconf(NULL, NULL, name, value);
    ck_assert(extension != NULL && X509_add_ext(x509, extension, -1) == 1);
    X509_EXTENSION_free(extension);
}

struct sample_certificate certificate_make(struct certificate_options options)
{
    struct sample_certificate made = {X509_new(), options.key ? options.key : EVP_EC_gen("P-256")};
    const struct sample_certificate *issuer = options.issuer ? options.issuer : &made;
    ck_assert(made.x509 && X509_set_version(made.x509, X509_VERSION_3) &&
              X509_set_pubkey(made.x509, made.key));
    X509_NAME *subject = X509_get_subject_name(made.x509);
    add_name(subject, "O", "weir", 0);
    add_name(subject, "CN", options.name, options.name_length);
    add_name(subject, "CN", options.second_name, 0);
    ck_assert(X509_set_issuer_name(made.x509, X509_get_subject_name(issuer->x509)));
    ck_assert(ASN1_TIME_set(X509_getm_notBefore(made.x509),
                            SAMPLE_NOW_S + (options.begins_s ? options.begins_s : -SAMPLE_DAY_S)));
    ck_assert(ASN1_TIME_set(X509_getm_notAfter(made.x509),
                            SAMPLE_NOW_S + (options.ends_s ? options.ends_s : SAMPLE_DAY_S)));
    if (options.is_authority) {
        add_extension(made.x509, "basicConstraints", "critical,CA:TRUE");
    }
    if (options.extension) {
        add_extension(made.x509, options.extension, options.value);
    }
    const EVP_MD *digest = EVP_get_digestbyname(options.digest ? options.digest : "SHA256");
    ck_assert_int_gt(X509_sign(made.x509, issuer->key, digest), 0);
    return made;
}

void certificate_deinit(struct sample_certificate *certificate)
{
    X509_free(certificate->x509);
    EVP_PKEY_free(certificate->key);
}

void certificate_append_der(const struct sample_certificate *certificate, struct buffer *out)
{
    uint8_t *der = NULL;
    int length = i2d_X509(certificate->x509, &der);
    ck_assert(length > 0 && buffer_append(out, bytes_of(der, (size_t)length)) == 0);
    OPENSSL_free(der);
}

void certificate_append_pem(const struct sample_certificate *certificate, struct buffer *out)
{
    BIO *text = BIO_new(BIO_s_mem());
    ck_assert(text && PEM_write_bio_X509(text, certificate->x509));
    char *data = NULL;
    long length = BIO_get_mem_data(text, &data);
    ck_assert_int_eq(buffer_append(out, bytes_of(data, (size_t)length)), 0);
    BIO_free(text);
}

void certificate_append_name(const struct sample_certificate *certificate, struct buffer *out)
{
    const uint8_t *der = NULL;
    size_t length = 0;
    ck_assert(X509_NAME_get0_der(X509_get_subject_name(certificate->x509), &der, &length));
    ck_assert_int_eq(buffer_append(out, bytes_of(der, length)), 0);
}
