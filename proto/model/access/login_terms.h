// The terms of a source of logins, a rule, a block or a set of keys, as events and requests carry
// them. Each part is a tag, its length in 4 bytes, and its value (docs/protocol.md).
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/cluster/uuid.h"

enum {
    LOGIN_SOURCES_MAX = 32,
    LOGIN_CLAIMS_MAX = 8,          // of one rule
    LOGIN_SUBJECT_BYTES_MAX = 255, // a JWT's `sub`, or a certificate's common name
};

#define LOGIN_PLACEHOLDER "{name}" // in a rule's rights, for the subject

// Views. An empty part is absent.
struct login_terms {
    // A source has either an issuer and an audience, or an authority.
    struct bytes issuer;
    struct bytes audience;
    struct bytes issuer_ca; // PEM; nodes trust only these certificates when they fetch keys
    struct bytes keys;      // a JSON key set; if a source has one, nodes fetch none
    struct bytes authority; // PEM

    // A rule.
    struct bytes source;                   // its name
    struct uuid source_id;                 // zeros in a request
    struct bytes claims[LOGIN_CLAIMS_MAX]; // each is NAME=VALUE, and all must match
    uint32_t claims_count;
    bool is_for_anyone;

    // A block.
    struct bytes subject;
};

// ERR_MEMORY may leave a part of them in `out`.
int login_terms_encode(const struct login_terms *terms, struct buffer *out) MUST_CHECK;

// The views point into `encoded`. ERR_INVALID: the bytes are cut, or have an unknown or repeated
// part, or a claim without a name.
int login_terms_decode(struct bytes encoded, struct login_terms *terms_out) MUST_CHECK;

// Splits NAME=VALUE at its first '='. Returns false if the claim has no '=' or no name.
bool login_claim_split(struct bytes claim, struct bytes *name_out, struct bytes *value_out);
