// Ed25519 signatures (RFC 8032), by OpenSSL's libcrypto.
#pragma once

#include "proto/base/bytes.h"

enum {
    ED25519_SEED_LENGTH = 32, // the private key
    ED25519_KEY_LENGTH = 32,  // the public key
    ED25519_SIGNATURE_LENGTH = 64,
};

// Computes the public key of a seed. ERR_MEMORY.
int ed25519_key(const uint8_t seed[ED25519_SEED_LENGTH],
                uint8_t key_out[ED25519_KEY_LENGTH]) MUST_CHECK;

// ERR_MEMORY.
int ed25519_sign(const uint8_t seed[ED25519_SEED_LENGTH], struct bytes message,
                 uint8_t signature_out[ED25519_SIGNATURE_LENGTH]) MUST_CHECK;

// Returns 0 if the key's owner has signed the message. ERR_INVALID, also for another encoding of a
// valid signature. ERR_MEMORY.
int ed25519_verify(const uint8_t key[ED25519_KEY_LENGTH], struct bytes message,
                   const uint8_t signature[ED25519_SIGNATURE_LENGTH]) MUST_CHECK;
