// The private key is an HMAC under the maker's secret, so the stored hash of that secret does not
// lead to it. The key and the signed message each include a text that names their purpose, so
// neither is valid for anything else.

#include "proto/model/access/derived_token.h"

#include <assert.h>

#include "proto/base/base64.h"
#include "proto/base/hmac.h"

static const char KEY_PURPOSE[] = "weir: key for derived tokens";
static const char SIGNATURE_PURPOSE[] = "weir: derived token";

enum {
    LAYOUT_VERSION = 1,
    MAKER_AT = 1,
    MADE_AT = MAKER_AT + DERIVED_TOKEN_MAKER_LENGTH,
    EXPIRES_AT = MADE_AT + 8,
    RIGHTS_AT = EXPIRES_AT + 8,
    FIXED_LENGTH = RIGHTS_AT + ED25519_SIGNATURE_LENGTH,
    PREFIX_LENGTH = sizeof DERIVED_TOKEN_PREFIX - 1,
    PURPOSE_LENGTH = sizeof SIGNATURE_PURPOSE - 1,
    MESSAGE_BYTES_MAX = PURPOSE_LENGTH + DERIVED_TOKEN_BYTES_MAX,
    LIFE_MS_MAX = DERIVED_TOKEN_LIFE_DAYS_MAX * 24 * 3600 * 1000,
};

static_assert((int)ED25519_SEED_LENGTH == (int)HMAC_LENGTH, "an HMAC is the seed");

static int compute_seed(const uint8_t maker[TOKEN_LENGTH], uint8_t seed_out[ED25519_SEED_LENGTH])
{
    const struct bytes purpose = bytes_of_text(KEY_PURPOSE);
    return hmac_sha256(bytes_of(maker, TOKEN_LENGTH), &purpose, 1, seed_out);
}

int derived_token_key(const uint8_t maker[TOKEN_LENGTH], uint8_t key_out[ED25519_KEY_LENGTH])
{
    uint8_t seed[ED25519_SEED_LENGTH];
    int err = compute_seed(maker, seed);
    if (err == 0) {
        err = ed25519_key(seed, key_out);
    }
    explicit_bzero(seed, sizeof seed);
    return err;
}

static int check_token(const struct derived_token *token, struct reason *reason)
{
    const struct rights *rights = &token->rights;
    if (rights->is_admin || rights->is_for_url || rights->may_monitor || rights->may_delegate ||
        rights->read.count > 0 || !rights_name_anything(rights)) {
        return reason_set(reason, ERR_INVALID,
                          "a derived token needs rights to produce, consume or trim, and can have "
                          "no others");
    }
    if (token->expires_ms <= token->made_ms || token->expires_ms - token->made_ms > LIFE_MS_MAX) {
        return reason_set(reason, ERR_INVALID, "a derived token must expire within %d days",
                          DERIVED_TOKEN_LIFE_DAYS_MAX);
    }
    return rights_check(rights, reason);
}

// Returns the message that the signature of a token covers.
static struct bytes write_message(struct bytes token, uint8_t out[MESSAGE_BYTES_MAX])
{
    assert(token.length >= FIXED_LENGTH && token.length <= DERIVED_TOKEN_BYTES_MAX);
    size_t length = token.length - ED25519_SIGNATURE_LENGTH;
    memcpy(out, SIGNATURE_PURPOSE, PURPOSE_LENGTH);
    memcpy(out + PURPOSE_LENGTH, token.data, length);
    return bytes_of(out, PURPOSE_LENGTH + length);
}

// Fills in the maker and the signature.
static int add_signature(const uint8_t maker[TOKEN_LENGTH], uint8_t *token, size_t length)
{
    uint8_t key[ED25519_KEY_LENGTH];
    uint8_t seed[ED25519_SEED_LENGTH];
    uint8_t message[MESSAGE_BYTES_MAX];
    int err = compute_seed(maker, seed);
    if (err == 0) {
        err = ed25519_key(seed, key);
    }
    if (err == 0) {
        memcpy(token + MAKER_AT, key, DERIVED_TOKEN_MAKER_LENGTH);
        err = ed25519_sign(seed, write_message(bytes_of(token, length), message),
                           token + length - ED25519_SIGNATURE_LENGTH);
    }
    explicit_bzero(seed, sizeof seed);
    return err;
}

