// Numbers are stored as decimal text, so that people can read, write and match them. Any producer
// can write these attributes, so the way out trusts none of them: the first sound value of a
// property counts, and the rest is left out. The way in refuses whatever the way out would drop.
//
// The positions of links are ordinary events, but no messages. Wildcards do not reach their folder,
// and a device must not overwrite them.

#include "server/frontend/mqtt/message.h"

#include <stdio.h>

#include "proto/base/link_folder.h"
#include "proto/model/events/event_encoding.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/parse.h"
#include "server/frontend/mqtt/field.h"

#define KEY_PREFIX "mqtt-"
#define KEY_QOS "mqtt-qos"
#define KEY_RETAIN "mqtt-retain"
#define KEY_EXPIRY "mqtt-expiry"
#define KEY_CLIENT "mqtt-client"
#define KEY_FORMAT "mqtt-format"
#define KEY_RESPONSE_TOPIC "mqtt-response-topic"
#define KEY_CORRELATION "mqtt-correlation"
#define KEY_CONTENT_TYPE "content-type"
#define KEY_USER_PREFIX "mqtt-user-"

#define CLEARED_TTL_MS ((uint64_t)30 * 24 * 3600 * 1000)

enum { KEY_BYTES_MAX = 255, DIGITS_MAX = 10 };

static_assert(sizeof RETAINED_PREFIX - 1 + TOPIC_BYTES_MAX <= NAMESPACE_BYTES_MAX, "a copy's name");

static inline bool is_same_text(struct bytes bytes, const char *text)
{
    return bytes_equal(bytes, bytes_of_text(text));
}

static inline bool is_reserved_key(struct bytes key)
{
    return key.length == 0 || attribute_key_is_system(key) || is_same_text(key, ATTRIBUTE_PARENT) ||
           is_same_text(key, KEY_CONTENT_TYPE) || field_starts_with(key, KEY_PREFIX);
}

static inline bool is_link_topic(struct bytes topic)
{
    return field_starts_with(topic, &(LINK_FOLDER "/")[1]);
}

// --- From a message to events ------------------------------------------------------------------

// The attributes of a message, before they are encoded.
struct message_draft {
    struct draft_attribute {
        struct attribute attribute;
        bool is_escaped; // its key gets KEY_USER_PREFIX
    } attributes[ATTRIBUTES_MAX];
    size_t count; // it may exceed ATTRIBUTES_MAX; the rest is only counted
    size_t bytes; // of the keys and values, with room for their heads
    char expiry[DIGITS_MAX + 1];
};

static inline void draft_add(struct message_draft *draft, struct attribute attribute,
                             bool is_escaped)
{
    if (draft->count < ATTRIBUTES_MAX) {
        draft->attributes[draft->count] = (struct draft_attribute){attribute, is_escaped};
    }
    draft->count++;
    draft->bytes += (size_t)2 * MSGPACK_HEAD_MAX + (is_escaped ? strlen(KEY_USER_PREFIX) : 0) +
                    attribute.key.length + attribute.value.length;
}

static inline void draft_add_text(struct message_draft *draft, const char *key, struct bytes value)
{
    draft_add(draft, (struct attribute){bytes_of_text(key), value, true}, false);
}

static int draft_add_user(struct message_draft *draft, const struct property *property,
                          struct mqtt_refusal *refusal)
{
    bool is_escaped = is_reserved_key(property->name);
    size_t bytes_max = KEY_BYTES_MAX - (is_escaped ? strlen(KEY_USER_PREFIX) : 0);
    if (property->name.length > bytes_max) {
        return mqtt_refuse(refusal, CODE_IMPLEMENTATION_ERROR,
                           "the name of a user property has %zu bytes, the maximum is %zu",
                           property->name.length, bytes_max);
    }
    draft_add(draft, (struct attribute){property->name, property->value, true}, is_escaped);
    return 0;
}

