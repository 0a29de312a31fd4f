// Packets are read and written as the standards of MQTT 5 and 3.1.1 say. Their bytes are in hex.

#include "server/frontend/mqtt/packet.h"

#include "proto/model/mqtt/session_record.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

#define LEVEL_4 "10 0004 4d515454 04"
#define LEVEL_5 "10 0004 4d515454 05"

static const struct packet_receiver RECEIVER_4 = {MQTT_311, UINT32_MAX, false};
static const struct packet_receiver RECEIVER_5 = {MQTT_5, UINT32_MAX, true};

static uint8_t received[2048];
static struct packet packet;
static struct mqtt_refusal refusal;
static struct buffer out;

// The hex lacks the length field. Returns the code of the refusal, or 0.
static int decode_hex(enum mqtt_version version, const char *hex)
{
    struct buffer bytes = {0};
    append_hex(&bytes, hex);
    size_t remaining = bytes.length - 1;
    size_t head = remaining < 128 ? 2 : 3;
    uint8_t *start = received + sizeof received - head - remaining;
    start[0] = bytes.data[0];
    start[1] = (uint8_t)(remaining | 0x80);
    start[head - 1] = (uint8_t)(head == 2 ? remaining : remaining >> 7);
    memcpy(start + head, bytes.data + 1, remaining);
    buffer_deinit(&bytes);
    int err = packet_decode(bytes_of(start, head + remaining), version, &packet, &refusal);
    ck_assert_int_eq(packet.type, start[0] >> 4);
    ck_assert(err == 0 || (err == ERR_INVALID && refusal.why.text[0] != '\0'));
    return err ? (int)refusal.code : 0;
}

static void assert_written(int err, const char *hex)
{
    ck_assert_int_eq(err, 0);
    assert_bytes_are(buffer_bytes(&out), hex);
    buffer_deinit(&out);
}

START_TEST(a_length_is_known_as_soon_as_its_field_is_whole)
{
    static const struct {
        const char *hex;
        int result;
        size_t length;
    } CASES[] = {
        {"", PACKET_INCOMPLETE},
        {"30", PACKET_INCOMPLETE},
        {"30 80", PACKET_INCOMPLETE},
        {"30 ffffff", PACKET_INCOMPLETE},
        {"c0 00 30", 0, 2},
        {"30 7f", 0, 129},
        {"30 8001", 0, 131},
        {"30 808001", 0, 16388},
        {"30 ffffff7f", 0, 268435460},
        {"30 8000", ERR_INVALID},
        {"30 ff8000", ERR_INVALID},
        {"30 ffffffff", ERR_INVALID},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        size_t length = 0;
        append_hex(&out, CASES[i].hex);
        ck_assert_int_eq(packet_length(buffer_bytes(&out), &length, &refusal), CASES[i].result);
        ck_assert_uint_eq(length, CASES[i].length);
        buffer_deinit(&out);
    }
}
END_TEST

