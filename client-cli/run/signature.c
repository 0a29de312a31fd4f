// Keys are kept as raw bytes, so that no other file needs OpenSSL's types.

#include "client-cli/run/signature.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdio.h>

static bool get_public_key(const EVP_PKEY *key, uint8_t out[SIGNATURE_KEY_LENGTH])
{
    size_t length = SIGNATURE_KEY_LENGTH;
    return key && EVP_PKEY_is_a(key, "ED25519") &&
           EVP_PKEY_get_raw_public_key(key, out, &length) == 1;
}

enum block { BLOCK_KEY, BLOCK_OTHER, BLOCK_END };

// PEM_read_PUBKEY would silently skip blocks that are not public keys.
static enum block read_block(FILE *file, uint8_t key_out[SIGNATURE_KEY_LENGTH])
{
    char *name;
    char *header;
    unsigned char *data;
    long length;
    if (PEM_read(file, &name, &header, &data, &length) != 1) {
        bool is_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
        return is_end ? BLOCK_END : BLOCK_OTHER;
    }
    const unsigned char *position = data;
    EVP_PKEY *key =
        strcmp(name, PEM_STRING_PUBLIC) == 0 ? d2i_PUBKEY(NULL, &position, length) : NULL;
    bool is_key = get_public_key(key, key_out);
    EVP_PKEY_free(key);
    OPENSSL_free(name);
    OPENSSL_free(header);
    OPENSSL_clear_free(data, (size_t)length);
    return is_key ? BLOCK_KEY : BLOCK_OTHER;
}

int trusted_keys_read(struct trusted_keys *trusted, const char *path, struct reason *reason)
{
    FILE *file = fopen(path, "re");
    if (!file) {
        return reason_set(reason, ERR_IO, "cannot read %s: %s", path, strerror(errno));
    }
    size_t count_before = trusted->count;
    uint8_t key[SIGNATURE_KEY_LENGTH];
    enum block block;
    while ((block = read_block(file, key)) == BLOCK_KEY && trusted->count < TRUSTED_KEYS_MAX) {
        memcpy(trusted->keys[trusted->count++], key, sizeof key);
    }
    fclose(file);
    ERR_clear_error(); // TLS connections share the queue of errors
    if (block == BLOCK_KEY) {
        return reason_set(reason, ERR_LIMIT, "at most %d keys can be trusted", TRUSTED_KEYS_MAX);
    }
    if (block == BLOCK_OTHER || trusted->count == count_before) {
        return reason_set(reason, ERR_INVALID,
                          "%s must contain only Ed25519 public keys: make one with `openssl pkey "
                          "-in me.pem -pubout -out me.pub'",
                          path);
    }
    return 0;
}

static bool has_signed(const uint8_t raw_key[SIGNATURE_KEY_LENGTH], struct bytes message,
                       const uint8_t signature[SIGNATURE_LENGTH])
{
    EVP_PKEY *key =
        EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, raw_key, SIGNATURE_KEY_LENGTH);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool is_valid =
        key && ctx && EVP_DigestVerifyInit(ctx, NULL, NULL, NULL, key) == 1 &&
        EVP_DigestVerify(ctx, signature, SIGNATURE_LENGTH, message.data, message.length) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return is_valid;
}

bool trusted_keys_have_signed(const struct trusted_keys *trusted, struct bytes message,
                              const uint8_t signature[SIGNATURE_LENGTH])
{
    for (size_t i = 0; i < trusted->count; i++) {
        if (has_signed(trusted->keys[i], message, signature)) {
            return true;
        }
    }
    return false;
}

int signing_key_init(struct signing_key *key, const char *path, struct reason *reason)
{
    FILE *file = fopen(path, "re");
    if (!file) {
        return reason_set(reason, ERR_IO, "cannot read %s: %s", path, strerror(errno));
    }
    EVP_PKEY *found = PEM_read_PrivateKey(file, NULL, NULL, NULL);
    fclose(file);
    size_t length = sizeof key->secret;
    bool is_valid = get_public_key(found, key->own.keys[0]) &&
                    EVP_PKEY_get_raw_private_key(found, key->secret, &length) == 1;
    EVP_PKEY_free(found);
    ERR_clear_error();
    if (!is_valid) {
        return reason_set(reason, ERR_INVALID,
                          "%s is not an Ed25519 private key, or the passphrase is wrong: make a "
                          "key with `openssl genpkey -algorithm ed25519 -out me.pem'",
                          path);
    }
    key->own.count = 1;
    return 0;
}

void signing_key_deinit(struct signing_key *key)
{
    OPENSSL_cleanse(key->secret, sizeof key->secret);
}

int signing_key_sign(const struct signing_key *key, struct bytes message,
                     uint8_t signature_out[SIGNATURE_LENGTH])
{
    EVP_PKEY *secret =
        EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, key->secret, sizeof key->secret);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    size_t length = SIGNATURE_LENGTH;
    bool is_signed = secret && ctx && EVP_DigestSignInit(ctx, NULL, NULL, NULL, secret) == 1 &&
                     EVP_DigestSign(ctx, signature_out, &length, message.data, message.length) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(secret);
    return is_signed ? 0 : ERR_MEMORY;
}