static int draft_add_property(struct message_draft *draft, const struct property *property,
                              struct bytes payload, struct mqtt_refusal *refusal)
{
    enum property_id id = property->id;
    bool is_text = field_is_safe_string(property->name) && field_is_safe_string(property->value);
    if (id == PROPERTY_CORRELATION) {
        draft_add(draft,
                  (struct attribute){bytes_of_text(KEY_CORRELATION), property->value, is_text},
                  false);
    } else if (!is_text) {
        return mqtt_refuse(refusal, CODE_IMPLEMENTATION_ERROR,
                           "a property has a control character or a noncharacter, which "
                           "subscribers may reject: put such text into the payload");
    } else if (id == PROPERTY_USER) {
        return draft_add_user(draft, property, refusal);
    } else if (id == PROPERTY_CONTENT_TYPE) {
        draft_add_text(draft, KEY_CONTENT_TYPE, property->value);
    } else if (id == PROPERTY_RESPONSE_TOPIC) {
        draft_add_text(draft, KEY_RESPONSE_TOPIC, property->value);
    } else if (id == PROPERTY_EXPIRY) {
        snprintf(draft->expiry, sizeof draft->expiry, "%u", property->number);
        draft_add_text(draft, KEY_EXPIRY, bytes_of_text(draft->expiry));
    } else if (id == PROPERTY_FORMAT) {
        if (property->number == 1 && !utf8_is_valid(payload)) {
            return mqtt_refuse(refusal, CODE_INVALID_PAYLOAD,
                               "the payload is not UTF-8: leave out the Payload Format Indicator");
        }
        draft_add_text(draft, KEY_FORMAT, bytes_of(property->number == 1 ? "1" : "0", 1));
    } else {
        assert(id == PROPERTY_WILL_DELAY);
    }
    return 0;
}

static int draft_init(struct message_draft *draft, const struct mqtt_message *message,
                      struct bytes client_id, struct mqtt_refusal *refusal)
{
    draft->count = 0;
    draft->bytes = 0;
    if (message->qos != 1) {
        draft_add_text(draft, KEY_QOS, bytes_of(message->qos == 0 ? "0" : "2", 1));
    }
    if (message->is_retained) {
        draft_add_text(draft, KEY_RETAIN, bytes_of_text("1"));
    }
    if (client_id.length > 0) {
        draft_add_text(draft, KEY_CLIENT, client_id);
    }
    for (struct bytes rest = message->properties; rest.length > 0;) {
        struct property property = field_next_property(&rest);
        int err = draft_add_property(draft, &property, message->payload, refusal);
        if (err) {
            return err;
        }
    }
    return 0;
}

// Writes one msgpack str that consists of both parts.
static inline uint8_t *put_joined(uint8_t *at, struct bytes prefix, struct bytes text)
{
    size_t length = prefix.length + text.length;
    if (length < 32) {
        *at++ = (uint8_t)(MSGPACK_FIXSTR | length);
    } else if (length <= UINT8_MAX) {
        *at++ = MSGPACK_STR8;
        *at++ = (uint8_t)length;
    } else {
        *at++ = MSGPACK_STR16;
        store_be16(at, (uint16_t)length);
        at += 2;
    }
    return put_bytes(put_bytes(at, prefix), text);
}

static inline uint8_t *put_attribute(uint8_t *at, const struct attribute *attribute,
                                     bool is_escaped)
{
    at = is_escaped ? put_joined(at, bytes_of_text(KEY_USER_PREFIX), attribute->key)
                    : put_text(at, attribute->key);
    return attribute->value_is_text ? put_text(at, attribute->value)
                                    : put_sized(at, MSGPACK_BIN8, attribute->value);
}

