// A chain is a login only if this authority has signed it for a client, and it is valid at the
// given time.

#include "proto/login/authority.h"

#include <openssl/err.h>
#include <openssl/rsa.h>
#include <pthread.h>

#include "tests/unit/check_main.h"
#include "tests/unit/proto/login/sample_certificate.h"
#include "tests/unit/sample_bytes.h"

#define MAKE(...) certificate_make((struct certificate_options){__VA_ARGS__})
#define OWNED __attribute__((cleanup(certificate_deinit))) struct sample_certificate
#define BUFFER __attribute__((cleanup(buffer_deinit))) struct buffer
#define LIST(...) ((const struct sample_certificate *const[]){__VA_ARGS__, NULL})

static const uint64_t NOW_MS = SAMPLE_NOW_S * 1000ULL;

struct outcome {
    int result;
    struct certified_client client;
    struct reason reason;
};

static struct authority *trust(const struct sample_certificate *const *anchors)
{
    BUFFER pem = {0};
    for (; *anchors; anchors++) {
        ck_assert_int_eq(buffer_append(&pem, bytes_of_text("a comment\n")), 0);
        certificate_append_pem(*anchors, &pem);
    }
    struct authority *authority = NULL;
    struct reason reason = {0};
    ck_assert_msg(authority_new(buffer_bytes(&pem), &authority, &reason) == 0, "%s", reason.text);
    ck_assert_uint_eq(ERR_peek_error(), 0);
    return authority;
}

static struct outcome verify_der(const struct authority *authority, struct bytes der)
{
    struct outcome outcome = {0};
    struct bytes copy = exact_copy(der);
    outcome.result = authority_verify(authority, copy, NOW_MS, &outcome.client, &outcome.reason);
    exact_free(copy);
    ck_assert_uint_eq(ERR_peek_error(), 0);
    return outcome;
}

static struct outcome verify(const struct sample_certificate *const *anchors,
                             const struct sample_certificate *const *chain)
{
    BUFFER der = {0};
    for (; *chain; chain++) {
        certificate_append_der(*chain, &der);
    }
    struct authority *authority = trust(anchors);
    struct outcome outcome = verify_der(authority, buffer_bytes(&der));
    authority_free(authority);
    return outcome;
}

static void assert_accepted(struct outcome outcome, const char *name, long ends_s)
{
    ck_assert_msg(outcome.result == 0, "%s", outcome.reason.text);
    ck_assert_str_eq(outcome.client.name, name);
    ck_assert_uint_eq(outcome.client.expires_ms, NOW_MS + (uint64_t)ends_s * 1000);
}

static void assert_refused(struct outcome outcome, const char *words)
{
    ck_assert_msg(outcome.result == AUTHORITY_REFUSED && strstr(outcome.reason.text, words),
                  "%d, \"%s\" instead of \"%s\"", outcome.result, outcome.reason.text, words);
}

START_TEST(a_client_has_its_name_until_the_first_expiry_of_its_chain)
{
    OWNED root = MAKE(.name = "root", .is_authority = true, .ends_s = 300);
    OWNED middle = MAKE(&root, "middle", .is_authority = true, .ends_s = 200);
    OWNED client =
        MAKE(&middle, "Z\xc3\xbcrich/7", .extension = "extendedKeyUsage", .value = "clientAuth");
    OWNED brief = MAKE(&root, "**", .ends_s = 1);
    OWNED nameless = MAKE(&root);
    assert_accepted(verify(LIST(&root), LIST(&client, &middle)), "Z\xc3\xbcrich/7", 200);
    assert_accepted(verify(LIST(&root), LIST(&client, &root, &middle)), "Z\xc3\xbcrich/7", 200);
    assert_accepted(verify(LIST(&middle), LIST(&client)), "Z\xc3\xbcrich/7", 200);
    assert_accepted(verify(LIST(&root), LIST(&brief)), "**", 1);
    assert_accepted(verify(LIST(&root), LIST(&nameless)), "", 300);
    ck_assert_int_eq(verify(LIST(&root), LIST(&client)).result, AUTHORITY_FOREIGN);
    ck_assert_int_eq(verify(LIST(&middle), LIST(&brief, &root)).result, AUTHORITY_FOREIGN);
}
END_TEST

