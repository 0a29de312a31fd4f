// A session's derived token (proto/model/access/derived_token.h), and whether it is valid now. It
// belongs to the session's loop.
#pragma once

#include "proto/model/access/derived_token.h"

struct denial;
struct service;
struct session;

struct derived_access {
    struct session *session;
    struct derived_token token;
    bool is_checked; // `is_signed` is the result for `key`
    bool is_signed;
    uint8_t key[ED25519_KEY_LENGTH];
    struct bytes bytes; // of the token, which follow the struct
};

// Copies the bytes; the session frees the result. ERR_INVALID: they are not a derived token.
// ERR_MEMORY.
int derived_access_new(struct session *session, struct bytes bytes,
                       struct derived_access **derived_out) MUST_CHECK;

// Returns why the token is not valid now, or NULL. `rights` and `key` are those of its maker.
const struct denial *derived_access_check(struct derived_access *derived,
                                          const struct rights *rights,
                                          const uint8_t key[ED25519_KEY_LENGTH]);

// Returns the time until the token expires, by the node's clock; 0: it has expired.
uint64_t derived_access_left_ms(const struct derived_access *derived);
