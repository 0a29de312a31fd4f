// Each usable key is written anew as JSON, from its decoded numbers. The sorted texts make up the
// set's normal form. A failure clears OpenSSL's queue of errors, which the TLS connections of this
// thread read too.

#include "proto/login/key_set.h"

#include <assert.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>
#include <stdlib.h>

#include "proto/base/base64.h"
#include "proto/login/strict_json.h"
#include "proto/text/json.h"

enum {
    RSA_BITS_MIN = 2048,
    RSA_BITS_MAX = 8192,
    RSA_EXPONENT_BITS_MAX = 32,              // with the modulus, it bounds the time of a check
    NUMBER_BYTES_MAX = RSA_BITS_MAX / 8 + 1, // some providers put a zero in front
    COORDINATE_LENGTH = 32,
    KEY_UNUSABLE = 1,
};

static const struct algorithm {
    const char *name;
    const char *key_type;
    const char *curve;      // NULL: RSA
    const char *numbers[2]; // the names of the key's numbers; the second may be NULL
} ALGORITHMS[] = {
    [JWT_RS256] = {"RS256", "RSA", NULL, {"n", "e"}},
    [JWT_PS256] = {"PS256", "RSA", NULL, {"n", "e"}},
    [JWT_ES256] = {"ES256", "EC", "P-256", {"x", "y"}},
    [JWT_EDDSA] = {"EdDSA", "OKP", "Ed25519", {"x"}},
};
enum { ALGORITHMS_COUNT = sizeof ALGORITHMS / sizeof *ALGORITHMS };

struct number {
    uint8_t data[NUMBER_BYTES_MAX];
    size_t length;
};

struct signing_key {
    enum jwt_algorithm algorithm;
    struct buffer id;
    struct buffer json;
    EVP_PKEY *public_key;
};

struct key_set {
    struct signing_key keys[KEY_SET_KEYS_MAX];
    size_t keys_count;
    struct buffer json;
};

bool jwt_algorithm_parse(struct bytes name, enum jwt_algorithm *algorithm_out)
{
    for (size_t i = 0; i < ALGORITHMS_COUNT; i++) {
        if (bytes_equal(name, bytes_of_text(ALGORITHMS[i].name))) {
            *algorithm_out = (enum jwt_algorithm)i;
            return true;
        }
    }
    return false;
}

static bool has_member(const json_t *jwk, const char *name, const char *text)
{
    return strict_json_is(json_object_get(jwk, name), bytes_of_text(text));
}

static bool is_for_signatures(const json_t *jwk)
{
    const json_t *operations = json_object_get(jwk, "key_ops");
    return (json_object_get(jwk, "use") == NULL || has_member(jwk, "use", "sig")) &&
           (operations == NULL || strict_json_lists(operations, bytes_of_text("verify")));
}

// A key that names no algorithm gets the first that fits its type.
static bool find_algorithm(const json_t *jwk, enum jwt_algorithm *algorithm_out)
{
    for (size_t i = 0; i < ALGORITHMS_COUNT; i++) {
        const struct algorithm *each = &ALGORITHMS[i];
        if (has_member(jwk, "kty", each->key_type) &&
            (each->curve == NULL || has_member(jwk, "crv", each->curve)) &&
            (json_object_get(jwk, "alg") == NULL || has_member(jwk, "alg", each->name))) {
            *algorithm_out = (enum jwt_algorithm)i;
            return true;
        }
    }
    return false;
}

// Some providers pad their numbers, which does no harm in a key.
static bool read_number(const json_t *value, bool is_coordinate, struct number *number)
{
    struct bytes text = strict_json_text(value);
    while (text.length > 0 && text.data[text.length - 1] == '=') {
        text.length--;
    }
    if (text.length * 3 / 4 > sizeof number->data ||
        base64_take(BASE64_URL, text, number->data, &number->length) != 0) {
        return false;
    }
    if (is_coordinate) {
        return number->length == COORDINATE_LENGTH;
    }
    while (number->length > 0 && number->data[0] == 0) {
        memmove(number->data, number->data + 1, --number->length);
    }
    return number->length > 0;
}

// OpenSSL refuses a point that is not on the curve.
static int import_key(const char *type, OSSL_PARAM *parameters, EVP_PKEY **key_out)
{
    EVP_PKEY_CTX *state = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    int result = ERR_MEMORY;
    if (parameters != NULL && state != NULL && EVP_PKEY_fromdata_init(state) == 1) {
        bool is_valid = EVP_PKEY_fromdata(state, key_out, EVP_PKEY_PUBLIC_KEY, parameters) == 1;
        result = is_valid ? 0 : KEY_UNUSABLE;
    }
    EVP_PKEY_CTX_free(state);
    return result;
}