// `last` is a further attribute, or NULL.
static int append_event(struct buffer *out, struct bytes prefix, const struct mqtt_message *message,
                        const struct message_draft *draft, const struct attribute *last,
                        struct mqtt_refusal *refusal)
{
    size_t count = draft->count + (last != NULL);
    if (count > ATTRIBUTES_MAX) {
        return mqtt_refuse(refusal, CODE_IMPLEMENTATION_ERROR,
                           "the message needs %zu attributes, the maximum is %d: send fewer user "
                           "properties",
                           count, ATTRIBUTES_MAX);
    }
    size_t room = (size_t)6 * MSGPACK_HEAD_MAX + prefix.length + message->topic.length +
                  message->payload.length + draft->bytes +
                  (last ? last->key.length + last->value.length : 0);
    int err = buffer_reserve(out, room);
    if (err) {
        return err;
    }
    uint8_t *at = put_array(out->data + out->length, count > 0 ? 3 : 2);
    at = put_joined(at, prefix, message->topic);
    at = put_sized(at, MSGPACK_BIN8, message->payload);
    const uint8_t *attributes = at;
    at = count > 0 ? put_array(at, 2 * count) : at;
    for (size_t i = 0; i < draft->count; i++) {
        at = put_attribute(at, &draft->attributes[i].attribute, draft->attributes[i].is_escaped);
    }
    at = last ? put_attribute(at, last, false) : at;
    if ((size_t)(at - attributes) > ATTRIBUTES_BYTES_MAX) {
        return mqtt_refuse(refusal, CODE_IMPLEMENTATION_ERROR,
                           "the properties need %zu bytes as attributes, the maximum is %zu",
                           (size_t)(at - attributes), (size_t)ATTRIBUTES_BYTES_MAX);
    }
    out->length = (size_t)(at - out->data);
    return 0;
}

static int check_message(const struct mqtt_message *message, uint64_t data_bytes_max,
                         struct mqtt_refusal *refusal)
{
    if (message->topic.length > TOPIC_BYTES_MAX) {
        return mqtt_refuse(refusal, CODE_INVALID_TOPIC,
                           "the topic has %zu bytes, the maximum is %d", message->topic.length,
                           TOPIC_BYTES_MAX);
    }
    if (!field_is_safe_string(message->topic)) {
        return mqtt_refuse(refusal, CODE_INVALID_TOPIC,
                           "a topic must not have control characters or noncharacters");
    }
    if (is_link_topic(message->topic)) {
        return mqtt_refuse(refusal, CODE_INVALID_TOPIC,
                           "links keep their positions in " LINK_FOLDER ": use another topic");
    }
    if (message->payload.length > data_bytes_max) {
        return mqtt_refuse(refusal, CODE_QUOTA_EXCEEDED,
                           "the payload has %zu bytes, the maximum is %llu",
                           message->payload.length, (unsigned long long)data_bytes_max);
    }
    return 0;
}

int message_append_events(struct buffer *out, const struct mqtt_message *message,
                          const struct message_marks *marks, uint64_t data_bytes_max,
                          struct mqtt_refusal *refusal)
{
    assert(message->topic.length > 0 && message->topic.data[0] != '$' && message->qos <= 2);
    int err = check_message(message, data_bytes_max, refusal);
    if (err) {
        return err;
    }
    struct message_draft draft;
    err = draft_init(&draft, message, marks->client_id, refusal);
    if (err) {
        return err;
    }
    size_t length_before = out->length;
    if (marks->transient) {
        draft_add_text(&draft, ATTRIBUTE_TRANSIENT, bytes_of_text("1"));
    }
    err = append_event(out, bytes_of_text("/"), message, &draft, marks->transient, refusal);
    if (err || !message->is_retained) {
        return err ? err : 1;
    }
    draft.count -= marks->transient != NULL; // a retained value stays
    uint8_t room[TTL_LENGTH];
    struct attribute ttl = ttl_encode(CLEARED_TTL_MS, room);
    err = append_event(out, bytes_of_text(RETAINED_PREFIX), message, &draft,
                       message->payload.length == 0 ? &ttl : NULL, refusal);
    if (err) {
        out->length = length_before;
        return err;
    }
    return 2;
}

// --- From an event to a message ----------------------------------------------------------------

// Returns the event's attributes, for next_attribute.
static inline struct bytes first_attribute(const struct event *event)
{
    struct bytes rest = event->attributes;
    size_t count;
    return rest.length == 0 || attributes_begin(&rest, &count) ? (struct bytes){0} : rest;
}

