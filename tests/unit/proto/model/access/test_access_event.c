// Events of access have one layout for ever; what makes no sense is refused by every node alike.

#include "proto/model/access/access_event.h"

#include "proto/model/access/rights.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

static struct access_event sample(enum access_event_kind kind)
{
    struct access_event event = {.kind = kind, .about = {{0x01, 0x02}}};
    if (kind == ACCESS_GRANTED) {
        event.cluster = (struct uuid){{0x11, 0x12}};
        event.name = bytes_of_text("shop");
        event.hash[0] = 0x21;
        event.hash[31] = 0x22;
        event.expires_ms = 0x3132;
        event.rights = bytes_of("\x41\x42\x43", 3);
    }
    if (kind == ACCESS_SWITCHED_ON) {
        event.cursor = bytes_of("\x80", 1);
    }
    return event;
}

static int decode_exactly(struct bytes data, struct access_event *event_out)
{
    struct bytes copy = exact_copy(data);
    int err = access_event_decode(copy, event_out);
    exact_free(copy);
    return err;
}

START_TEST(bytes_are_the_published_ones)
{
    struct access_event event = sample(ACCESS_GRANTED);
    struct buffer out = {0};
    ck_assert_int_eq(access_event_encode(&event, &out), 0);
    assert_bytes_are(buffer_bytes(&out), "01 01 01020000000000000000000000000000"
                                         "11120000000000000000000000000000"
                                         "21000000000000000000000000000000"
                                         "00000000000000000000000000000022"
                                         "0000000000003132 04 73686f70 414243");
    buffer_deinit(&out);
}
END_TEST

START_TEST(every_kind_survives_the_way_there_and_back)
{
    for (int kind = ACCESS_GRANTED; kind <= ACCESS_ENDED; kind++) {
        struct access_event event = sample((enum access_event_kind)kind);
        struct access_event decoded;
        struct buffer out = {0};
        ck_assert_int_eq(access_event_encode(&event, &out), 0);
        struct bytes copy = exact_copy(buffer_bytes(&out));
        memset(&decoded, 0xa5, sizeof decoded);
        ck_assert_int_eq(access_event_decode(copy, &decoded), 0);
        ck_assert_int_eq(decoded.kind, event.kind);
        ck_assert(event_id_is_none(decoded.id));
        ck_assert(uuid_equal(&decoded.about, &event.about));
        ck_assert(uuid_equal(&decoded.cluster, &event.cluster));
        ck_assert_mem_eq(decoded.hash, event.hash, sizeof event.hash);
        ck_assert_uint_eq(decoded.expires_ms, event.expires_ms);
        ck_assert(bytes_equal(decoded.name, event.name));
        ck_assert(bytes_equal(decoded.rights, event.rights));
        ck_assert(bytes_equal(decoded.cursor, event.cursor));
        exact_free(copy);
        buffer_deinit(&out);
    }
}
END_TEST

START_TEST(what_is_cut_before_the_rights_is_refused)
{
    struct access_event event = sample(ACCESS_GRANTED);
    struct access_event decoded;
    struct buffer out = {0};
    ck_assert_int_eq(access_event_encode(&event, &out), 0);
    for (size_t length = 0; length <= out.length - event.rights.length; length++) {
        ck_assert_int_eq(decode_exactly(bytes_of(out.data, length), &decoded), ERR_INVALID);
    }
    buffer_deinit(&out);
}
END_TEST

// Encodes it, with the byte at `at` replaced, and decodes that.
static int decode_changed(const struct access_event *event, size_t at, uint8_t value)
{
    struct access_event decoded;
    struct buffer out = {0};
    ck_assert_int_eq(access_event_encode(event, &out), 0);
    out.data[at] = value;
    int err = decode_exactly(buffer_bytes(&out), &decoded);
    buffer_deinit(&out);
    return err;
}

