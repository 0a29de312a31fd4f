// Keys and signatures, with tokens that another library has made (tests/data/jwts.json). All keys
// there have the id "k".

#include "proto/login/key_set.h"

#include <jansson.h>
#include <openssl/err.h>
#include <pthread.h>

#include "proto/base/base64.h"
#include "proto/login/jwt.h"
#include "tests/unit/check_main.h"

static const char *const NAMES[] = {"RS256", "PS256", "ES256", "EdDSA"};
enum { NAMES_COUNT = sizeof NAMES / sizeof *NAMES };

static json_t *vectors;

static json_t *vector(const char *name, const char *part)
{
    return json_object_get(json_object_get(vectors, name), part);
}

// Takes the changes over. A member that is null is removed.
static json_t *key_with(const char *name, json_t *changes)
{
    json_t *key = json_deep_copy(vector(name, "key"));
    for (void *at = json_object_iter(changes); at; at = json_object_iter_next(changes, at)) {
        json_t *value = json_object_iter_value(at);
        ck_assert_int_eq(json_is_null(value)
                             ? json_object_del(key, json_object_iter_key(at))
                             : json_object_set(key, json_object_iter_key(at), value),
                         0);
    }
    json_decref(changes);
    return key;
}

// Takes the list over. Returns NULL if the set is refused.
static struct key_set *set_of(json_t *keys, struct reason *reason)
{
    json_auto_t *root = json_pack("{so}", "keys", keys);
    char *text = json_dumps(root, JSON_COMPACT);
    struct key_set *set = NULL;
    int err = key_set_new(bytes_of_text(text), &set, reason);
    free(text);
    ck_assert_int_eq(err, set ? 0 : ERR_INVALID);
    ck_assert_uint_eq(ERR_peek_error(), 0);
    return set;
}

static struct key_set *set_with(const char *name, json_t *changes)
{
    return set_of(json_pack("[o]", key_with(name, changes)), NULL);
}

static struct key_set *whole_set(void)
{
    json_t *keys = json_array();
    for (size_t i = 0; i < NAMES_COUNT; i++) {
        json_array_append(keys, vector(NAMES[i], "key"));
    }
    return set_of(keys, NULL);
}

static struct jwt parse(const json_t *text)
{
    struct jwt jwt;
    ck_assert_int_eq(jwt_init(&jwt, bytes_of_text(json_string_value(text)), NULL), 0);
    return jwt;
}

static int verify(const struct key_set *set, const char *name, const char *key_id)
{
    ck_assert_ptr_nonnull(set);
    struct jwt jwt = parse(vector(name, "jwt"));
    jwt.key_id = bytes_of_text(key_id);
    int result = jwt_verify(&jwt, set);
    jwt_deinit(&jwt);
    ck_assert_uint_eq(ERR_peek_error(), 0);
    return result;
}

static void assert_wrong(const struct jwt *jwt, const struct key_set *set)
{
    ck_assert_int_eq(jwt_verify(jwt, set), KEY_SET_WRONG_SIGNATURE);
    ck_assert_uint_eq(ERR_peek_error(), 0);
}

START_TEST(only_the_exact_signature_of_the_exact_message_is_accepted)
{
    struct key_set *set = whole_set();
    struct jwt jwt = parse(vector(NAMES[_i], "jwt"));
    ck_assert_int_eq(jwt_verify(&jwt, set), 0);
    for (size_t i = 0; i < jwt.signature.length; i++) {
        jwt.signature.data[i] ^= 1 << i % 8;
        assert_wrong(&jwt, set);
        jwt.signature.data[i] ^= 1 << i % 8;
    }
    jwt.message.length--;
    assert_wrong(&jwt, set);
    jwt.message.length++;
    ck_assert_int_eq(buffer_append(&jwt.signature, bytes_of("", 1)), 0);
    assert_wrong(&jwt, set);
    jwt.signature.length = 0;
    assert_wrong(&jwt, set);
    jwt_deinit(&jwt);

    json_t *wrong = vector(NAMES[_i], "wrong");
    ck_assert_uint_gt(json_object_size(wrong), 0);
    for (void *at = json_object_iter(wrong); at; at = json_object_iter_next(wrong, at)) {
        jwt = parse(json_object_iter_value(at));
        assert_wrong(&jwt, set);
        jwt_deinit(&jwt);
    }
    key_set_free(set);
}
END_TEST