START_TEST(a_chain_that_only_claims_the_issuer_is_foreign)
{
    OWNED root = MAKE(.name = "root", .is_authority = true);
    OWNED twin = MAKE(.name = "root", .is_authority = true);
    OWNED client = MAKE(&twin, "s7");
    OWNED expired = MAKE(&twin, "s7", .ends_s = -1);
    OWNED server = MAKE(&twin, "s7", .extension = "extendedKeyUsage", .value = "serverAuth");
    OWNED alone = MAKE(.name = "s7");
    for (const struct sample_certificate *const *each = LIST(&client, &expired, &server, &alone);
         *each; each++) {
        ck_assert_int_eq(verify(LIST(&root), LIST(*each, &twin)).result, AUTHORITY_FOREIGN);
        struct outcome outcome = verify(LIST(&root), LIST(*each, &root));
        ck_assert_int_eq(outcome.result, AUTHORITY_FOREIGN);
        ck_assert_str_eq(outcome.client.name, "s7");
    }
}
END_TEST

START_TEST(an_authority_may_keep_its_name_with_a_new_key)
{
    OWNED old = MAKE(.name = "root", .is_authority = true, .ends_s = 100);
    OWNED new = MAKE(.name = "root", .is_authority = true, .begins_s = -5, .ends_s = 200);
    OWNED first = MAKE(&old, "first");
    OWNED second = MAKE(&new, "second");
    assert_accepted(verify(LIST(&old, &new), LIST(&first)), "first", 100);
    assert_accepted(verify(LIST(&old, &new), LIST(&second)), "second", 200);

    ck_assert(EVP_PKEY_up_ref(old.key) && EVP_PKEY_up_ref(old.key));
    OWNED lapsed = MAKE(.name = "root", .is_authority = true, .key = old.key, .ends_s = -1);
    OWNED renewed = MAKE(.name = "root", .is_authority = true, .key = old.key, .ends_s = 150);
    assert_accepted(verify(LIST(&lapsed, &old, &renewed, &lapsed), LIST(&first)), "first", 150);

    struct authority *authority = trust(LIST(&old, &new, &renewed));
    uint64_t begins_ms = 0;
    uint64_t expires_ms = 0;
    authority_last_validity(authority, &begins_ms, &expires_ms);
    ck_assert(begins_ms == NOW_MS - 5000 && expires_ms == NOW_MS + 200000);
    BUFFER names = {0};
    for (int i = 0; i < 3; i++) {
        certificate_append_name(&old, &names);
    }
    ck_assert(bytes_equal(authority_names(authority), buffer_bytes(&names)));
    authority_free(authority);
}
END_TEST

static const struct {
    struct certificate_options options;
    const char *words;
} FAULTS[] = {
    {{.ends_s = -1},
     "it expired at 2001-09-09T01:46:39.000Z, and this node's time is 2001-09-09T01:46:40.000Z"},
    {{.begins_s = 1}, "it is not valid before 2001-09-09T01:46:41.000Z"},
    {{.extension = "extendedKeyUsage", .value = "serverAuth"}, "is not for clients"},
    {{.extension = "keyUsage", .value = "keyEncipherment"}, "is not for clients"},
    {{.extension = "1.2.3.4", .value = "critical,DER:0500"}, "unknown critical extension"},
    {{.digest = "SHA1"}, "weak signature"},
    {{.is_authority = true}, "of an authority"},
    {{.is_authority = true, .extension = "keyUsage", .value = "digitalSignature"},
     "of an authority"},
    {{.name = "s7", .second_name = "admin"}, "only one common name"},
    {{.name = "admin\0s7", .name_length = 8}, "control characters"},
    {{.name = "s7\n"}, "control characters"},
    {{.name = "s7\xe2\x80\xae"}, "control characters"},
};

START_TEST(a_faulty_certificate_of_the_authority_is_refused_with_the_cause)
{
    OWNED root = MAKE(.name = "root", .is_authority = true);
    struct certificate_options options = FAULTS[_i].options;
    options.issuer = &root;
    options.name = options.name ? options.name : "s7";
    OWNED client = certificate_make(options);
    struct outcome outcome = verify(LIST(&root), LIST(&client));
    assert_refused(outcome, FAULTS[_i].words);
    ck_assert_str_eq(outcome.client.name, FAULTS[_i].options.name ? "" : "s7");
}
END_TEST

