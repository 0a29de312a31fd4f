// Messages become events with readable attributes, and any event becomes a valid PUBLISH.

#include "server/frontend/mqtt/message.h"

#include "proto/model/removal/ttl.h"
#include "server/frontend/mqtt/field.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

enum { DATA_BYTES_MAX = 100 };

static const struct packet_receiver RECEIVER_5 = {MQTT_5, UINT32_MAX, true};

static struct buffer events;
static struct buffer properties;
static struct buffer head;
static struct event stored[2];
static struct message_marks marks;

static void free_buffers(void)
{
    buffer_deinit(&events);
    buffer_deinit(&properties);
    buffer_deinit(&head);
    marks = (struct message_marks){0};
}

static void add_user(const char *name, const char *value)
{
    struct property property = {PROPERTY_USER, 0, bytes_of_text(name), bytes_of_text(value)};
    ck_assert_int_eq(buffer_reserve(&properties, field_property_length(&property)), 0);
    uint8_t *end = field_put_property(properties.data + properties.length, &property);
    properties.length = (size_t)(end - properties.data);
}

// Uses `properties` and `marks`, and fills `stored`. Returns the number of events, or the code of
// the refusal.
static int store_message(const char *topic, const char *payload, uint8_t qos, bool is_retained)
{
    struct mqtt_refusal refusal;
    struct mqtt_message message = {bytes_of_text(topic), bytes_of_text(payload),
                                   buffer_bytes(&properties), qos, is_retained};
    buffer_clear(&events);
    int count = message_append_events(&events, &message, &marks, DATA_BYTES_MAX, &refusal);
    struct bytes rest = buffer_bytes(&events);
    for (int i = 0; i < count; i++) {
        ck_assert_int_eq(event_next(&rest, &stored[i]), 0);
        ck_assert_int_eq(event_validate(&stored[i], DATA_BYTES_MAX, i == 1, NULL), 0);
    }
    ck_assert_uint_eq(rest.length, 0);
    return count == ERR_INVALID ? (int)refusal.code : count;
}

// `expected` is the name, and " key=value" for each attribute. A binary value is shown as "?".
static void assert_event_is(const struct event *event, const char *expected)
{
    char text[1024];
    int at = snprintf(text, sizeof text, "%.*s", (int)event->name.length, event->name.data);
    struct bytes rest = event->attributes;
    size_t count;
    ck_assert_int_eq(attributes_begin(&rest, &count), 0);
    for (struct attribute next; count-- > 0;) {
        ck_assert_int_eq(attributes_next(&rest, &next), 0);
        struct bytes value = next.value_is_text ? next.value : bytes_of_text("?");
        at += snprintf(text + at, sizeof text - (size_t)at, " %.*s=%.*s", (int)next.key.length,
                       next.key.data, (int)value.length, value.data);
    }
    ck_assert_str_eq(text, expected);
}

static int write_head(const struct event *event, const struct packet_receiver *receiver,
                      struct message_delivery delivery)
{
    struct event_message message;
    ck_assert(message_of_event(event, &message));
    buffer_clear(&head);
    return message_append_head(&head, receiver, event, &message, &delivery);
}

// Returns the properties with which a subscriber gets the event.
static struct bytes delivered_properties(const struct event *event, uint32_t expiry_s)
{
    struct packet packet;
    struct mqtt_refusal refusal;
    struct message_delivery delivery = {.expiry_s = expiry_s};
    ck_assert_int_eq(write_head(event, &RECEIVER_5, delivery), 0);
    ck_assert_int_eq(buffer_append(&head, event->data), 0);
    ck_assert_int_eq(packet_decode(buffer_bytes(&head), MQTT_5, &packet, &refusal), 0);
    return packet.publish.message.properties;
}

START_TEST(a_common_message_has_few_attributes)
{
    ck_assert_int_eq(store_message("a/b", "x", 1, false), 1);
    assert_bytes_are(buffer_bytes(&events), "92 a4 2f612f62 c401 78");
    ck_assert_int_eq(store_message("/a", "x", 0, false), 1);
    assert_event_is(&stored[0], "//a mqtt-qos=0");
    free_buffers();
}
END_TEST