START_TEST(a_key_has_one_algorithm)
{
    struct key_set *set = set_with(NAMES[_i], NULL);
    for (int i = 0; i < NAMES_COUNT; i++) {
        ck_assert_int_eq(verify(set, NAMES[i], "k"), i == _i ? 0 : KEY_SET_OTHER_ALGORITHM);
        ck_assert_int_eq(verify(set, NAMES[i], ""), i == _i ? 0 : KEY_SET_UNKNOWN_KEY);
        ck_assert_int_eq(verify(set, NAMES[i], "K"), KEY_SET_UNKNOWN_KEY);
    }
    key_set_free(set);
}
END_TEST

START_TEST(a_token_without_an_id_needs_a_single_key)
{
    json_t *same = key_with("RS256", NULL);
    json_t *other = key_with("RS256", json_pack("{ss}", "e", "Aw"));
    struct key_set *set = set_of(json_pack("[OO]", same, same), NULL);
    ck_assert_int_eq(verify(set, "RS256", ""), 0);
    key_set_free(set);
    set = set_of(json_pack("[oo]", other, same), NULL);
    ck_assert_int_eq(verify(set, "RS256", ""), KEY_SET_UNKNOWN_KEY);
    ck_assert_int_eq(verify(set, "RS256", "k"), 0);
    key_set_free(set);
}
END_TEST

// Returns a number of so many bits, which are all set except perhaps the last.
static json_t *number_of(size_t bits, bool is_odd)
{
    uint8_t number[2048];
    uint8_t text[4096];
    size_t length = (bits + 7) / 8;
    memset(number, 0xff, length);
    number[0] >>= length * 8 - bits;
    number[length - 1] -= !is_odd;
    return json_stringn((char *)text,
                        (size_t)(base64_put(BASE64_URL, bytes_of(number, length), text) - text));
}

START_TEST(unusable_keys_are_skipped)
{
    static const char ZEROS[] = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
    const struct {
        const char *name;
        json_t *changes;
        bool is_usable;
    } cases[] = {
        {"RS256", json_pack("{sssn}", "use", "sig", "kid"), true},
        {"RS256", json_pack("{ss}", "use", "enc")},
        {"RS256", json_pack("{s[ss]}", "key_ops", "sign", "verify"), true},
        {"RS256", json_pack("{s[s]}", "key_ops", "encrypt")},
        {"RS256", json_pack("{ss}", "key_ops", "verify")},
        {"RS256", json_pack("{ss}", "alg", "RSA-OAEP")},
        {"RS256", json_pack("{ss}", "alg", "ES256")},
        {"RS256", json_pack("{ssss}", "kty", "oct", "k", "c2ln")},
        {"RS256", json_pack("{si}", "kid", 7)},
        {"RS256", json_pack("{sn}", "n")},
        {"RS256", json_pack("{so}", "n", number_of(2047, true))},
        {"RS256", json_pack("{so}", "n", number_of(2048, false))},
        {"RS256", json_pack("{so}", "n", number_of(8192, true)), true},
        {"RS256", json_pack("{so}", "n", number_of(8193, true))},
        {"RS256", json_pack("{so}", "n", number_of(16384, true))},
        {"RS256", json_pack("{so}", "e", number_of(1, true))},
        {"RS256", json_pack("{so}", "e", number_of(17, false))},
        {"RS256", json_pack("{so}", "e", number_of(32, true)), true},
        {"RS256", json_pack("{so}", "e", number_of(33, true))},
        {"RS256", json_pack("{ss}", "e", "AA")},
        {"ES256", json_pack("{ss}", "crv", "secp256k1")},
        {"ES256", json_pack("{sO}", "y", json_object_get(vector("ES256", "key"), "x"))},
        {"ES256", json_pack("{ssss}", "x", ZEROS, "y", ZEROS)},
        {"EdDSA", json_pack("{ss}", "crv", "X25519")},
        {"EdDSA", json_pack("{so}", "x", number_of(248, true))},
        {"EdDSA", json_pack("{ss}", "x", ZEROS)},
        {"EdDSA", json_pack("{ss}", "x", "AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAIA")},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        ck_assert_ptr_nonnull(cases[i].changes);
        json_t *key = key_with(cases[i].name, cases[i].changes);
        struct key_set *set = set_of(json_pack("[O]", key), NULL);
        ck_assert_msg((set != NULL) == cases[i].is_usable, "case %zu", i);
        key_set_free(set);
        set = set_of(json_pack("[ioO]", 7, key, vector("PS256", "key")), NULL);
        ck_assert_int_eq(verify(set, "PS256", "k"), 0);
        key_set_free(set);
    }
}
END_TEST

