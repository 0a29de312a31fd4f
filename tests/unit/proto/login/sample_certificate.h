// Certificates for tests. Everything here fails the test instead of returning an error.
#pragma once

#include <openssl/x509.h>

#include "proto/base/bytes.h"

// Far from any clock, so that a check by the system's time fails.
enum { SAMPLE_NOW_S = 1000000000, SAMPLE_DAY_S = 86400 };

struct sample_certificate {
    X509 *x509;
    EVP_PKEY *key;
};

struct certificate_options {
    const struct sample_certificate *issuer; // NULL: it signs itself
    const char *name;                        // NULL: it has only an organisation
    size_t name_length;                      // 0: up to the NUL
    const char *second_name;
    bool is_authority;
    const char *extension; // with its value, as in openssl.cnf
    const char *value;
    EVP_PKEY *key;      // taken over; NULL: a new one on P-256
    const char *digest; // NULL: SHA256
    long begins_s;      // from SAMPLE_NOW_S; 0: a day before
    long ends_s;        // 0: a day after
};

struct sample_certificate certificate_make(struct certificate_options options);
void certificate_deinit(struct sample_certificate *certificate);

void certificate_append_der(const struct sample_certificate *certificate, struct buffer *out);
void certificate_append_pem(const struct sample_certificate *certificate, struct buffer *out);
void certificate_append_name(const struct sample_certificate *certificate, struct buffer *out);
