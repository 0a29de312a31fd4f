// The terms of logins have one layout, and a node refuses terms that it does not fully understand.

#include "proto/model/access/login_terms.h"

#include "proto/model/access/access_event.h"
#include "proto/model/access/rights.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

static const char ALL_PARTS[] =
    "69 00000001 31  61 00000001 32  43 00000001 33  6b 00000001 34  41 00000001 35"
    "73 00000001 36  6e 00000001 37  53 00000010 08000000000000000000000000000000"
    "63 00000003 613d62  63 00000002 633d  79 00000000";

static int decode_hex(const char *hex)
{
    struct buffer encoded = {0};
    append_hex(&encoded, hex);
    struct bytes copy = exact_copy(buffer_bytes(&encoded));
    struct login_terms terms;
    int err = login_terms_decode(copy, &terms);
    exact_free(copy);
    buffer_deinit(&encoded);
    return err;
}

START_TEST(each_part_has_its_tag)
{
    const struct login_terms terms = {
        .issuer = bytes_of_text("1"),
        .audience = bytes_of_text("2"),
        .issuer_ca = bytes_of_text("3"),
        .keys = bytes_of_text("4"),
        .authority = bytes_of_text("5"),
        .source = bytes_of_text("6"),
        .subject = bytes_of_text("7"),
        .source_id = {{8}},
        .claims = {bytes_of_text("a=b"), bytes_of_text("c=")},
        .claims_count = 2,
        .is_for_anyone = true,
    };
    struct buffer out = {0};
    ck_assert(login_terms_encode(&(struct login_terms){0}, &out) == 0 && out.length == 0);
    ck_assert_int_eq(login_terms_encode(&terms, &out), 0);
    assert_bytes_are(buffer_bytes(&out), ALL_PARTS);
    struct login_terms decoded;
    struct buffer again = {0};
    ck_assert_int_eq(login_terms_decode(buffer_bytes(&out), &decoded), 0);
    ck_assert_int_eq(login_terms_encode(&decoded, &again), 0);
    assert_bytes_are(buffer_bytes(&again), ALL_PARTS);
    buffer_deinit(&again);
    buffer_deinit(&out);
}
END_TEST

#define CLAIM "63 00000002 613d"
#define ID "53 00000010 08000000000000000000000000000000"

START_TEST(unknown_repeated_and_cut_parts_are_refused)
{
    static const char *const WRONG[] = {
        "7a 00000000",
        "69 000000",
        "69 00000002 31",
        "69 ffffffff 31",
        "69 00000001 31  69 00000001 31",
        "79 00000000  79 00000000",
        "79 00000001 00",
        "53 00000001 08",
        (ID ID),
        "63 00000000",
        "63 00000001 61",
        "63 00000002 3d61",
        (CLAIM CLAIM CLAIM CLAIM CLAIM CLAIM CLAIM CLAIM CLAIM),
    };
    ck_assert_int_eq(decode_hex(""), 0);
    ck_assert_int_eq(decode_hex(ID CLAIM CLAIM CLAIM CLAIM CLAIM CLAIM CLAIM CLAIM), 0);
    for (size_t i = 0; i < sizeof WRONG / sizeof *WRONG; i++) {
        ck_assert_msg(decode_hex(WRONG[i]) == ERR_INVALID, "%s", WRONG[i]);
    }
}
END_TEST

START_TEST(a_claim_is_split_at_its_first_sign)
{
    struct bytes name;
    struct bytes value;
    ck_assert(login_claim_split(bytes_of_text("dn=cn=ann"), &name, &value));
    ck_assert(bytes_equal(name, bytes_of_text("dn")) &&
              bytes_equal(value, bytes_of_text("cn=ann")));
}
END_TEST

START_TEST(terms_follow_any_other_parts_of_a_grant)
{
    struct buffer rights = {0};
    struct buffer terms = {0};
    ck_assert_int_eq(rights_encode(&(struct rights){.may_monitor = true}, &rights), 0);
    append_hex(&terms, ALL_PARTS);
    for (unsigned parts = 0; parts < 16; parts++) {
        const struct access_grant grant = {
            .rights = bytes_of(rights.data, parts & 1 ? rights.length : 0),
            .has_limit = parts & 2,
            .connections_max = parts & 2 ? 'l' : 0,
            .has_terms = parts & 4,
            .terms = bytes_of(terms.data, parts >= 12 ? terms.length : 0),
        };
        struct buffer out = {0};
        ck_assert_int_eq(access_grant_encode(&grant, &out), 0);
        const struct access_grant split = access_grant_of(buffer_bytes(&out));
        ck_assert(bytes_equal(split.rights, grant.rights) && !split.key);
        ck_assert_uint_eq(split.connections_max, grant.connections_max);
        ck_assert(split.has_terms == grant.has_terms && bytes_equal(split.terms, grant.terms));
        struct login_terms decoded = {0};
        ck_assert_int_eq(access_terms_of(buffer_bytes(&out), &decoded),
                         grant.has_terms ? 0 : ERR_INVALID);
        ck_assert(decoded.is_for_anyone == (parts >= 12));
        buffer_deinit(&out);
    }
    buffer_deinit(&terms);
    buffer_deinit(&rights);
}
END_TEST

static bool has_same_keys_id(struct uuid source, const char *issuer, const char *issuer_ca)
{
    const struct login_terms first = {.issuer = bytes_of_text("ab"),
                                      .audience = bytes_of_text("weir")};
    const struct login_terms second = {.issuer = bytes_of_text(issuer),
                                       .issuer_ca = bytes_of_text(issuer_ca)};
    const struct uuid a = access_keys_id(&(struct uuid){{1}}, &first);
    const struct uuid b = access_keys_id(&source, &second);
    return uuid_equal(&a, &b);
}

START_TEST(keys_belong_to_a_source_with_its_issuer_and_its_ca)
{
    ck_assert(has_same_keys_id((struct uuid){{1}}, "ab", ""));
    ck_assert(!has_same_keys_id((struct uuid){{2}}, "ab", ""));
    ck_assert(!has_same_keys_id((struct uuid){{1}}, "ac", ""));
    ck_assert(!has_same_keys_id((struct uuid){{1}}, "ab", "c"));
    ck_assert(!has_same_keys_id((struct uuid){{1}}, "a", "b"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("login_terms");
    suite_add(suite, each_part_has_its_tag);
    suite_add(suite, unknown_repeated_and_cut_parts_are_refused);
    suite_add(suite, a_claim_is_split_at_its_first_sign);
    suite_add(suite, terms_follow_any_other_parts_of_a_grant);
    suite_add(suite, keys_belong_to_a_source_with_its_issuer_and_its_ca);
    return check_main(suite);
}
