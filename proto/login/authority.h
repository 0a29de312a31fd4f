// The certificates of an authority that signs clients' certificates. It never changes, so any
// thread may use it.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/access/login_terms.h"

enum {
    AUTHORITY_CERTIFICATES_MAX = 16,
    AUTHORITY_BYTES_MAX = 64 * 1024,
    AUTHORITY_DEPTH_MAX = 5, // certificates of a client's chain, without the anchor
};

struct authority;

// Each certificate is an anchor, also an intermediate one. ERR_INVALID with a reason: the text has
// no certificate, too many, a private key or another block, or a certificate that is weak or may
// not sign others. ERR_MEMORY.
int authority_new(struct bytes pem, struct authority **authority_out,
                  struct reason *reason) MUST_CHECK;
void authority_free(struct authority *authority);

// The certificates' subjects, in DER and back to back. They live as long as the authority.
struct bytes authority_names(const struct authority *authority);

// Tells the validity of the certificate that expires last, in UTC milliseconds.
void authority_last_validity(const struct authority *authority, uint64_t *begins_ms_out,
                             uint64_t *expires_ms_out);

struct certified_client {
    char name[LOGIN_SUBJECT_BYTES_MAX + 1]; // the common name in UTF-8; empty: it has none
    uint64_t expires_ms;                    // the earliest of the verified chain
};

enum {
    AUTHORITY_FOREIGN = 1, // the chain does not lead to this authority
    AUTHORITY_REFUSED = 2, // it has expired, is not for clients, is weak, or has an unusable name
};

// Checks a client's chain at that time: certificates in DER, back to back, its own first. Several
// common names, a longer one, or one with a control character are refused. 0, ERR_MEMORY, or an
// outcome above with a reason for the client, which completes "this certificate is refused: ".
// With those outcomes, the name in *client_out is the one that the certificate claims, or empty.
int authority_verify(const struct authority *authority, struct bytes chain, uint64_t now_ms,
                     struct certified_client *client_out, struct reason *reason) MUST_CHECK;
