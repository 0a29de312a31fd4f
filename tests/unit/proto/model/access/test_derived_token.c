// The form and the signature of derived tokens. The packages' tests use the same vectors, which
// another implementation (Python's `cryptography`) has signed.

#include <jansson.h>

#include "proto/base/hmac.h"
#include "proto/model/access/derived_token.h"
#include "proto/model/access/token.h"
#include "tests/unit/check_main.h"

enum { RIGHTS_AT = 33, WEEK_MS = 7 * 24 * 3600 * 1000 };

static const uint8_t MAKER[TOKEN_LENGTH] = {7};

static char text[DERIVED_TOKEN_TEXT_LENGTH_MAX + 1];
static uint8_t bytes[DERIVED_TOKEN_BYTES_MAX];
static size_t length;

static struct derived_token sample(void)
{
    return (struct derived_token){
        .made_ms = 1000,
        .expires_ms = 2000,
        .rights.consume = {.entries = {rights_entry(bytes_of_text("/a"))}, .count = 1},
    };
}

static void make_bytes(const uint8_t *maker, struct derived_token token)
{
    ck_assert_int_eq(derived_token_make(maker, &token, text, NULL), 0);
    ck_assert_int_eq(derived_token_parse(bytes_of_text(text), bytes, &length), 0);
}

static bool is_signed_by(const uint8_t *maker)
{
    uint8_t key[ED25519_KEY_LENGTH];
    struct derived_token token;
    ck_assert_int_eq(derived_token_key(maker, key), 0);
    return derived_token_decode(bytes_of(bytes, length), &token) == 0 &&
           derived_token_verify(bytes_of(bytes, length), key) == 0;
}

static struct filter_entry entry_of(const json_t *right)
{
    return rights_entry(bytes_of(json_string_value(right), json_string_length(right)));
}

static struct rights_list list_of(const json_t *vector, const char *key)
{
    const json_t *rights = json_object_get(vector, key);
    struct rights_list list = {.count = (uint32_t)json_array_size(rights)};
    for (uint32_t i = 0; i < list.count; i++) {
        list.entries[i] = entry_of(json_array_get(rights, i));
    }
    return list;
}

static void check_vector(const json_t *vector)
{
    uint8_t maker[TOKEN_LENGTH];
    struct derived_token decoded;
    uint64_t made_ms = (uint64_t)json_integer_value(json_object_get(vector, "made_ms"));
    const struct derived_token token = {
        .made_ms = made_ms,
        .expires_ms =
            made_ms + (uint64_t)json_integer_value(json_object_get(vector, "lifetime_ms")),
        .rights = {.produce = list_of(vector, "produce"),
                   .consume = list_of(vector, "consume"),
                   .trim = list_of(vector, "trim")},
    };
    ck_assert_int_eq(token_parse(json_string_value(json_object_get(vector, "maker")), maker, NULL),
                     0);
    make_bytes(maker, token);
    ck_assert_str_eq(text, json_string_value(json_object_get(vector, "token")));
    ck_assert(is_signed_by(maker) && !is_signed_by(MAKER));
    ck_assert_int_eq(derived_token_decode(bytes_of(bytes, length), &decoded), 0);
    ck_assert(decoded.made_ms == made_ms && decoded.expires_ms == token.expires_ms);
    ck_assert(rights_equal(&decoded.rights, &token.rights));
    ck_assert_int_eq(token_parse(text, maker, NULL), ERR_INVALID);
}

START_TEST(the_shared_vectors_hold)
{
    json_t *vectors = json_load_file(VECTORS_FILE, JSON_ALLOW_NUL, NULL);
    const json_t *made = json_object_get(vectors, "made");
    const json_t *wrong = json_object_get(vectors, "wrong_rights");
    ck_assert(json_array_size(made) > 0 && json_array_size(wrong) > 0);
    for (size_t i = 0; i < json_array_size(made); i++) {
        check_vector(json_array_get(made, i));
    }
    for (size_t i = 0; i < json_array_size(wrong); i++) {
        struct derived_token token = sample();
        token.rights.consume.entries[0] = entry_of(json_array_get(wrong, i));
        ck_assert_msg(derived_token_make(MAKER, &token, text, NULL) == ERR_INVALID, "right %zu", i);
    }
    json_decref(vectors);
}
END_TEST