static const struct {
    enum mqtt_version version;
    int code;
    const char *hex;
    const char *what;
} VERDICTS[] = {
    {4, 0x84, "10 0006 4d5149736470 03 02 003c 0001 61", "MQTT 3.1"},
    {4, 0x84, "10 0006 4d5149736470 83 02 003c 0001 61", "a bridge of 3.1"},
    {4, 0x84, "10 0004 4d515454 83 02 003c 0001 61", "level 0x83"},
    {4, 0x84, "10 0004 4d515454 06 ff", "a later level"},
    {4, 0x81, "10 0004 4d515455 04 02 003c 0001 61", "another protocol"},
    {4, 0x81, "11 0004 4d515454 04 02 003c 0001 61", "flags of CONNECT"},
    {4, 0x81, LEVEL_4 "03 003c 0001 61", "the reserved flag"},
    {4, 0x81, LEVEL_4 "0a 003c 0001 61", "a QoS without a will"},
    {4, 0x81, LEVEL_4 "22 003c 0001 61", "a retain flag without a will"},
    {4, 0x81, LEVEL_4 "1e 003c 0001 61 0001 74 0000", "a will of QoS 3"},
    {4, 0x90, LEVEL_4 "06 003c 0001 61 0001 23 0000", "a will with a wildcard"},
    {4, 0x82, LEVEL_4 "06 003c 0001 61 0000 0000", "a will without a topic"},
    {4, 0x81, LEVEL_4 "42 003c 0001 61 0001 70", "a password alone"},
    {5, 0x00, LEVEL_5 "42 003c 00 0001 61 0001 ff", "a binary password alone"},
    {4, 0x81, LEVEL_4 "82 003c 0001 61 0001 ff", "a user name that is not UTF-8"},
    {4, 0x81, LEVEL_4 "82 003c 0001 61", "a missing user name"},
    {4, 0x81, LEVEL_4 "02 003c 0001 61 00", "a byte after CONNECT"},
    {4, 0x00, LEVEL_4 "02 003c 0000", "a clean session without an id"},
    {4, 0x85, LEVEL_4 "00 003c 0000", "a persistent session without an id"},
    {5, 0x00, LEVEL_5 "00 003c 00 0000", "no id without a clean start"},
    {5, 0x82, LEVEL_5 "02 003c 03 210000 0000", "Receive Maximum 0"},
    {5, 0x82, LEVEL_5 "02 003c 05 2700000000 0000", "Maximum Packet Size 0"},
    {5, 0x82, LEVEL_5 "02 003c 02 1702 0000", "Request Problem Information 2"},
    {5, 0x82, LEVEL_5 "02 003c 06 210001 210001 0000", "a repeated property"},
    {5, 0x8c, LEVEL_5 "02 003c 04 15 0001 61 0000", "an authentication method"},
    {5, 0x82, LEVEL_5 "02 003c 04 16 0001 61 0000", "authentication data alone"},
    {5, 0x81, LEVEL_5 "02 003c 05 1800000001 0000", "a will's property in CONNECT"},
    {5, 0x81, LEVEL_5 "06 003c 00 0000 03 230001 0001 74 0000", "an alias in a will"},
    {4, 0x81, "36 0001 74 0001", "QoS 3"},
    {4, 0x81, "38 0001 74", "DUP with QoS 0"},
    {4, 0x82, "32 0001 74 0000", "the packet id 0"},
    {4, 0x81, "32 0001 74 00", "half a packet id"},
    {4, 0x82, "30 0000", "an empty topic"},
    {4, 0x90, "30 0003 612b62", "a plus in a topic"},
    {4, 0x81, "30 0002 6100", "U+0000"},
    {4, 0x81, "30 0003 eda080", "a surrogate"},
    {4, 0x81, "30 0002 c0af", "an overlong slash"},
    {4, 0x00, "30 0003 efbbbf", "a byte order mark"},
    {5, 0x81, "30 0001 74", "no property length"},
    {5, 0x81, "30 0001 74 8000", "a padded property length"},
    {5, 0x81, "30 0001 74 01 0101", "a property beyond its list"},
    {5, 0x81, "30 0001 74 02 7f00", "an unknown property"},
    {5, 0x81, "30 0001 74 03 8100 01", "a padded property id"},
    {5, 0x94, "30 0000 03 230001", "a topic alias"},
    {5, 0x82, "30 0001 74 02 0b01", "a subscription id from a client"},
    {5, 0x82, "30 0001 74 02 0102", "the payload format 2"},
    {5, 0x82, "30 0001 74 04 08 0001 23", "a response topic with a wildcard"},
    {5, 0x82, "30 0001 74 03 08 0000", "an empty response topic"},
    {5, 0x81, "30 0001 74 06 26 0001 00 0000", "U+0000 in a user property"},
    {5, 0x00, "30 0001 74 0a 2600000000 2600000000", "repeated user properties"},
    {4, 0x81, "40 0001 00", "a reason code in 3.1.1"},
    {5, 0x00, "40 0001 80 04 1f 0001 61", "a reason string"},
    {5, 0x82, "40 0001 92", "PUBREL's code in PUBACK"},
    {5, 0x82, "40 0000", "PUBACK of 0"},
    {5, 0x81, "60 0001", "PUBREL without its flag"},
    {5, 0x00, "62 0001 92", "PUBREL"},
    {4, 0x81, "80 0001 0001 74 00", "SUBSCRIBE without its flag"},
    {4, 0x82, "82 0001", "no filter"},
    {4, 0x81, "82 0001 0001 74", "no options"},
    {4, 0x81, "82 0001 0001 74 04", "No Local in 3.1.1"},
    {4, 0x81, "82 0001 0001 74 03", "a filter of QoS 3 in 3.1.1"},
    {5, 0x82, "82 0001 00 0001 74 03", "a filter of QoS 3"},
    {5, 0x82, "82 0001 00 0001 74 30", "Retain Handling 3"},
    {5, 0x81, "82 0001 00 0001 74 40", "a reserved option"},
    {5, 0x82, "82 0001 02 0b00 0001 74 00", "the subscription id 0"},
    {5, 0x82, "82 0001 04 0b01 0b02 0001 74 00", "two subscription ids"},
    {5, 0x82, "82 0001 00 000a 2473686172652f672f74 04", "No Local on a shared filter"},
    {5, 0x81, "a2 0001 02 0b01 0001 74", "a subscription id in UNSUBSCRIBE"},
    {5, 0x82, "a2 0001 00", "UNSUBSCRIBE without a filter"},
    {4, 0x00, "c0", "PINGREQ"},
    {4, 0x81, "c0 00", "PINGREQ with a body"},
    {4, 0x81, "e0 00", "DISCONNECT with a code in 3.1.1"},
    {5, 0x82, "e0 8e", "a server's code in DISCONNECT"},
    {5, 0x82, "f0", "AUTH"},
    {5, 0x82, "20 0000 00", "CONNACK"},
    {5, 0x82, "d0", "PINGRESP"},
    {5, 0x81, "00", "the type 0"},
};

