// The record of an MQTT session keeps its fields, and an unsound one is refused.

#include "proto/model/mqtt/session_record.h"

#include "proto/model/removal/ttl.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

#define KEY_OF_ABC "ba7816bf8f01cfea414140de5dae2223" // FIPS 180-4's example

static const struct event_id ID = {70, 3};

static struct buffer filters;
static struct buffer witnesses;
static struct buffer encoded;
static struct event event;

static void free_buffers(void)
{
    buffer_deinit(&filters);
    buffer_deinit(&witnesses);
    buffer_deinit(&encoded);
}

static struct session_record sample_record(const char *filter_start)
{
    const struct record_filter filter = {
        bytes_of_text("a/#"), 5, 6, {7, 8}, bytes_of_text(filter_start)};
    buffer_clear(&filters);
    ck_assert_int_eq(record_filter_append(&filters, &filter), 0);
    const struct record_witness witness = {{40, 3}, bytes_of_text("abcdefghij\x01")};
    buffer_clear(&witnesses);
    ck_assert_int_eq(record_witness_append(&witnesses, &witness), 0);
    return (struct session_record){
        .client_id = bytes_of_text("abc"),
        .login = {bytes_of_text("t"), {1, [31] = 2}, {3, [31] = 4}},
        .address = bytes_of_text("here"),
        .state = RECORD_ENDED,
        .nonce = UINT64_MAX - 1,
        .connection = {60, 2},
        .clean_start = {50, 1},
        .discarded = bytes_of_text("\x81\x08\x05"),
        .expiry_s = 10,
        .connected_ms = 500,
        .ended_ms = 1000,
        .keep_until_ms = 9000,
        .will = bytes_of_text("\x92\xa2/w\xc4\x01x"),
        .will_events = 1,
        .will_delay_s = 11,
        .cursor = bytes_of_text("\x81\x01\x02"),
        .seen = bytes_of_text("\x81\x08\x07"),
        .filters = buffer_bytes(&filters),
        .filters_count = 1,
        .receipts = bytes_of_text("0123456789\x01"),
        .is_witness = true,
        .witnesses = buffer_bytes(&witnesses),
        .forgotten = {30, 3},
        .first_packet_id = 12,
        .deliveries = bytes_of_text("9876543210"),
    };
}

static int round_trip(const struct session_record *record, struct session_record *decoded)
{
    struct session_key key;
    ck_assert_int_eq(session_key_init(&key, record->client_id), 0);
    buffer_clear(&encoded);
    ck_assert_int_eq(session_record_append(&encoded, record, &key, 65535, 2000), 0);
    struct bytes rest = buffer_bytes(&encoded);
    ck_assert(event_next(&rest, &event) == 0 && rest.length == 0);
    ck_assert_int_eq(event_validate(&event, MIB, true, NULL), 0);
    return session_record_decode(&event, ID, 2001, decoded);
}

START_TEST(a_key_is_half_a_hash_and_is_found_in_names)
{
    struct session_key key;
    char room[SESSION_NAME_BYTES_MAX];
    ck_assert_int_eq(session_key_init(&key, bytes_of_text("abc")), 0);
    ck_assert(bytes_equal(session_key_pattern(&key, room),
                          bytes_of_text(SESSIONS_PREFIX KEY_OF_ABC "/**")));
    key = (struct session_key){0};
    ck_assert(session_key_of_name(bytes_of_text(SESSIONS_PREFIX KEY_OF_ABC "/7"), &key));
    ck_assert_mem_eq(key.text, KEY_OF_ABC, SESSION_KEY_LENGTH);
    static const char *const OTHERS[] = {SESSIONS_PREFIX KEY_OF_ABC "/", SESSIONS_PREFIX "abc/1",
                                         SESSIONS_PREFIX KEY_OF_ABC "/a",
                                         RETAINED_PREFIX KEY_OF_ABC "/1"};
    for (size_t i = 0; i < sizeof OTHERS / sizeof OTHERS[0]; i++) {
        ck_assert_msg(!session_key_of_name(bytes_of_text(OTHERS[i]), &key), "%s", OTHERS[i]);
    }
}
END_TEST

START_TEST(a_record_has_the_documented_layout_and_keeps_its_fields)
{
    struct session_record record = sample_record("\x81\x01\x09");
    struct session_record decoded;
    ck_assert_int_eq(round_trip(&record, &decoded), 0);
    ck_assert(bytes_equal(event.name, bytes_of_text(SESSIONS_PREFIX KEY_OF_ABC "/65535")));
    ck_assert_uint_eq(event_ttl_ms(&event), 7000);
    ck_assert(event_id_compare(decoded.id, ID) == 0 && decoded.timestamp_ms == 2001);
    static const char LAYOUT[] =
        "01 01 02 000000000000003c0002 00000000000000320001"
        "fffffffffffffffe 00000000000001f4 00000000000003e8 0000000000002328"
        "0000000a 0000000b 00000001 00000001"
        "0100000000000000000000000000000000000000000000000000000000000002"
        "0300000000000000000000000000000000000000000000000000000000000004 000c"
        "000000000000001e0003"
        "00000003 616263 00000001 74 00000004 68657265 00000007 92a22f77c40178"
        "00000003 810102 00000003 810807"
        "0000001d 05 00000006 00000000000000070008 00000003 612f23 00000003 810109"
        "0000000b 3031323334353637383901 0000000a 39383736353433323130"
        "00000019 00000000000000280003 0000000b 6162636465666768696a01"
        "00000003 810805";
    assert_bytes_are(event.data, LAYOUT);
    struct bytes rest = decoded.filters;
    struct record_filter filter = record_filter_next(&rest);
    ck_assert(rest.length == 0 && filter.options == 5 && filter.subscription_id == 6);
    ck_assert(filter.dot.counter == 7 && filter.dot.actor == 8);
    assert_bytes_are(filter.text, "612f23");
    assert_bytes_are(filter.start, "810109");
    rest = decoded.witnesses;
    struct record_witness witness = record_witness_next(&rest);
    ck_assert(rest.length == 0 && witness.connection.counter == 40);
    assert_bytes_are(witness.receipts, "6162636465666768696a01");

    struct buffer first = encoded; // `decoded` points into it
    encoded = (struct buffer){0};
    ck_assert_int_eq(round_trip(&decoded, &record), 0);
    assert_bytes_are(event.data, LAYOUT);
    buffer_deinit(&first);
    free_buffers();
}
END_TEST