START_TEST(a_change_of_any_byte_or_of_the_length_is_refused)
{
    make_bytes(MAKER, sample());
    size_t whole = length;
    for (size_t at = 0; at < whole; at++) {
        bytes[at] ^= 1 << at % 8;
        ck_assert_msg(!is_signed_by(MAKER), "byte %zu", at);
        bytes[at] ^= 1 << at % 8;
    }
    for (length = 0; length <= whole + 1; length++) {
        ck_assert(is_signed_by(MAKER) == (length == whole));
    }
}
END_TEST

START_TEST(a_token_has_only_one_signature_and_one_text)
{
    static const uint8_t order[32] = {0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58,       0xd6,
                                      0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde, 0x14, [31] = 0x10};
    struct derived_token token = sample();
    token.rights.consume.entries[0] = rights_entry(bytes_of_text("/ab"));
    make_bytes(MAKER, token);
    unsigned carry = 0;
    for (size_t i = 0; i < sizeof order; i++, carry >>= 8) { // the same scalar, not reduced
        carry += bytes[length - sizeof order + i] + order[i];
        bytes[length - sizeof order + i] = (uint8_t)carry;
    }
    ck_assert(!is_signed_by(MAKER));
    ck_assert_uint_ne(length % 3, 0);
    text[strlen(text) - 1]++; // sets a spare bit
    ck_assert_int_eq(derived_token_parse(bytes_of_text(text), bytes, &length), ERR_INVALID);
}
END_TEST

START_TEST(the_stored_hash_does_not_sign)
{
    uint8_t hash[HMAC_LENGTH];
    ck_assert_int_eq(sha256(bytes_of(MAKER, sizeof MAKER), hash), 0);
    make_bytes(hash, sample());
    ck_assert(!is_signed_by(MAKER));
}
END_TEST

// A maker can sign any bytes, so the decoder must refuse these itself.
START_TEST(other_rights_and_long_lives_are_not_decoded)
{
    struct derived_token token;
    for (uint8_t flag = 1; flag <= 2; flag++) {
        make_bytes(MAKER, sample());
        bytes[RIGHTS_AT] = flag;
        ck_assert_int_eq(derived_token_decode(bytes_of(bytes, length), &token), ERR_INVALID);
    }
    for (const char *tag = "mudk"; *tag; tag++) {
        make_bytes(MAKER, sample());
        bytes[length - ED25519_SIGNATURE_LENGTH] = (uint8_t)*tag;
        ck_assert_int_eq(derived_token_decode(bytes_of(bytes, length + 1), &token), ERR_INVALID);
    }
    static const uint64_t expiries[] = {0, 1000, 1000 + WEEK_MS + 1, UINT64_MAX};
    for (size_t i = 0; i < sizeof expiries / sizeof *expiries; i++) {
        make_bytes(MAKER, sample());
        store_be64(bytes + RIGHTS_AT - 8, expiries[i]);
        ck_assert_int_eq(derived_token_decode(bytes_of(bytes, length), &token), ERR_INVALID);
    }
}
END_TEST

START_TEST(the_longest_token_fits_and_a_longer_one_is_refused)
{
    static char name[1024];
    struct derived_token token = sample();
    memset(name, 'n', sizeof name);
    token.rights.consume.count = 3;
    for (size_t i = 0; i < 3; i++) {
        token.rights.consume.entries[i] = rights_entry(bytes_of(name, i < 2 ? sizeof name : 909));
    }
    make_bytes(MAKER, token);
    ck_assert(length == DERIVED_TOKEN_BYTES_MAX && is_signed_by(MAKER));
    token.rights.consume.entries[2].text.length++;
    ck_assert_int_eq(derived_token_make(MAKER, &token, text, NULL), ERR_LIMIT);
    memset(text + strlen(DERIVED_TOKEN_PREFIX), 'A', sizeof text - strlen(DERIVED_TOKEN_PREFIX));
    for (size_t i = DERIVED_TOKEN_TEXT_LENGTH_MAX; i <= sizeof text; i++) {
        ck_assert_int_eq(derived_token_parse(bytes_of(text, i), bytes, &length), ERR_INVALID);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("derived_token");
    suite_add(suite, the_shared_vectors_hold);
    suite_add(suite, a_change_of_any_byte_or_of_the_length_is_refused);
    suite_add(suite, a_token_has_only_one_signature_and_one_text);
    suite_add(suite, the_stored_hash_does_not_sign);
    suite_add(suite, other_rights_and_long_lives_are_not_decoded);
    suite_add(suite, the_longest_token_fits_and_a_longer_one_is_refused);
    return check_main(suite);
}
