// A parsed JWT (RFC 7519). Nothing in it is trustworthy before jwt_verify has returned 0.
#pragma once

#include "proto/login/key_set.h"

struct json_t;

enum { JWT_LEEWAY_MS = 60000 };

// The views live until jwt_deinit. Zero-initialised is empty.
struct jwt {
    enum jwt_algorithm algorithm;
    struct bytes key_id; // may be empty
    struct bytes issuer;
    struct bytes subject;   // 1 to LOGIN_SUBJECT_BYTES_MAX bytes, without control characters
    uint64_t not_before_ms; // 0: it names none. Both are below 2^53, and without the leeway.
    uint64_t expires_ms;

    struct bytes message; // the signed part of the text
    struct buffer signature;
    struct json_t *header;
    struct json_t *claims;
};

// Checks the form, `alg`, `typ`, `crit`, and that `iss`, `sub` and `exp` exist. The text must
// outlive the result. ERR_INVALID with a reason for the client, which completes "this JWT is
// refused: ", and repeats at most a few characters of the text. ERR_MEMORY. A failure leaves it
// empty.
int jwt_init(struct jwt *jwt, struct bytes text, struct reason *reason) MUST_CHECK;
void jwt_deinit(struct jwt *jwt);

// Outcomes as key_set_verify.
int jwt_verify(const struct jwt *jwt, const struct key_set *keys) MUST_CHECK;

bool jwt_has_audience(const struct jwt *jwt, struct bytes audience);

// Whether the claim is this string, a list with it, or `scope` with this word. A boolean or an
// integer matches its JSON text. If no claim has exactly that name, dots lead into objects.
bool jwt_has_claim(const struct jwt *jwt, struct bytes name, struct bytes value);