static inline bool next_attribute(struct bytes *rest, struct attribute *attribute_out)
{
    return rest->length > 0 && attributes_next(rest, attribute_out) == 0;
}

// Other producers may also write a duration, such as 5m.
static bool parse_seconds(struct bytes value, uint32_t *seconds_out)
{
    char text[32];
    uint64_t number;
    if (value.length == 0 || value.length >= sizeof text) {
        return false;
    }
    snprintf(text, sizeof text, "%.*s", (int)value.length, (const char *)value.data);
    if (!parse_number(text, 0, UINT64_MAX, &number)) {
        if (!parse_duration_ms(text, &number)) {
            return false;
        }
        number /= 1000;
    }
    *seconds_out = number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
    return true;
}

static bool topic_of_name(struct bytes name, struct event_message *message)
{
    message->is_retained = field_starts_with(name, RETAINED_PREFIX);
    size_t skipped = message->is_retained ? strlen(RETAINED_PREFIX) : 1;
    if (name.length <= skipped || name.data[0] != '/') {
        return false;
    }
    struct bytes topic = bytes_of(name.data + skipped, name.length - skipped);
    message->topic = topic;
    return topic.data[0] != '$' && !field_has_wildcard(topic) && field_is_safe_string(topic) &&
           !is_link_topic(topic);
}

bool message_of_event(const struct event *event, struct event_message *message_out)
{
    struct event_message message = {.qos = 1, .is_plain = true};
    if (!topic_of_name(event->name, &message)) {
        return false;
    }
    struct attribute attribute;
    for (struct bytes rest = first_attribute(event); next_attribute(&rest, &attribute);) {
        struct bytes value = attribute.value;
        if (is_same_text(attribute.key, KEY_QOS)) {
            if (message.qos == 1 && (is_same_text(value, "0") || is_same_text(value, "2"))) {
                message.qos = (uint8_t)(value.data[0] - '0');
            }
        } else if (is_same_text(attribute.key, KEY_RETAIN)) {
            message.is_retained |= is_same_text(value, "1");
        } else if (is_same_text(attribute.key, KEY_EXPIRY)) {
            message.has_expiry = message.has_expiry || parse_seconds(value, &message.expiry_s);
        } else if (is_same_text(attribute.key, KEY_CLIENT)) {
            message.client_id = message.client_id.length > 0 ? message.client_id : value;
        } else if (!attribute_key_is_system(attribute.key) &&
                   !is_same_text(attribute.key, ATTRIBUTE_TRANSIENT)) {
            message.is_plain = false;
        }
    }
    *message_out = message;
    return true;
}

// Returns false if the attribute is not a property, or if MQTT cannot carry its value.
static bool property_of_attribute(const struct attribute *attribute, struct bytes payload,
                                  struct property *property)
{
    struct bytes key = attribute->key;
    struct bytes value = attribute->value;
    *property = (struct property){.id = PROPERTY_USER, .value = value};
    if (value.length > UINT16_MAX || key.length > UINT16_MAX) {
        return false;
    }
    if (!is_reserved_key(key)) {
        property->name = key;
    } else if (field_starts_with(key, KEY_USER_PREFIX)) {
        size_t skipped = strlen(KEY_USER_PREFIX);
        property->name = bytes_of(key.data + skipped, key.length - skipped);
    } else if (is_same_text(key, KEY_CONTENT_TYPE)) {
        property->id = PROPERTY_CONTENT_TYPE;
    } else if (is_same_text(key, KEY_RESPONSE_TOPIC) && value.length > 0 &&
               !field_has_wildcard(value)) {
        property->id = PROPERTY_RESPONSE_TOPIC;
    } else if (is_same_text(key, KEY_CORRELATION)) {
        property->id = PROPERTY_CORRELATION;
        return true;
    } else if (is_same_text(key, KEY_FORMAT)) {
        *property = (struct property){.id = PROPERTY_FORMAT, .number = is_same_text(value, "1")};
        return is_same_text(value, "0") || (is_same_text(value, "1") && utf8_is_valid(payload));
    } else {
        return false;
    }
    return field_is_safe_string(property->name) && field_is_safe_string(value);
}