START_TEST(what_makes_no_sense_is_refused)
{
    struct access_event event = sample(ACCESS_GRANTED);
    ck_assert_int_eq(decode_changed(&event, 0, 1), 0);
    ck_assert_int_eq(decode_changed(&event, 0, 0), ERR_INVALID);
    ck_assert_int_eq(decode_changed(&event, 0, 2), ERR_VERSION);
    ck_assert_int_eq(decode_changed(&event, 1, 0), ERR_INVALID);
    ck_assert_int_eq(decode_changed(&event, 1, ACCESS_KEYS + 1), ERR_INVALID);
    ck_assert_int_eq(decode_changed(&event, 75, '/'), ERR_INVALID); // in the name
    event.rights = bytes_of(NULL, 0);
    ck_assert_int_eq(decode_changed(&event, 0, 1), ERR_INVALID);
    event = sample(ACCESS_ENDED);
    event.about = (struct uuid){{0}};
    ck_assert_int_eq(decode_changed(&event, 0, 1), ERR_INVALID);
    event = sample(ACCESS_SWITCHED_ON);
    event.cursor = bytes_of(NULL, 0);
    ck_assert_int_eq(decode_changed(&event, 0, 1), ERR_INVALID);
}
END_TEST

START_TEST(names_are_short_words)
{
    static const char LONGEST[] =
        "0123456789012345678901234567890123456789012345678901234567890123";
    struct reason reason = {0};
    ck_assert(access_name_is_valid(bytes_of_text("Shop-2.test_a"), &reason));
    ck_assert(access_name_is_valid(bytes_of_text(LONGEST), &reason));
    ck_assert_str_eq(reason.text, "");
    ck_assert(!access_name_is_valid(bytes_of_text(""), &reason));
    ck_assert_str_ne(reason.text, "");
    ck_assert(!access_name_is_valid(bytes_of(LONGEST, sizeof LONGEST), NULL));
    ck_assert(!access_name_is_valid(bytes_of_text("a b"), NULL));
    ck_assert(!access_name_is_valid(bytes_of("a\0b", 3), NULL));
}
END_TEST

START_TEST(a_grant_is_split_into_the_parts_that_it_has)
{
    static const uint8_t KEY[ED25519_KEY_LENGTH] = {'c', 'k'};
    for (unsigned parts = 0; parts < 6; parts++) {
        bool has_limit = parts % 2 == 1;
        bool has_key = parts >= 4;
        struct buffer out = {0};
        ck_assert(parts < 2 || rights_encode(&(struct rights){.may_monitor = true}, &out) == 0);
        size_t rights_length = out.length;
        ck_assert(!has_key || access_key_append(&out, KEY) == 0);
        ck_assert(!has_limit || access_limit_append(&out, 0x01020304) == 0);
        ck_assert(!has_limit || memcmp(out.data + out.length - 5, "c\1\2\3\4", 5) == 0);
        struct access_grant grant = access_grant_of(buffer_bytes(&out));
        ck_assert_uint_eq(grant.rights.length, rights_length);
        ck_assert(has_key ? grant.key && memcmp(grant.key, KEY, sizeof KEY) == 0 : !grant.key);
        ck_assert(grant.has_limit == has_limit);
        ck_assert_uint_eq(grant.connections_max, has_limit ? 0x01020304 : 0);
        for (size_t cut = 1; has_limit && cut < 5; cut++) {
            struct bytes copy = exact_copy(bytes_of(out.data, out.length - cut));
            grant = access_grant_of(copy);
            ck_assert(!grant.has_limit && !grant.key && grant.rights.length == copy.length);
            exact_free(copy);
        }
        buffer_deinit(&out);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("access_event");
    suite_add(suite, bytes_are_the_published_ones);
    suite_add(suite, every_kind_survives_the_way_there_and_back);
    suite_add(suite, what_is_cut_before_the_rights_is_refused);
    suite_add(suite, what_makes_no_sense_is_refused);
    suite_add(suite, names_are_short_words);
    suite_add(suite, a_grant_is_split_into_the_parts_that_it_has);
    return check_main(suite);
}