START_TEST(the_same_keys_have_the_same_normal_form)
{
    struct key_set *set = whole_set();
    json_t *changes = json_pack("{ssssss}", "e", "AAEAAQ==", "alg", "RS256", "x5t", "other");
    struct key_set *same = set_of(json_pack("[OOoOO]", vector("EdDSA", "key"),
                                            vector("ES256", "key"), key_with("RS256", changes),
                                            vector("PS256", "key"), vector("ES256", "key")),
                                  NULL);
    ck_assert(bytes_equal(key_set_json(set), key_set_json(same)));
    struct key_set *again = NULL;
    ck_assert_int_eq(key_set_new(key_set_json(set), &again, NULL), 0);
    for (size_t i = 0; i < NAMES_COUNT; i++) {
        ck_assert_int_eq(verify(again, NAMES[i], "k"), 0);
    }
    key_set_free(again);
    key_set_free(same);
    key_set_free(set);
}
END_TEST

static void assert_refused(json_t *keys, const char *words)
{
    struct reason reason = {0};
    ck_assert_ptr_null(set_of(keys, &reason));
    ck_assert_msg(strstr(reason.text, words), "%s", reason.text);
}

START_TEST(a_set_is_refused_with_the_cause)
{
    assert_refused(json_object(), "no list");
    assert_refused(json_array(), "no usable key");
    json_t *secret = key_with("ES256", json_pack("{ssss}", "d", "AA", "use", "enc"));
    assert_refused(json_pack("[Oo]", vector("RS256", "key"), secret), "private key");
    assert_refused(json_pack("[o]", json_sprintf("%*s", KEY_SET_BYTES_MAX, "")), "256 KiB");
    json_t *keys = json_array();
    for (int i = 0; i < KEY_SET_KEYS_MAX; i++) {
        json_array_append_new(keys,
                              key_with("EdDSA", json_pack("{so}", "kid", json_sprintf("%d", i))));
    }
    struct key_set *set = set_of(json_incref(keys), NULL);
    ck_assert_int_eq(verify(set, "EdDSA", "63"), 0);
    key_set_free(set);
    json_array_append(keys, vector("EdDSA", "key"));
    assert_refused(keys, "more than 64");
}
END_TEST

static void *verify_often(void *set)
{
    for (size_t i = 0; i < 100; i++) {
        ck_assert_int_eq(verify(set, NAMES[i % NAMES_COUNT], "k"), 0);
    }
    return NULL;
}

START_TEST(threads_share_a_set)
{
    struct key_set *set = whole_set();
    pthread_t other;
    ck_assert_int_eq(pthread_create(&other, NULL, verify_often, set), 0);
    verify_often(set);
    ck_assert_int_eq(pthread_join(other, NULL), 0);
    key_set_free(set);
}
END_TEST

int main(void)
{
    vectors = json_load_file(VECTORS_FILE, 0, NULL);
    Suite *suite = suite_create("key_set");
    suite_add_loop(suite, only_the_exact_signature_of_the_exact_message_is_accepted, 0,
                   NAMES_COUNT);
    suite_add_loop(suite, a_key_has_one_algorithm, 0, NAMES_COUNT);
    suite_add(suite, a_token_without_an_id_needs_a_single_key);
    suite_add(suite, unusable_keys_are_skipped);
    suite_add(suite, the_same_keys_have_the_same_normal_form);
    suite_add(suite, a_set_is_refused_with_the_cause);
    suite_add(suite, threads_share_a_set);
    int status = check_main(suite);
    json_decref(vectors);
    return status;
}