START_TEST(a_name_has_at_most_255_bytes)
{
    char name[LOGIN_SUBJECT_BYTES_MAX + 2] = "";
    memset(name, 'n', sizeof name - 1);
    OWNED root = MAKE(.name = "root", .is_authority = true);
    OWNED longest = MAKE(&root, name + 1);
    OWNED longer = MAKE(&root, name);
    assert_accepted(verify(LIST(&root), LIST(&longest)), name + 1, SAMPLE_DAY_S);
    assert_refused(verify(LIST(&root), LIST(&longer)), "at most 255 bytes");
}
END_TEST

START_TEST(the_issuers_must_be_valid_too)
{
    OWNED root = MAKE(.name = "root", .is_authority = true);
    OWNED lapsed = MAKE(&root, "lapsed", .is_authority = true, .ends_s = -1);
    OWNED late = MAKE(&lapsed, "late");
    assert_refused(verify(LIST(&root), LIST(&late, &lapsed)), "of its issuers expired");
    assert_refused(verify(LIST(&lapsed), LIST(&late)), "of its issuers expired");

    OWNED device = MAKE(&root, "s7");
    OWNED forged = MAKE(&device, "admin");
    assert_refused(verify(LIST(&root), LIST(&forged, &device)), "may not sign");

    assert_refused(verify(LIST(&root), LIST(&root)), "of an authority");
    assert_refused(verify(LIST(&lapsed), LIST(&lapsed)), "of an authority");
}
END_TEST

// Only the size matters, so the modulus need not be a product of primes.
static EVP_PKEY *huge_public_key(void)
{
    BUFFER der = {0};
    append_hex(&der, "3082040a 02820401 01");
    for (int i = 0; i < 1024; i++) {
        append_hex(&der, "ff");
    }
    append_hex(&der, "0203010001");
    const uint8_t *at = der.data;
    EVP_PKEY *key = d2i_PublicKey(EVP_PKEY_RSA, NULL, &at, (long)der.length);
    ck_assert_int_eq(EVP_PKEY_get_bits(key), 8193);
    return key;
}

START_TEST(keys_are_neither_weak_nor_huge)
{
    OWNED root = MAKE(.name = "root", .is_authority = true);
    OWNED weak = MAKE(&root, "weak", .key = EVP_RSA_gen(1024));
    OWNED huge = MAKE(&root, "huge", .key = huge_public_key());
    OWNED client = MAKE(&root, "s7");
    assert_refused(verify(LIST(&root), LIST(&weak)), "weak key");
    assert_refused(verify(LIST(&root), LIST(&huge)), "8,192 bits");
    assert_refused(verify(LIST(&root), LIST(&client, &huge)), "8,192 bits");
}
END_TEST

START_TEST(a_chain_has_at_most_five_certificates_below_the_anchor)
{
    struct sample_certificate c[6];
    for (int i = 0; i < 6; i++) {
        const char name[] = {(char)('a' + i), '\0'};
        c[i] = MAKE(i > 0 ? &c[i - 1] : NULL, name, .is_authority = true);
    }
    OWNED fifth = MAKE(&c[4], "fifth");
    OWNED sixth = MAKE(&c[5], "sixth");
    assert_accepted(verify(LIST(c), LIST(&fifth, c + 4, c + 3, c + 2, c + 1, c)), "fifth",
                    SAMPLE_DAY_S);
    ck_assert_int_eq(verify(LIST(c), LIST(&sixth, c + 5, c + 4, c + 3, c + 2, c + 1)).result,
                     AUTHORITY_FOREIGN);
    assert_refused(verify(LIST(c), LIST(&sixth, c + 5, c + 4, c + 3, c + 2, c + 1, c)),
                   "more than 6");
    for (int i = 0; i < 6; i++) {
        certificate_deinit(&c[i]);
    }
}
END_TEST

START_TEST(no_cut_or_changed_certificate_is_accepted)
{
    OWNED root = MAKE(.name = "root", .is_authority = true);
    OWNED client = MAKE(&root, "s7");
    struct authority *authority = trust(LIST(&root));
    BUFFER der = {0};
    certificate_append_der(&client, &der);
    for (size_t i = 0; i < der.length; i++) {
        assert_refused(verify_der(authority, bytes_of(der.data, i)), "malformed");
        der.data[i] ^= 0x10;
        ck_assert_int_gt(verify_der(authority, buffer_bytes(&der)).result, 0);
        der.data[i] ^= 0x10;
    }
    append_hex(&der, "00");
    assert_refused(verify_der(authority, buffer_bytes(&der)), "malformed");
    authority_free(authority);
}
END_TEST