START_TEST(a_retained_copy_follows_and_expires_only_if_it_is_empty)
{
    uint8_t room[TTL_LENGTH];
    struct attribute transient = ttl_encode(5, room);
    marks = (struct message_marks){.client_id = bytes_of_text("c"), .transient = &transient};
    ck_assert_int_eq(store_message("a", "x", 0, true), 2);
    assert_event_is(&stored[0],
                    "/a mqtt-qos=0 mqtt-retain=1 mqtt-client=c mqtt-transient=1 $ttl=?");
    assert_event_is(&stored[1], "/$weir/retained/a mqtt-qos=0 mqtt-retain=1 mqtt-client=c");
    for (size_t i = 0; i < 2; i++) {
        struct event_message message;
        ck_assert(message_of_event(&stored[i], &message));
        ck_assert(message.qos == 0 && message.is_retained && !message.has_expiry);
        assert_bytes_are(message.topic, "61");
        assert_bytes_are(message.client_id, "63");
    }
    ck_assert_int_eq(store_message("a", "", 0, true), 2);
    ck_assert_uint_eq(event_ttl_ms(&stored[0]), 5);
    ck_assert_uint_eq(event_ttl_ms(&stored[1]), (uint64_t)30 * 24 * 3600 * 1000);
    free_buffers();
}
END_TEST

START_TEST(properties_are_text_and_come_back)
{
    append_hex(&properties, "0101 03000174 08000172 09000163 1800000005 02ffffffff");
    ck_assert_int_eq(store_message("a", "x", 2, false), 1);
    assert_event_is(&stored[0], "/a mqtt-qos=2 mqtt-format=1 content-type=t mqtt-response-topic=r "
                                "mqtt-correlation=c mqtt-expiry=4294967295");
    assert_bytes_are(delivered_properties(&stored[0], 7),
                     "0101 03000174 08000172 09000163 0200000007");
    buffer_clear(&properties);
    append_hex(&properties, "09000200ff");
    ck_assert_int_eq(store_message("a", "x", 1, false), 1);
    assert_event_is(&stored[0], "/a mqtt-correlation=?");
    assert_bytes_are(delivered_properties(&stored[0], 0), "09000200ff");
    free_buffers();
}
END_TEST

START_TEST(user_properties_keep_their_order_repeats_and_reserved_names)
{
    static const char *const NAMES[] = {"k", "",         "p", "content-type", "$ttl",
                                        "k", "mqtt-qos", "P", "mqtt-user-k"};
    for (size_t i = 0; i < sizeof NAMES / sizeof NAMES[0]; i++) {
        add_user(NAMES[i], i < 5 ? "0" : "");
    }
    ck_assert_int_eq(store_message("a", "x", 1, false), 1);
    assert_event_is(&stored[0],
                    "/a k=0 mqtt-user-=0 mqtt-user-p=0 mqtt-user-content-type=0 "
                    "mqtt-user-$ttl=0 k= mqtt-user-mqtt-qos= P= mqtt-user-mqtt-user-k=");
    ck_assert(bytes_equal(delivered_properties(&stored[0], 0), buffer_bytes(&properties)));
    free_buffers();
}
END_TEST

static const char *text_of_length(size_t length)
{
    static char text[UINT16_MAX + 1];
    memset(text, 'x', length);
    text[length] = '\0';
    return text;
}

START_TEST(a_message_beyond_the_limits_is_refused_whole)
{
    ck_assert_int_eq(store_message(text_of_length(TOPIC_BYTES_MAX), "", 1, true), 2);
    ck_assert_int_eq(store_message(text_of_length(TOPIC_BYTES_MAX + 1), "", 1, false), 0x90);
    ck_assert_int_eq(store_message("a\n", "", 1, false), CODE_INVALID_TOPIC);
    ck_assert_int_eq(store_message("a\xef\xbf\xbf", "", 1, false), CODE_INVALID_TOPIC);
    ck_assert_int_eq(store_message(".links/a", "", 1, false), CODE_INVALID_TOPIC);
    ck_assert_int_eq(store_message("a", text_of_length(DATA_BYTES_MAX), 1, false), 1);
    ck_assert_int_eq(store_message("a", text_of_length(DATA_BYTES_MAX + 1), 1, false), 0x97);
    for (size_t i = 0; i < ATTRIBUTES_MAX - 1; i++) {
        add_user(text_of_length(255), "");
    }
    ck_assert_int_eq(store_message("a", "x", 1, true), 2);
    ck_assert_int_eq(store_message("a", "", 1, true), 0x83); // only the copy has one too many
    ck_assert_int_eq(store_message("a", "x", 0, true), 0x83);
    for (int i = 0; i < 3; i++) {
        buffer_clear(&properties);
        add_user(i == 0 ? text_of_length(256) : "k", i == 0   ? ""
                                                     : i == 1 ? "a\tb"
                                                              : text_of_length(UINT16_MAX));
        ck_assert_int_eq(store_message("a", "x", 1, false), CODE_IMPLEMENTATION_ERROR);
    }
    buffer_clear(&properties);
    append_hex(&properties, "0101");
    ck_assert_int_eq(store_message("a", "\xff", 1, false), CODE_INVALID_PAYLOAD);
    free_buffers();
}
END_TEST