static bool is_usable_rsa(const BIGNUM *modulus, const BIGNUM *exponent)
{
    return BN_num_bits(modulus) >= RSA_BITS_MIN && BN_num_bits(modulus) <= RSA_BITS_MAX &&
           BN_is_odd(modulus) && BN_is_odd(exponent) && !BN_is_one(exponent) &&
           BN_num_bits(exponent) <= RSA_EXPONENT_BITS_MAX;
}

static int import_rsa(const struct number numbers[2], EVP_PKEY **key_out)
{
    BIGNUM *modulus = BN_bin2bn(numbers[0].data, (int)numbers[0].length, NULL);
    BIGNUM *exponent = BN_bin2bn(numbers[1].data, (int)numbers[1].length, NULL);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    int result = ERR_MEMORY;
    if (modulus != NULL && exponent != NULL && builder != NULL &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, modulus) == 1 &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, exponent) == 1) {
        OSSL_PARAM *parameters = OSSL_PARAM_BLD_to_param(builder);
        result = is_usable_rsa(modulus, exponent) ? import_key("RSA", parameters, key_out)
                                                  : KEY_UNUSABLE;
        OSSL_PARAM_free(parameters);
    }
    OSSL_PARAM_BLD_free(builder);
    BN_free(exponent);
    BN_free(modulus);
    return result;
}

static int import_p256(const struct number numbers[2], EVP_PKEY **key_out)
{
    char curve[] = "P-256";
    uint8_t point[1 + 2 * COORDINATE_LENGTH] = {POINT_CONVERSION_UNCOMPRESSED};
    memcpy(point + 1, numbers[0].data, COORDINATE_LENGTH);
    memcpy(point + 1 + COORDINATE_LENGTH, numbers[1].data, COORDINATE_LENGTH);
    OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, curve, 0),
        OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point, sizeof point),
        OSSL_PARAM_construct_end(),
    };
    return import_key("EC", parameters, key_out);
}

// Anybody can sign for a point of small order, such as 32 zeros, and OpenSSL accepts these points.
// A point that is not on the curve needs no check, because it verifies nothing.
static bool has_small_order(const struct number *point)
{
    static const char *const SMALL[] = {
        "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
        "AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
        "JuiVj8KyJ7BFw_SJ8u-Y8NXfrAXTxjM5sTgCiG1T_AU",
        "xxdqcD1N2E-6PAt2DRBnDyogU_osOczGTsf9d5KsA3o",
        "7P_______________________________________38",
        "7f_______________________________________38",
        "7v_______________________________________38",
    };
    uint8_t y[COORDINATE_LENGTH];
    memcpy(y, point->data, sizeof y);
    y[sizeof y - 1] &= 0x7f; // the sign of x
    uint8_t text[2 * COORDINATE_LENGTH];
    size_t length = (size_t)(base64_put(BASE64_URL, bytes_of(y, sizeof y), text) - text);
    for (size_t i = 0; i < sizeof SMALL / sizeof *SMALL; i++) {
        if (bytes_equal(bytes_of(text, length), bytes_of_text(SMALL[i]))) {
            return true;
        }
    }
    return false;
}

static int import_ed25519(const struct number *point, EVP_PKEY **key_out)
{
    if (has_small_order(point)) {
        return KEY_UNUSABLE;
    }
    *key_out = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, point->data, point->length);
    return *key_out != NULL ? 0 : ERR_MEMORY;
}

static int import_numbers(struct signing_key *key, const struct number numbers[2])
{
    if (key->algorithm == JWT_EDDSA) {
        return import_ed25519(&numbers[0], &key->public_key);
    }
    return key->algorithm == JWT_ES256 ? import_p256(numbers, &key->public_key)
                                       : import_rsa(numbers, &key->public_key);
}

// Leaves out a member whose text is empty.
static bool write_member(struct buffer *out, const char *name, struct bytes text)
{
    return text.length == 0 || (json_append(out, out->length == 0 ? "{" : ",") == 0 &&
                                json_append_string(out, bytes_of_text(name)) == 0 &&
                                json_append(out, ":") == 0 && json_append_string(out, text) == 0);
}

