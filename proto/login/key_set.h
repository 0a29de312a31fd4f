// An issuer's public signing keys (RFC 7517). A set never changes, so any thread may use it.
#pragma once

#include "proto/base/bytes.h"

enum { KEY_SET_KEYS_MAX = 64, KEY_SET_BYTES_MAX = 256 * 1024 };

enum jwt_algorithm { JWT_RS256, JWT_PS256, JWT_ES256, JWT_EDDSA };

// Returns false if weir does not allow the algorithm of that name.
bool jwt_algorithm_parse(struct bytes name, enum jwt_algorithm *algorithm_out);

struct key_set;

// Reads a JSON key set, and skips the keys that weir cannot or must not use for signatures.
// ERR_INVALID with a reason: it is not a key set, is too large, has a private key, or has no usable
// key. ERR_MEMORY.
int key_set_new(struct bytes json, struct key_set **set_out, struct reason *reason) MUST_CHECK;
void key_set_free(struct key_set *set);

// Returns the usable keys as a JSON key set with only the members that weir needs. Sets with the
// same keys give the same bytes, whatever their order. It lives as long as the set.
struct bytes key_set_json(const struct key_set *set);

enum {
    KEY_SET_UNKNOWN_KEY = 1,     // no key has that id; without an id, not exactly one key fits
    KEY_SET_OTHER_ALGORITHM = 2, // the key is for another algorithm
    KEY_SET_WRONG_SIGNATURE = 3,
};

// Checks a signature in the form of RFC 7518. `key_id` may be empty. 0, an outcome above, or
// ERR_MEMORY.
int key_set_verify(const struct key_set *set, struct bytes key_id, enum jwt_algorithm algorithm,
                   struct bytes message, struct bytes signature) MUST_CHECK;