START_TEST(some_namespaces_are_not_topics)
{
    static const char *const NAMES[] = {"/",
                                        "orders:eu",
                                        "/c++",
                                        "/a/#",
                                        "/$weir/members",
                                        "/.links/a",
                                        "/a\xef\xb7\x90",
                                        RETAINED_PREFIX,
                                        RETAINED_PREFIX "$SYS"};
    for (size_t i = 0; i < sizeof NAMES / sizeof NAMES[0]; i++) {
        struct event event = {.name = bytes_of_text(NAMES[i])};
        struct event_message message;
        ck_assert_msg(!message_of_event(&event, &message), "%s", NAMES[i]);
    }
}
END_TEST

START_TEST(unsound_attributes_of_other_producers_are_left_out)
{
    static const char *const PAIRS[][2] = {
        {"mqtt-qos", "3"},
        {"mqtt-retain", "yes"},
        {"mqtt-expiry", "-1"},
        {"mqtt-expiry", ""},
        {"mqtt-format", "2"},
        {"mqtt-format", "1"},
        {"mqtt-response-topic", "#"},
        {"mqtt-response-topic", ""},
        {"mqtt-other", "x"},
        {"content-type", "\xff"},
        {"content-type", "a"},
        {"content-type", "b"},
        {"trace", "a\nb"},
        {"a\nb", "x"},
        {"$n", "1"},
        {"k", "v"},
    };
    enum { COUNT = sizeof PAIRS / sizeof PAIRS[0] };
    struct attribute attributes[COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        attributes[i] = (struct attribute){bytes_of_text(PAIRS[i][0]), bytes_of_text(PAIRS[i][1])};
    }
    ck_assert_int_eq(attributes_append(&events, attributes, COUNT, (struct event_id){1, 1}), 0);
    struct event event = {bytes_of_text("/a"), bytes_of_text("\xff"), buffer_bytes(&events)};
    struct event_message message;
    ck_assert(message_of_event(&event, &message));
    ck_assert(message.qos == 1 && !message.is_retained && !message.has_expiry);
    assert_bytes_are(delivered_properties(&event, 0), "03000161 2600016b000176");
    free_buffers();
}
END_TEST

START_TEST(a_head_has_the_flags_and_ids_of_its_delivery)
{
    const uint32_t ids[] = {1, VARINT_MAX};
    const struct message_delivery delivery = {.qos = 1,
                                              .packet_id = 258,
                                              .is_retained = true,
                                              .is_repeat = true,
                                              .subscription_ids = ids,
                                              .subscription_ids_count = 2};
    struct event event = {bytes_of_text("/a"), bytes_of_text("xy")};
    struct packet_receiver receiver = {MQTT_5, 17, true};
    ck_assert_int_eq(write_head(&event, &receiver, delivery), 0);
    assert_bytes_are(buffer_bytes(&head), "3b 0f 0001 61 0102 07 0b01 0bffffff7f");
    receiver.packet_bytes_max = 16;
    ck_assert_int_eq(write_head(&event, &receiver, delivery), MESSAGE_TOO_LARGE);
    ck_assert_uint_eq(head.length, 0);
    receiver = (struct packet_receiver){MQTT_311, UINT32_MAX, false};
    event.data = bytes_of_text(text_of_length(125));
    ck_assert_int_eq(write_head(&event, &receiver, (struct message_delivery){.is_repeat = true}),
                     0);
    assert_bytes_are(buffer_bytes(&head), "30 8001 0001 61");
    free_buffers();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("message");
    suite_add(suite, a_common_message_has_few_attributes);
    suite_add(suite, a_retained_copy_follows_and_expires_only_if_it_is_empty);
    suite_add(suite, properties_are_text_and_come_back);
    suite_add(suite, user_properties_keep_their_order_repeats_and_reserved_names);
    suite_add(suite, a_message_beyond_the_limits_is_refused_whole);
    suite_add(suite, some_namespaces_are_not_topics);
    suite_add(suite, unsound_attributes_of_other_producers_are_left_out);
    suite_add(suite, a_head_has_the_flags_and_ids_of_its_delivery);
    return check_main(suite);
}