START_TEST(each_broken_rule_has_its_code)
{
    for (size_t i = 0; i < sizeof VERDICTS / sizeof VERDICTS[0]; i++) {
        int code = decode_hex(VERDICTS[i].version, VERDICTS[i].hex);
        ck_assert_msg(code == VERDICTS[i].code, "%s: 0x%02x", VERDICTS[i].what, code);
        if (packet.type == PACKET_CONNECT) {
            ck_assert_msg(packet.connect.version == VERDICTS[i].version, "%s", VERDICTS[i].what);
        }
    }
}
END_TEST

START_TEST(connect_has_its_fields_and_defaults)
{
    const struct packet_connect *connect = &packet.connect;
    ck_assert_int_eq(decode_hex(MQTT_311, LEVEL_5 "f6 003c 0f 110000000a 210014 2700000100 1700"
                                                  "0001 61 07 1800000005 0101 0001 74 0002 6869"
                                                  "0001 75 0002 7077"),
                     0);
    ck_assert(connect->version == MQTT_5 && connect->is_clean && !connect->wants_reasons);
    ck_assert(connect->keep_alive_s == 60 && connect->session_expiry_s == 10);
    ck_assert(connect->receive_max == 20 && connect->packet_bytes_max == 256);
    ck_assert(connect->has_will && connect->will_delay_s == 5);
    ck_assert(connect->will.qos == 2 && connect->will.is_retained);
    assert_bytes_are(connect->client_id, "61");
    assert_bytes_are(connect->will.topic, "74");
    assert_bytes_are(connect->will.payload, "6869");
    assert_bytes_are(connect->password, "7077");

    ck_assert_int_eq(decode_hex(MQTT_311, LEVEL_5 "00 0000 00 0001 61"), 0);
    ck_assert(connect->session_expiry_s == 0 && connect->wants_reasons && !connect->has_will);
    ck_assert(connect->receive_max == 65535 && connect->packet_bytes_max == UINT32_MAX);

    ck_assert_int_eq(decode_hex(MQTT_5, "10 0004 4d515454 84 00 0000 0001 61"), 0);
    ck_assert(connect->version == MQTT_311 && connect->is_bridge && !connect->wants_reasons);
    ck_assert_uint_eq(connect->session_expiry_s, UINT32_MAX);
}
END_TEST