static int write_key(struct signing_key *key, const struct number numbers[2])
{
    const struct algorithm *algorithm = &ALGORITHMS[key->algorithm];
    struct buffer *out = &key->json;
    bool is_written =
        write_member(out, "kid", buffer_bytes(&key->id)) &&
        write_member(out, "alg", bytes_of_text(algorithm->name)) &&
        write_member(out, "kty", bytes_of_text(algorithm->key_type)) &&
        (algorithm->curve == NULL || write_member(out, "crv", bytes_of_text(algorithm->curve)));
    for (size_t i = 0; is_written && i < 2 && algorithm->numbers[i] != NULL; i++) {
        uint8_t text[(NUMBER_BYTES_MAX + 2) / 3 * 4];
        uint8_t *end = base64_put(BASE64_URL, bytes_of(numbers[i].data, numbers[i].length), text);
        is_written = write_member(out, algorithm->numbers[i], bytes_of(text, (size_t)(end - text)));
    }
    return is_written ? json_append(out, "}") : ERR_MEMORY;
}

// 0, KEY_UNUSABLE or ERR_MEMORY. The caller deinitialises the key in each case.
static int read_key(const json_t *jwk, struct signing_key *key)
{
    const json_t *id = json_object_get(jwk, "kid");
    if (!is_for_signatures(jwk) || !find_algorithm(jwk, &key->algorithm) ||
        (id != NULL && !json_is_string(id))) {
        return KEY_UNUSABLE;
    }
    const struct algorithm *algorithm = &ALGORITHMS[key->algorithm];
    struct number numbers[2] = {0};
    for (size_t i = 0; i < 2 && algorithm->numbers[i] != NULL; i++) {
        const json_t *value = json_object_get(jwk, algorithm->numbers[i]);
        if (!read_number(value, algorithm->curve != NULL, &numbers[i])) {
            return KEY_UNUSABLE;
        }
    }
    int result = import_numbers(key, numbers);
    if (result != 0) {
        ERR_clear_error();
        return result;
    }
    int err = buffer_append(&key->id, strict_json_text(id));
    return err != 0 ? err : write_key(key, numbers);
}

static void signing_key_deinit(struct signing_key *key)
{
    EVP_PKEY_free(key->public_key);
    buffer_deinit(&key->json);
    buffer_deinit(&key->id);
}

static int compare_keys(const void *a, const void *b)
{
    return bytes_compare(buffer_bytes(&((const struct signing_key *)a)->json),
                         buffer_bytes(&((const struct signing_key *)b)->json));
}

static int add_key(struct key_set *set, const json_t *jwk, struct reason *reason)
{
    if (json_object_get(jwk, "d") != NULL) {
        return reason_set(reason, ERR_INVALID,
                          "the key set has a private key: give weir only public keys");
    }
    __attribute__((cleanup(signing_key_deinit))) struct signing_key key = {0};
    int result = read_key(jwk, &key);
    if (result != 0) {
        return result == KEY_UNUSABLE ? 0 : result;
    }
    for (size_t i = 0; i < set->keys_count; i++) {
        if (compare_keys(&set->keys[i], &key) == 0) {
            return 0;
        }
    }
    if (set->keys_count == KEY_SET_KEYS_MAX) {
        return reason_set(reason, ERR_INVALID, "the key set has more than %d signing keys",
                          KEY_SET_KEYS_MAX);
    }
    set->keys[set->keys_count++] = key;
    key = (struct signing_key){0};
    return 0;
}

static int write_set(struct key_set *set)
{
    qsort(set->keys, set->keys_count, sizeof *set->keys, compare_keys);
    for (size_t i = 0; i < set->keys_count; i++) {
        if (json_append(&set->json, i == 0 ? "{\"keys\":[" : ",") != 0 ||
            buffer_append(&set->json, buffer_bytes(&set->keys[i].json)) != 0) {
            return ERR_MEMORY;
        }
    }
    return json_append(&set->json, "]}");
}

static int check_size(size_t length, struct reason *reason)
{
    return length <= KEY_SET_BYTES_MAX
               ? 0
               : reason_set(reason, ERR_INVALID, "the key set is larger than %d KiB",
                            KEY_SET_BYTES_MAX / 1024);
}

static int read_set(struct key_set *set, struct bytes json, struct reason *reason)
{
    int err = check_size(json.length, reason);
    if (err != 0) {
        return err;
    }
    json_auto_t *root = NULL;
    err = strict_json_parse(json, "the key set", &root, reason);
    if (err != 0) {
        return err;
    }
    const json_t *keys = json_object_get(root, "keys");
    if (!json_is_array(keys)) {
        return reason_set(reason, ERR_INVALID, "the key set has no list named \"keys\"");
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        err = add_key(set, json_array_get(keys, i), reason);
        if (err != 0) {
            return err;
        }
    }
    if (set->keys_count == 0) {
        return reason_set(reason, ERR_INVALID,
                          "the key set has no usable key: weir needs a signing key for RS256 or "
                          "PS256 (2,048 to 8,192 bits), ES256, or EdDSA with Ed25519");
    }
    err = write_set(set);
    // The normal form must be readable again, and may be longer than the original.
    return err != 0 ? err : check_size(set->json.length, reason);
}

