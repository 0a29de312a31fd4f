// The fields of which MQTT's packets consist: numbers, strings and properties.
#pragma once

#include <assert.h>

#include "server/frontend/mqtt/packet.h"

enum { VARINT_MAX = 268435455, VARINT_BYTES_MAX = 4 };

enum { PUBLISH_RETAIN = 0x01, PUBLISH_QOS = 0x06, PUBLISH_REPEAT = 0x08 }; // in the first byte

// The properties that a client may send, or that this server sends.
enum property_id {
    PROPERTY_FORMAT = 0x01,
    PROPERTY_EXPIRY = 0x02,
    PROPERTY_CONTENT_TYPE = 0x03,
    PROPERTY_RESPONSE_TOPIC = 0x08,
    PROPERTY_CORRELATION = 0x09,
    PROPERTY_SUBSCRIPTION_ID = 0x0b,
    PROPERTY_SESSION_EXPIRY = 0x11,
    PROPERTY_ASSIGNED_ID = 0x12,
    PROPERTY_AUTHENTICATION_METHOD = 0x15,
    PROPERTY_AUTHENTICATION_DATA = 0x16,
    PROPERTY_WANTS_REASONS = 0x17,
    PROPERTY_WILL_DELAY = 0x18,
    PROPERTY_WANTS_RESPONSE_INFORMATION = 0x19,
    PROPERTY_SERVER_REFERENCE = 0x1c,
    PROPERTY_REASON = 0x1f,
    PROPERTY_RECEIVE_MAX = 0x21,
    PROPERTY_TOPIC_ALIAS_MAX = 0x22,
    PROPERTY_TOPIC_ALIAS = 0x23,
    PROPERTY_USER = 0x26,
    PROPERTY_PACKET_BYTES_MAX = 0x27,
    PROPERTY_SHARED_AVAILABLE = 0x2a,
    PROPERTY_ID_END,
};

#define PROPERTY_BIT(id) ((uint64_t)1 << (id))

struct property {
    enum property_id id;
    uint32_t number;
    struct bytes name;  // of a user property
    struct bytes value; // a string, or binary data
};

// Whether the text is well-formed UTF-8 without U+0000, as each string of MQTT must be.
bool field_is_string(struct bytes text);

// Whether it is also free of control characters and noncharacters. A receiver may disconnect when
// it gets those (section 1.5.4), so one such message would block a persistent session for ever.
bool field_is_safe_string(struct bytes text);

bool field_has_wildcard(struct bytes text);

static inline bool field_starts_with(struct bytes text, const char *start)
{
    return text.length >= strlen(start) && memcmp(text.data, start, strlen(start)) == 0;
}

static inline bool field_is_shared_filter(struct bytes text)
{
    return field_starts_with(text, "$share/");
}

// Takes fields off the front of `rest`. The first failure is kept in the refusal, and empties
// `rest`, so that all later fields are 0 or empty. `what` names the field in the reason.
struct field_reader {
    struct bytes rest;
    struct mqtt_refusal *refusal;
    bool has_failed;
};

__attribute__((cold)) void field_fail(struct field_reader *reader, enum mqtt_code code,
                                      const char *format, ...) PRINTF_LIKE(3, 4);

struct bytes field_take(struct field_reader *reader, size_t length, const char *what);
// A big-endian number of 1 to 4 bytes.
uint32_t field_take_number(struct field_reader *reader, size_t length, const char *what);
uint32_t field_take_varint(struct field_reader *reader, const char *what);
struct bytes field_take_binary(struct field_reader *reader, const char *what);
struct bytes field_take_string(struct field_reader *reader, const char *what);

// Takes a property whose PROPERTY_BIT is in `allowed`, and checks the range of its value.
struct property field_take_property(struct field_reader *reader, uint64_t allowed);

// Takes the next property off *rest, which field_take_property has accepted before.
struct property field_next_property(struct bytes *rest);

// The writers need reserved room, and return the place after the field.

static inline size_t field_varint_length(size_t value)
{
    return value < 1 << 7 ? 1 : value < 1 << 14 ? 2 : value < 1 << 21 ? 3 : 4;
}

static inline uint8_t *field_put_varint(uint8_t *at, size_t value)
{
    assert(value <= VARINT_MAX);
    for (; value >= 0x80; value >>= 7) {
        *at++ = (uint8_t)(value | 0x80);
    }
    *at = (uint8_t)value;
    return at + 1;
}

static inline uint8_t *field_put_binary(uint8_t *at, struct bytes bytes)
{
    assert(bytes.length <= UINT16_MAX);
    store_be16(at, (uint16_t)bytes.length);
    if (bytes.length > 0) {
        memcpy(at + 2, bytes.data, bytes.length);
    }
    return at + 2 + bytes.length;
}

size_t field_property_length(const struct property *property);
uint8_t *field_put_property(uint8_t *at, const struct property *property);

// The length of a packet whose first byte and length field are followed by so many bytes.
static inline size_t field_packet_length(size_t remaining)
{
    return 1 + field_varint_length(remaining) + remaining;
}
