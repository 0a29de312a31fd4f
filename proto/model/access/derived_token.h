// Derived tokens: rights and a lifetime, signed by a token with the right to delegate, their maker.
// Nodes store only the maker's public key. docs/protocol.md, "Derived tokens", has the layout.
#pragma once

#include "proto/base/ed25519.h"
#include "proto/model/access/rights.h"
#include "proto/model/requests/request.h"

#define DERIVED_TOKEN_PREFIX "weir_d." // an ordinary token has no dot

enum {
    DERIVED_TOKEN_TEXT_LENGTH_MAX = 4096, // fits into the request line that proxies allow
    DERIVED_TOKEN_BYTES_MAX =
        (DERIVED_TOKEN_TEXT_LENGTH_MAX - (sizeof DERIVED_TOKEN_PREFIX - 1)) * 3 / 4,
    DERIVED_TOKEN_MAKER_LENGTH = 16,
    DERIVED_TOKEN_LIFE_DAYS_MAX = 7,
    DERIVED_TOKEN_CLOCK_LEAD_MS_MAX = 5 * 60 * 1000, // of the maker's clock over the node's
};

struct derived_token {
    uint8_t maker[DERIVED_TOKEN_MAKER_LENGTH]; // the start of the maker's public key
    uint64_t made_ms;                          // UTC, by the maker's clock
    uint64_t expires_ms;
    struct rights rights; // only `produce`, `consume` and `trim`
};

// Computes the public key that verifies the tokens of this maker. ERR_MEMORY.
int derived_token_key(const uint8_t maker[TOKEN_LENGTH],
                      uint8_t key_out[ED25519_KEY_LENGTH]) MUST_CHECK;

// Signs the times and rights of `token`, and writes the terminated text. ERR_INVALID or ERR_LIMIT
// with a reason, ERR_MEMORY.
int derived_token_make(const uint8_t maker[TOKEN_LENGTH], const struct derived_token *token,
                       char text_out[DERIVED_TOKEN_TEXT_LENGTH_MAX + 1],
                       struct reason *reason) MUST_CHECK;

// Whether the text begins like a derived token.
bool derived_token_has_prefix(struct bytes text);

// Converts a token's text to its bytes. Each token has only one text. ERR_INVALID.
int derived_token_parse(struct bytes text, uint8_t bytes_out[DERIVED_TOKEN_BYTES_MAX],
                        size_t *length_out) MUST_CHECK;

// Does not check the signature. The rights point into `bytes`. ERR_INVALID.
int derived_token_decode(struct bytes bytes, struct derived_token *token_out) MUST_CHECK;

// Checks the signature of bytes that derived_token_decode accepts. ERR_INVALID, ERR_MEMORY.
int derived_token_verify(struct bytes bytes, const uint8_t key[ED25519_KEY_LENGTH]) MUST_CHECK;