int key_set_new(struct bytes json, struct key_set **set_out, struct reason *reason)
{
    struct key_set *set = calloc(1, sizeof *set);
    int err = set == NULL ? ERR_MEMORY : read_set(set, json, reason);
    if (err != 0) {
        key_set_free(set);
        return err == ERR_MEMORY ? reason_set(reason, err, "out of memory") : err;
    }
    *set_out = set;
    return 0;
}

void key_set_free(struct key_set *set)
{
    if (set == NULL) {
        return;
    }
    for (size_t i = 0; i < set->keys_count; i++) {
        signing_key_deinit(&set->keys[i]);
    }
    buffer_deinit(&set->json);
    free(set);
}

struct bytes key_set_json(const struct key_set *set)
{
    return buffer_bytes(&set->json);
}

static int verify_encoded(const struct signing_key *key, struct bytes message,
                          struct bytes signature)
{
    const char *digest = key->algorithm == JWT_EDDSA ? NULL : "SHA256";
    EVP_MD_CTX *state = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    bool is_ready = state != NULL && EVP_DigestVerifyInit_ex(state, &options, digest, NULL, NULL,
                                                             key->public_key, NULL) == 1;
    if (is_ready && key->algorithm == JWT_PS256) {
        is_ready = EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) > 0 &&
                   EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) > 0;
    }
    bool is_valid = is_ready && EVP_DigestVerify(state, signature.data, signature.length,
                                                 message.data, message.length) == 1;
    EVP_MD_CTX_free(state);
    if (!is_ready) {
        return ERR_MEMORY;
    }
    return is_valid ? 0 : KEY_SET_WRONG_SIGNATURE;
}

// A JWT has the two numbers back to back, and OpenSSL wants them in DER.
static int verify_p256(const struct signing_key *key, struct bytes message, struct bytes signature)
{
    ECDSA_SIG *pair = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(signature.data, COORDINATE_LENGTH, NULL);
    BIGNUM *s = BN_bin2bn(signature.data + COORDINATE_LENGTH, COORDINATE_LENGTH, NULL);
    uint8_t *der = NULL;
    int length = 0;
    if (pair != NULL && ECDSA_SIG_set0(pair, r, s) == 1) {
        length = i2d_ECDSA_SIG(pair, &der);
    } else {
        BN_free(r);
        BN_free(s);
    }
    int result =
        length > 0 ? verify_encoded(key, message, bytes_of(der, (size_t)length)) : ERR_MEMORY;
    OPENSSL_free(der);
    ECDSA_SIG_free(pair);
    return result;
}

static int key_verify(const struct signing_key *key, struct bytes message, struct bytes signature)
{
    bool is_p256 = key->algorithm == JWT_ES256;
    int length = is_p256 ? 2 * COORDINATE_LENGTH : EVP_PKEY_get_size(key->public_key);
    if (signature.length != (size_t)length) {
        return KEY_SET_WRONG_SIGNATURE;
    }
    int result =
        is_p256 ? verify_p256(key, message, signature) : verify_encoded(key, message, signature);
    if (result != 0) {
        ERR_clear_error();
    }
    return result;
}

static size_t count_keys(const struct key_set *set, enum jwt_algorithm algorithm)
{
    size_t count = 0;
    for (size_t i = 0; i < set->keys_count; i++) {
        count += set->keys[i].algorithm == algorithm;
    }
    return count;
}

// Several keys may share an id (RFC 7517, 4.5).
int key_set_verify(const struct key_set *set, struct bytes key_id, enum jwt_algorithm algorithm,
                   struct bytes message, struct bytes signature)
{
    assert((size_t)algorithm < ALGORITHMS_COUNT);
    if (key_id.length == 0 && count_keys(set, algorithm) != 1) {
        return KEY_SET_UNKNOWN_KEY;
    }
    int result = KEY_SET_UNKNOWN_KEY;
    for (size_t i = 0; i < set->keys_count && result > 0; i++) {
        const struct signing_key *key = &set->keys[i];
        if (key_id.length > 0 && !bytes_equal(key_id, buffer_bytes(&key->id))) {
            continue;
        }
        if (key->algorithm == algorithm) {
            result = key_verify(key, message, signature);
        } else if (result == KEY_SET_UNKNOWN_KEY) {
            result = KEY_SET_OTHER_ALGORITHM;
        }
    }
    return result;
}