START_TEST(a_first_record_names_its_connection_and_clean_start)
{
    struct session_record record = {.is_clean_start = true};
    struct session_record decoded;
    ck_assert_int_eq(round_trip(&record, &decoded), 0);
    ck_assert_int_eq(event_id_compare(decoded.connection, ID), 0);
    ck_assert_int_eq(event_id_compare(decoded.clean_start, ID), 0);
    ck_assert_uint_eq(event_ttl_ms(&event), 1);
    ck_assert_uint_eq(decoded.connected_ms, 2001);
    assert_bytes_are(decoded.cursor, "80");
    record.is_clean_start = false;
    ck_assert(round_trip(&record, &decoded) == 0 && event_id_is_none(decoded.clean_start));
    free_buffers();
}
END_TEST

START_TEST(an_unsound_record_is_refused)
{
    struct session_record decoded;
    struct session_record record = sample_record("\x81");
    ck_assert_int_eq(round_trip(&record, &decoded), ERR_INVALID);
    const struct session_record sound = sample_record("");
    struct session_record unsound[] = {sound, sound, sound, sound, sound,
                                       sound, sound, sound, sound, sound};
    unsound[0].cursor.length--;
    unsound[1].seen = bytes_of_text("\x80\x80");
    unsound[2].filters_count++;
    unsound[3].will_events++;
    unsound[4].will = bytes_of_text("\x92\xad" ACCESS_NAMESPACE "\xc4\x01x");
    unsound[5].connection.actor = 0;
    unsound[6].state = (enum record_state)(RECORD_REPEAT + 1);
    unsound[7].witnesses.length--;
    unsound[8].state = RECORD_REPEAT;
    unsound[8].receipts.length = 0;
    unsound[9].discarded.length--;
    for (size_t i = 0; i < sizeof unsound / sizeof unsound[0]; i++) {
        ck_assert_msg(round_trip(&unsound[i], &decoded) == ERR_INVALID, "%zu", i);
    }
    ck_assert_int_eq(round_trip(&sound, &decoded), 0);
    for (size_t length = 0; length < event.data.length; length++) {
        struct event cut = {event.name, exact_copy(bytes_of(event.data.data, length))};
        ck_assert_int_eq(session_record_decode(&cut, ID, 0, &decoded), ERR_INVALID);
        exact_free(cut.data);
    }
    encoded.data[event.data.data - encoded.data]++; // the version
    ck_assert_int_eq(session_record_decode(&event, ID, 0, &decoded), ERR_INVALID);
    free_buffers();
}
END_TEST

START_TEST(a_later_connection_outranks_a_later_record)
{
    const struct session_record abandoned = {.id = {9, 1}, .connection = {1, 1}};
    const struct session_record first = {.id = {5, 2}, .connection = {5, 2}};
    const struct session_record second = {.id = {6, 2}, .connection = {5, 2}};
    ck_assert(session_record_is_newer(&first, &abandoned));
    ck_assert(!session_record_is_newer(&abandoned, &second));
    ck_assert(session_record_is_newer(&second, &first) && !session_record_is_newer(&first, &first));
}
END_TEST

START_TEST(a_session_is_resumable_until_it_expires)
{
    struct session_record record = {.state = RECORD_WILL_SENT, .expiry_s = 2, .ended_ms = 1000};
    ck_assert(session_record_is_resumable(&record, 0) &&
              session_record_is_resumable(&record, 2999));
    ck_assert(!session_record_is_resumable(&record, 3000));
    record.state = RECORD_DELETED;
    ck_assert(!session_record_is_resumable(&record, 1000));
    record.state = RECORD_CONNECTED;
    ck_assert(session_record_is_resumable(&record, UINT64_MAX));
    record.expiry_s = 0;
    ck_assert(!session_record_is_resumable(&record, 0));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("session_record");
    suite_add(suite, a_key_is_half_a_hash_and_is_found_in_names);
    suite_add(suite, a_record_has_the_documented_layout_and_keeps_its_fields);
    suite_add(suite, a_first_record_names_its_connection_and_clean_start);
    suite_add(suite, an_unsound_record_is_refused);
    suite_add(suite, a_later_connection_outranks_a_later_record);
    suite_add(suite, a_session_is_resumable_until_it_expires);
    return check_main(suite);
}