// Returns their count.
static size_t properties_of_event(const struct event *event,
                                  struct property properties[ATTRIBUTES_MAX])
{
    size_t count = 0;
    uint64_t present = 0;
    struct attribute attribute;
    struct bytes rest = first_attribute(event);
    while (count < ATTRIBUTES_MAX && next_attribute(&rest, &attribute)) {
        struct property *property = &properties[count];
        if (property_of_attribute(&attribute, event->data, property) &&
            (property->id == PROPERTY_USER || !(present & PROPERTY_BIT(property->id)))) {
            present |= PROPERTY_BIT(property->id);
            count++;
        }
    }
    return count;
}

// The properties of one PUBLISH.
struct outgoing_properties {
    struct property properties[ATTRIBUTES_MAX + 1];
    size_t count;
    size_t length; // encoded, with the subscription identifiers
};

static void outgoing_init(struct outgoing_properties *outgoing, const struct event *event,
                          const struct event_message *message,
                          const struct message_delivery *delivery)
{
    outgoing->count = message->is_plain ? 0 : properties_of_event(event, outgoing->properties);
    if (message->has_expiry) {
        outgoing->properties[outgoing->count++] =
            (struct property){.id = PROPERTY_EXPIRY, .number = delivery->expiry_s};
    }
    outgoing->length = 0;
    for (size_t i = 0; i < outgoing->count; i++) {
        outgoing->length += field_property_length(&outgoing->properties[i]);
    }
    for (uint32_t i = 0; i < delivery->subscription_ids_count; i++) {
        assert(delivery->subscription_ids[i] > 0);
        outgoing->length += 1 + field_varint_length(delivery->subscription_ids[i]);
    }
}

static uint8_t *put_outgoing(uint8_t *at, const struct outgoing_properties *outgoing,
                             const struct message_delivery *delivery)
{
    at = field_put_varint(at, outgoing->length);
    for (size_t i = 0; i < outgoing->count; i++) {
        at = field_put_property(at, &outgoing->properties[i]);
    }
    for (uint32_t i = 0; i < delivery->subscription_ids_count; i++) {
        *at = PROPERTY_SUBSCRIPTION_ID;
        at = field_put_varint(at + 1, delivery->subscription_ids[i]);
    }
    return at;
}

int message_append_head(struct buffer *out, const struct packet_receiver *receiver,
                        const struct event *event, const struct event_message *message,
                        const struct message_delivery *delivery)
{
    assert(delivery->qos == 0 || (delivery->qos == 1 && delivery->packet_id > 0));
    struct outgoing_properties outgoing;
    bool is_5 = receiver->version == MQTT_5;
    bool has_id = delivery->qos > 0;
    size_t remaining = 2 + message->topic.length + (has_id ? 2 : 0) + event->data.length;
    if (is_5) {
        outgoing_init(&outgoing, event, message, delivery);
        remaining += field_varint_length(outgoing.length) + outgoing.length;
    }
    size_t length = field_packet_length(remaining);
    if (remaining > VARINT_MAX || length > receiver->packet_bytes_max) {
        return MESSAGE_TOO_LARGE;
    }
    int err = buffer_reserve(out, length - event->data.length);
    if (err) {
        return err;
    }
    uint8_t *at = out->data + out->length;
    *at = (uint8_t)(PACKET_PUBLISH << 4 | (has_id && delivery->is_repeat ? PUBLISH_REPEAT : 0) |
                    delivery->qos << 1 | (delivery->is_retained ? PUBLISH_RETAIN : 0));
    at = field_put_binary(field_put_varint(at + 1, remaining), message->topic);
    if (has_id) {
        store_be16(at, delivery->packet_id);
        at += 2;
    }
    at = is_5 ? put_outgoing(at, &outgoing, delivery) : at;
    out->length = (size_t)(at - out->data);
    return 0;
}