int derived_token_make(const uint8_t maker[TOKEN_LENGTH], const struct derived_token *token,
                       char text_out[DERIVED_TOKEN_TEXT_LENGTH_MAX + 1], struct reason *reason)
{
    uint8_t bytes[DERIVED_TOKEN_BYTES_MAX] = {LAYOUT_VERSION};
    struct buffer rights = {0};
    int err = check_token(token, reason);
    if (err != 0) {
        return err;
    }
    if (rights_encode(&token->rights, &rights) != 0) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    size_t length = FIXED_LENGTH + rights.length;
    if (length > sizeof bytes) {
        buffer_deinit(&rights);
        return reason_set(reason, ERR_LIMIT,
                          "a derived token has at most %d characters: give it fewer or shorter "
                          "rights",
                          DERIVED_TOKEN_TEXT_LENGTH_MAX);
    }
    store_be64(bytes + MADE_AT, token->made_ms);
    store_be64(bytes + EXPIRES_AT, token->expires_ms);
    memcpy(bytes + RIGHTS_AT, rights.data, rights.length);
    buffer_deinit(&rights);
    if (add_signature(maker, bytes, length) != 0) {
        return reason_set(reason, ERR_MEMORY, "OpenSSL cannot make an Ed25519 signature");
    }
    memcpy(text_out, DERIVED_TOKEN_PREFIX, PREFIX_LENGTH);
    *base64_put(BASE64_URL, bytes_of(bytes, length), (uint8_t *)text_out + PREFIX_LENGTH) = '\0';
    return 0;
}

bool derived_token_has_prefix(struct bytes text)
{
    return text.length >= PREFIX_LENGTH &&
           memcmp(text.data, DERIVED_TOKEN_PREFIX, PREFIX_LENGTH) == 0;
}

int derived_token_parse(struct bytes text, uint8_t bytes_out[DERIVED_TOKEN_BYTES_MAX],
                        size_t *length_out)
{
    if (!derived_token_has_prefix(text) || text.length > DERIVED_TOKEN_TEXT_LENGTH_MAX) {
        return ERR_INVALID;
    }
    struct bytes digits = bytes_of(text.data + PREFIX_LENGTH, text.length - PREFIX_LENGTH);
    return base64_take(BASE64_URL, digits, bytes_out, length_out);
}

int derived_token_decode(struct bytes bytes, struct derived_token *token_out)
{
    if (bytes.length < FIXED_LENGTH || bytes.length > DERIVED_TOKEN_BYTES_MAX ||
        bytes.data[0] != LAYOUT_VERSION) {
        return ERR_INVALID;
    }
    struct bytes rest = bytes_of(bytes.data + RIGHTS_AT, bytes.length - FIXED_LENGTH);
    memcpy(token_out->maker, bytes.data + MAKER_AT, sizeof token_out->maker);
    token_out->made_ms = load_be64(bytes.data + MADE_AT);
    token_out->expires_ms = load_be64(bytes.data + EXPIRES_AT);
    // Unknown bytes after the rights could be a restriction, so they are not ignored.
    if (rights_decode(&rest, &token_out->rights) != 0 || rest.length > 0) {
        return ERR_INVALID;
    }
    return check_token(token_out, NULL) == 0 ? 0 : ERR_INVALID;
}

int derived_token_verify(struct bytes bytes, const uint8_t key[ED25519_KEY_LENGTH])
{
    uint8_t message[MESSAGE_BYTES_MAX];
    return ed25519_verify(key, write_message(bytes, message),
                          bytes.data + bytes.length - ED25519_SIGNATURE_LENGTH);
}