START_TEST(a_client_id_is_bounded)
{
    char hex[64 + 2 * (CLIENT_ID_BYTES_MAX + 1)];
    for (unsigned length = CLIENT_ID_BYTES_MAX; length <= CLIENT_ID_BYTES_MAX + 1; length++) {
        int at = snprintf(hex, sizeof hex, LEVEL_4 "02 0000 %04x", length);
        memset(hex + at, '7', (size_t)2 * length);
        hex[at + 2 * (int)length] = '\0';
        ck_assert_int_eq(decode_hex(MQTT_311, hex), length > CLIENT_ID_BYTES_MAX ? 0x85 : 0);
    }
}
END_TEST

START_TEST(other_packets_have_their_fields)
{
    const struct mqtt_message *message = &packet.publish.message;
    ck_assert_int_eq(decode_hex(MQTT_5, "3d 0001 74 0102 02 0101 6869"), 0);
    ck_assert(packet.id == 0x102 && packet.publish.is_repeat);
    ck_assert(message->qos == 2 && message->is_retained);
    assert_bytes_are(message->properties, "0101");
    assert_bytes_are(message->payload, "6869");

    ck_assert_int_eq(decode_hex(MQTT_5, "82 0007 03 0b8001 0001 61 2d 0000 00"), 0);
    ck_assert(packet.id == 7 && packet.filters.count == 2 && packet.filters.subscription_id == 128);
    struct bytes rest = packet.filters.filters;
    struct packet_filter filter = packet_next_filter(PACKET_SUBSCRIBE, &rest);
    ck_assert(filter.qos == 1 && filter.is_no_local && filter.keeps_retain_flag);
    ck_assert_int_eq(filter.retain_handling, RETAINED_NEVER);
    ck_assert(packet_next_filter(PACKET_SUBSCRIBE, &rest).text.length == 0 && rest.length == 0);

    ck_assert_int_eq(decode_hex(MQTT_311, "a2 0007 0001 61 0001 62"), 0);
    rest = packet.filters.filters;
    assert_bytes_are(packet_next_filter(PACKET_UNSUBSCRIBE, &rest).text, "61");
    assert_bytes_are(packet_next_filter(PACKET_UNSUBSCRIBE, &rest).text, "62");

    ck_assert_int_eq(decode_hex(MQTT_5, "e0 04 05 1100000009"), 0);
    ck_assert(packet.code == CODE_DISCONNECT_WITH_WILL && packet.disconnect.has_session_expiry);
    ck_assert_uint_eq(packet.disconnect.session_expiry_s, 9);
}
END_TEST

