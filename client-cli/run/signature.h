// Ed25519 keys in PEM files, and signatures, by OpenSSL's libcrypto.
#pragma once

#include "proto/base/bytes.h"

enum { SIGNATURE_LENGTH = 64, SIGNATURE_KEY_LENGTH = 32, TRUSTED_KEYS_MAX = 64 };

// Public keys. Zero-initialised trusts nobody.
struct trusted_keys {
    uint8_t keys[TRUSTED_KEYS_MAX][SIGNATURE_KEY_LENGTH];
    size_t count;
};

// Adds every public key of the file. ERR_IO, ERR_INVALID and ERR_LIMIT with a reason.
int trusted_keys_read(struct trusted_keys *trusted, const char *path,
                      struct reason *reason) MUST_CHECK;

// Whether any of the keys has signed the message. A failure of the library counts as "no".
bool trusted_keys_have_signed(const struct trusted_keys *trusted, struct bytes message,
                              const uint8_t signature[SIGNATURE_LENGTH]);

struct signing_key {
    uint8_t secret[SIGNATURE_KEY_LENGTH];
    struct trusted_keys own; // its public key
};

// Reads a private key. If the file is encrypted, OpenSSL asks for the passphrase. ERR_IO and
// ERR_INVALID with a reason.
int signing_key_init(struct signing_key *key, const char *path, struct reason *reason) MUST_CHECK;

// Wipes the secret.
void signing_key_deinit(struct signing_key *key);

// ERR_MEMORY.
int signing_key_sign(const struct signing_key *key, struct bytes message,
                     uint8_t signature_out[SIGNATURE_LENGTH]) MUST_CHECK;
