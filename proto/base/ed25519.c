// A failure clears OpenSSL's queue of errors, which the TLS connections of this thread read too.

#include "proto/base/ed25519.h"

#include <openssl/err.h>
#include <openssl/evp.h>

static int clean_up(EVP_PKEY *key, EVP_MD_CTX *state, int err)
{
    EVP_MD_CTX_free(state);
    EVP_PKEY_free(key);
    if (err != 0) {
        ERR_clear_error();
    }
    return err;
}

int ed25519_key(const uint8_t seed[ED25519_SEED_LENGTH], uint8_t key_out[ED25519_KEY_LENGTH])
{
    size_t length = ED25519_KEY_LENGTH;
    EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, ED25519_SEED_LENGTH);
    bool is_done = key && EVP_PKEY_get_raw_public_key(key, key_out, &length) == 1;
    return clean_up(key, NULL, is_done ? 0 : ERR_MEMORY);
}

int ed25519_sign(const uint8_t seed[ED25519_SEED_LENGTH], struct bytes message,
                 uint8_t signature_out[ED25519_SIGNATURE_LENGTH])
{
    size_t length = ED25519_SIGNATURE_LENGTH;
    EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, ED25519_SEED_LENGTH);
    EVP_MD_CTX *state = key ? EVP_MD_CTX_new() : NULL;
    bool is_done = state && EVP_DigestSignInit(state, NULL, NULL, NULL, key) == 1 &&
                   EVP_DigestSign(state, signature_out, &length, message.data, message.length) == 1;
    return clean_up(key, state, is_done ? 0 : ERR_MEMORY);
}

int ed25519_verify(const uint8_t key[ED25519_KEY_LENGTH], struct bytes message,
                   const uint8_t signature[ED25519_SIGNATURE_LENGTH])
{
    EVP_PKEY *loaded = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key, ED25519_KEY_LENGTH);
    EVP_MD_CTX *state = loaded ? EVP_MD_CTX_new() : NULL;
    if (!state || EVP_DigestVerifyInit(state, NULL, NULL, NULL, loaded) != 1) {
        return clean_up(loaded, state, ERR_MEMORY);
    }
    bool is_valid = EVP_DigestVerify(state, signature, ED25519_SIGNATURE_LENGTH, message.data,
                                     message.length) == 1;
    return clean_up(loaded, state, is_valid ? 0 : ERR_INVALID);
}