START_TEST(connack_announces_the_limits_or_translates_its_code)
{
    struct packet_connack connack = {.has_session = true,
                                     .assigned_id = bytes_of_text("a"),
                                     .has_session_expiry = true,
                                     .session_expiry_s = 9,
                                     .receive_max = 20,
                                     .packet_bytes_max = 256};
    assert_written(packet_append_connack(&out, &RECEIVER_5, &connack),
                   "20 16 0100 13 1100000009 210014 2700000100 12000161 2a00");
    assert_written(packet_append_connack(&out, &RECEIVER_4, &connack), "20 02 0100");
    connack.code = CODE_BAD_PASSWORD;
    connack.why = "no";
    assert_written(packet_append_connack(&out, &RECEIVER_5, &connack), "20 08 0086 05 1f00026e6f");
    static const struct {
        enum mqtt_code code;
        const char *hex;
    } CASES[] = {
        {CODE_UNSUPPORTED_VERSION, "20020001"},
        {CODE_INVALID_CLIENT_ID, "20020002"},
        {CODE_QUOTA_EXCEEDED, "20020003"},
        {CODE_BUSY, ""},
        {CODE_UNAVAILABLE, ""},
        {CODE_SHUTTING_DOWN, ""},
        {CODE_BAD_PASSWORD, "20020004"},
        {CODE_NOT_AUTHORIZED, "20020005"},
        {CODE_MALFORMED, ""},
        {CODE_PROTOCOL_ERROR, ""},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        connack.code = CASES[i].code;
        assert_written(packet_append_connack(&out, &RECEIVER_4, &connack), CASES[i].hex);
    }
}
END_TEST

START_TEST(answers_of_311_lack_codes_and_reasons)
{
    const struct packet_receiver *to = &RECEIVER_4;
    struct bytes codes = bytes_of_text("\x01\x87\x9e");
    assert_written(packet_append_ack(&out, to, PACKET_PUBCOMP, 258, 0x92, "no"), "70 02 0102");
    assert_written(packet_append_codes(&out, to, PACKET_SUBACK, 1, codes, "no"),
                   "9005 0001 018080");
    assert_written(packet_append_codes(&out, to, PACKET_UNSUBACK, 1, codes, "no"), "b0 02 0001");
    assert_written(packet_append_disconnect(&out, to, CODE_TAKEN_OVER, "no"), "");
    assert_written(packet_append_pingresp(&out), "d000");
}
END_TEST

START_TEST(a_reason_is_sent_only_if_it_is_wanted_and_fits)
{
    struct packet_receiver to = RECEIVER_5;
    struct bytes codes = bytes_of_text("\x01\x87");
    assert_written(packet_append_ack(&out, &to, PACKET_PUBACK, 1, 0, NULL), "40 02 0001");
    assert_written(packet_append_codes(&out, &to, PACKET_SUBACK, 1, codes, "n\xff"),
                   "90 0a 0001 05 1f00026e3f 0187");
    to.packet_bytes_max = 11;
    assert_written(packet_append_ack(&out, &to, PACKET_PUBREC, 1, 0x87, "no"),
                   "50 09 0001 87 05 1f00026e6f");
    to.packet_bytes_max = 10;
    assert_written(packet_append_ack(&out, &to, PACKET_PUBREC, 1, 0x87, "no"), "50 03 0001 87");
    to.packet_bytes_max = 6;
    assert_written(packet_append_codes(&out, &to, PACKET_SUBACK, 1, codes, NULL), "");
    to = (struct packet_receiver){MQTT_5, UINT32_MAX, false};
    assert_written(packet_append_codes(&out, &to, PACKET_UNSUBACK, 1, codes, "no"),
                   "b0 05 0001 00 0187");
    assert_written(packet_append_disconnect(&out, &to, CODE_TAKEN_OVER, "no"),
                   "e0 07 8e 05 1f00026e6f");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("packet");
    suite_add(suite, a_length_is_known_as_soon_as_its_field_is_whole);
    suite_add(suite, each_broken_rule_has_its_code);
    suite_add(suite, connect_has_its_fields_and_defaults);
    suite_add(suite, a_client_id_is_bounded);
    suite_add(suite, other_packets_have_their_fields);
    suite_add(suite, connack_announces_the_limits_or_translates_its_code);
    suite_add(suite, answers_of_311_lack_codes_and_reasons);
    suite_add(suite, a_reason_is_sent_only_if_it_is_wanted_and_fits);
    return check_main(suite);
}
