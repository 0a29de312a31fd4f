// SHA-256 and HMAC-SHA-256 (FIPS 180-4, 198-1, RFC 2104), by OpenSSL's libcrypto, wrapped here and
// nowhere else.
#pragma once

#include "proto/base/bytes.h"

enum { HMAC_LENGTH = 32 };

// ERR_MEMORY.
int sha256(struct bytes data, uint8_t out[HMAC_LENGTH]) MUST_CHECK;

// The same for data that comes in pieces: begin, add each piece, end. It owns no memory.
struct sha256 {
    uint64_t state[16];
};
void sha256_begin(struct sha256 *hash);
void sha256_add(struct sha256 *hash, struct bytes data);
void sha256_end(struct sha256 *hash, uint8_t out[HMAC_LENGTH]);

// Over the pieces, one behind the other. ERR_MEMORY.
int hmac_sha256(struct bytes key, const struct bytes *pieces, size_t count,
                uint8_t out[HMAC_LENGTH]) MUST_CHECK;

// In a time that does not tell where they differ.
bool hmac_equal(const uint8_t a[HMAC_LENGTH], const uint8_t b[HMAC_LENGTH]);