static void assert_not_an_authority(struct bytes pem, const char *words)
{
    struct authority *authority = NULL;
    struct reason reason = {0};
    ck_assert_int_eq(authority_new(pem, &authority, &reason), ERR_INVALID);
    ck_assert_msg(!authority && strstr(reason.text, words), "%s", reason.text);
    ck_assert_uint_eq(ERR_peek_error(), 0);
}

START_TEST(an_authority_consists_of_certificates_that_may_sign)
{
    OWNED root = MAKE(.name = "root", .is_authority = true);
    OWNED client = MAKE(&root, "s7");
    OWNED weak = MAKE(&root, "weak", .is_authority = true, .key = EVP_RSA_gen(1024));
    assert_not_an_authority(bytes_of(NULL, 0), "no certificate");
    assert_not_an_authority(bytes_of_text("devices-ca.pem"), "no certificate");
    const struct {
        const struct sample_certificate *certificate;
        const char *text;
        int times;
        const char *words;
    } additions[] = {
        {&client, "", 1, "certificate 2 of the authority may not sign"},
        {&weak, "", 1, "too weak"},
        {&root, "", AUTHORITY_CERTIFICATES_MAX, "more than 16"},
        {NULL, "\n", AUTHORITY_BYTES_MAX, "larger than 64 KiB"},
        {NULL, "-----BEGIN EC PRIVATE KEY-----\n", 1, "private key"},
        {NULL, "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n", 1, "block 2"},
        {NULL, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", 1, "block 2"},
        {NULL, "-----BEGIN CERTIFICATE-----\nAAAA\n", 1, "block 2"},
    };
    for (size_t i = 0; i < sizeof additions / sizeof *additions; i++) {
        BUFFER pem = {0};
        certificate_append_pem(&root, &pem);
        for (int time = 0; time < additions[i].times; time++) {
            ck_assert_int_eq(buffer_append(&pem, bytes_of_text(additions[i].text)), 0);
            if (additions[i].certificate) {
                certificate_append_pem(additions[i].certificate, &pem);
            }
        }
        assert_not_an_authority(buffer_bytes(&pem), additions[i].words);
    }
}
END_TEST

struct shared {
    struct authority *authority;
    struct buffer chain;
};

static void *verify_often(void *context)
{
    const struct shared *shared = context;
    for (int i = 0; i < 20; i++) {
        assert_accepted(verify_der(shared->authority, buffer_bytes(&shared->chain)), "s7",
                        SAMPLE_DAY_S);
    }
    return NULL;
}

START_TEST(threads_share_an_authority)
{
    OWNED root = MAKE(.name = "root", .is_authority = true);
    OWNED client = MAKE(&root, "s7");
    struct shared shared = {trust(LIST(&root))};
    certificate_append_der(&client, &shared.chain);
    pthread_t other;
    ck_assert_int_eq(pthread_create(&other, NULL, verify_often, &shared), 0);
    verify_often(&shared);
    ck_assert_int_eq(pthread_join(other, NULL), 0);
    authority_free(shared.authority);
    buffer_deinit(&shared.chain);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("authority");
    suite_add(suite, a_client_has_its_name_until_the_first_expiry_of_its_chain);
    suite_add(suite, a_chain_that_only_claims_the_issuer_is_foreign);
    suite_add(suite, an_authority_may_keep_its_name_with_a_new_key);
    suite_add_loop(suite, a_faulty_certificate_of_the_authority_is_refused_with_the_cause, 0,
                   sizeof FAULTS / sizeof *FAULTS);
    suite_add(suite, a_name_has_at_most_255_bytes);
    suite_add(suite, the_issuers_must_be_valid_too);
    suite_add(suite, keys_are_neither_weak_nor_huge);
    suite_add(suite, a_chain_has_at_most_five_certificates_below_the_anchor);
    suite_add(suite, no_cut_or_changed_certificate_is_accepted);
    suite_add(suite, an_authority_consists_of_certificates_that_may_sign);
    suite_add(suite, threads_share_an_authority);
    return check_main(suite);
}
