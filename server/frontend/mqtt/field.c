// One table gives the type of each property, for reading and for writing. Identifiers are variable
// integers, but all known ones fit into one byte, so a longer one is simply unknown.

#include "server/frontend/mqtt/field.h"

#include <stdarg.h>

#include "proto/base/message.h"
#include "proto/base/utf8.h"
#include "proto/model/events/namespace.h"

enum value_type {
    VALUE_FLAG = 1, // these three are the lengths of the numbers
    VALUE_SHORT = 2,
    VALUE_LONG = 4,
    VALUE_VARINT,
    VALUE_BINARY,
    VALUE_STRING,
    VALUE_PAIR,
};

static const struct property_row {
    const char *name;
    enum value_type type;
    bool is_positive;
} PROPERTIES[PROPERTY_ID_END] = {
    [PROPERTY_FORMAT] = {"Payload Format Indicator", VALUE_FLAG, false},
    [PROPERTY_EXPIRY] = {"Message Expiry Interval", VALUE_LONG, false},
    [PROPERTY_CONTENT_TYPE] = {"Content Type", VALUE_STRING, false},
    [PROPERTY_RESPONSE_TOPIC] = {"Response Topic", VALUE_STRING, false},
    [PROPERTY_CORRELATION] = {"Correlation Data", VALUE_BINARY, false},
    [PROPERTY_SUBSCRIPTION_ID] = {"Subscription Identifier", VALUE_VARINT, true},
    [PROPERTY_SESSION_EXPIRY] = {"Session Expiry Interval", VALUE_LONG, false},
    [PROPERTY_ASSIGNED_ID] = {"Assigned Client Identifier", VALUE_STRING, false},
    [PROPERTY_AUTHENTICATION_METHOD] = {"Authentication Method", VALUE_STRING, false},
    [PROPERTY_AUTHENTICATION_DATA] = {"Authentication Data", VALUE_BINARY, false},
    [PROPERTY_WANTS_REASONS] = {"Request Problem Information", VALUE_FLAG, false},
    [PROPERTY_WILL_DELAY] = {"Will Delay Interval", VALUE_LONG, false},
    [PROPERTY_WANTS_RESPONSE_INFORMATION] = {"Request Response Information", VALUE_FLAG, false},
    [PROPERTY_SERVER_REFERENCE] = {"Server Reference", VALUE_STRING, false},
    [PROPERTY_REASON] = {"Reason String", VALUE_STRING, false},
    [PROPERTY_RECEIVE_MAX] = {"Receive Maximum", VALUE_SHORT, true},
    [PROPERTY_TOPIC_ALIAS_MAX] = {"Topic Alias Maximum", VALUE_SHORT, false},
    [PROPERTY_TOPIC_ALIAS] = {"Topic Alias", VALUE_SHORT, false},
    [PROPERTY_USER] = {"User Property", VALUE_PAIR, false},
    [PROPERTY_PACKET_BYTES_MAX] = {"Maximum Packet Size", VALUE_LONG, true},
    [PROPERTY_SHARED_AVAILABLE] = {"Shared Subscription Available", VALUE_FLAG, false},
};

static void set_refusal(struct mqtt_refusal *refusal, enum mqtt_code code, const char *format,
                        va_list arguments) PRINTF_LIKE(3, 0);

static void set_refusal(struct mqtt_refusal *refusal, enum mqtt_code code, const char *format,
                        va_list arguments)
{
    assert(code >= CODE_UNSPECIFIED);
    refusal->code = code;
    message_format_list(refusal->why.text, sizeof refusal->why.text, format, arguments);
    utf8_clean(refusal->why.text);
}

int mqtt_refuse(struct mqtt_refusal *refusal, enum mqtt_code code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    set_refusal(refusal, code, format, arguments);
    va_end(arguments);
    return ERR_INVALID;
}

void field_fail(struct field_reader *reader, enum mqtt_code code, const char *format, ...)
{
    if (reader->has_failed) {
        return;
    }
    va_list arguments;
    va_start(arguments, format);
    set_refusal(reader->refusal, code, format, arguments);
    va_end(arguments);
    reader->has_failed = true;
    reader->rest.length = 0;
}

bool field_is_string(struct bytes text)
{
    return ascii_is_printable(text.data, text.length) ||
           (utf8_is_valid(text) && !memchr(text.data, 0, text.length));
}

bool field_is_safe_string(struct bytes text)
{
    if (ascii_is_printable(text.data, text.length)) {
        return true;
    }
    for (size_t at = 0; at < text.length;) {
        size_t step = utf8_sequence(text.data + at, text.length - at);
        if (step == 0) {
            return false;
        }
        uint32_t code = step == 1 ? text.data[at] : text.data[at] & (0x7fu >> step);
        for (size_t i = 1; i < step; i++) {
            code = code << 6 | (text.data[at + i] & 0x3f);
        }
        bool is_control = code < 0x20 || (code >= 0x7f && code < 0xa0);
        if (is_control || (code >= 0xfdd0 && code <= 0xfdef) || (code & 0xfffe) == 0xfffe) {
            return false;
        }
        at += step;
    }
    return true;
}

bool field_has_wildcard(struct bytes text)
{
    return text.length > 0 &&
           (memchr(text.data, '+', text.length) || memchr(text.data, '#', text.length));
}

struct bytes field_take(struct field_reader *reader, size_t length, const char *what)
{
    struct bytes rest = reader->rest;
    if (length > rest.length) {
        field_fail(reader, CODE_MALFORMED, "the %s is cut off: check the packet's lengths", what);
        return bytes_of(rest.data, 0);
    }
    reader->rest = bytes_of(rest.data + length, rest.length - length);
    return bytes_of(rest.data, length);
}

uint32_t field_take_number(struct field_reader *reader, size_t length, const char *what)
{
    assert(length <= sizeof(uint32_t));
    struct bytes bytes = field_take(reader, length, what);
    uint32_t number = 0;
    for (size_t i = 0; i < bytes.length; i++) {
        number = number << 8 | bytes.data[i];
    }
    return number;
}

uint32_t field_take_varint(struct field_reader *reader, const char *what)
{
    uint32_t number = 0;
    for (unsigned i = 0; i < VARINT_BYTES_MAX; i++) {
        uint32_t byte = field_take_number(reader, 1, what);
        number |= (byte & 0x7f) << 7 * i;
        if (byte == 0 && i > 0) {
            break;
        }
        if (byte < 0x80) {
            return number;
        }
    }
    field_fail(reader, CODE_MALFORMED, "the %s must use as few bytes as possible, and at most 4",
               what);
    return 0;
}

struct bytes field_take_binary(struct field_reader *reader, const char *what)
{
    return field_take(reader, field_take_number(reader, 2, what), what);
}

struct bytes field_take_string(struct field_reader *reader, const char *what)
{
    struct bytes text = field_take_binary(reader, what);
    if (!field_is_string(text)) {
        field_fail(reader, CODE_MALFORMED, "the %s must be UTF-8 without U+0000", what);
        text.length = 0;
    }
    return text;
}

static void take_value(struct field_reader *reader, struct property *property)
{
    const struct property_row *row = &PROPERTIES[property->id];
    switch (row->type) {
    case VALUE_FLAG:
    case VALUE_SHORT:
    case VALUE_LONG:
        property->number = field_take_number(reader, row->type, row->name);
        break;
    case VALUE_VARINT:
        property->number = field_take_varint(reader, row->name);
        break;
    case VALUE_PAIR:
        property->name = field_take_binary(reader, row->name);
        property->value = field_take_binary(reader, row->name);
        break;
    case VALUE_BINARY:
    case VALUE_STRING:
        property->value = field_take_binary(reader, row->name);
        break;
    }
}

struct property field_take_property(struct field_reader *reader, uint64_t allowed)
{
    uint32_t id = field_take_number(reader, 1, "property");
    if (id >= PROPERTY_ID_END || !(allowed & PROPERTY_BIT(id))) {
        field_fail(reader, CODE_MALFORMED, "the property 0x%02x is not allowed in this place", id);
        return (struct property){0};
    }
    const struct property_row *row = &PROPERTIES[id];
    struct property property = {.id = id};
    take_value(reader, &property);
    if (row->type != VALUE_BINARY &&
        (!field_is_string(property.name) || !field_is_string(property.value))) {
        field_fail(reader, CODE_MALFORMED, "the %s must be UTF-8 without U+0000", row->name);
    } else if ((row->is_positive && property.number == 0) ||
               (row->type == VALUE_FLAG && property.number > 1)) {
        field_fail(reader, CODE_PROTOCOL_ERROR, "the %s cannot be %u", row->name, property.number);
    }
    return property;
}

struct property field_next_property(struct bytes *rest)
{
    struct mqtt_refusal refusal;
    struct field_reader reader = {.rest = *rest, .refusal = &refusal};
    struct property property = {.id = field_take_number(&reader, 1, "property")};
    assert(property.id < PROPERTY_ID_END && PROPERTIES[property.id].name);
    take_value(&reader, &property);
    assert(!reader.has_failed);
    *rest = reader.rest;
    return property;
}

size_t field_property_length(const struct property *property)
{
    enum value_type type = PROPERTIES[property->id].type;
    switch (type) {
    case VALUE_FLAG:
    case VALUE_SHORT:
    case VALUE_LONG:
        break;
    case VALUE_VARINT:
        return 1 + field_varint_length(property->number);
    case VALUE_BINARY:
    case VALUE_STRING:
        return 1 + 2 + property->value.length;
    case VALUE_PAIR:
        return 1 + 2 + property->name.length + 2 + property->value.length;
    }
    return 1 + (size_t)type;
}

uint8_t *field_put_property(uint8_t *at, const struct property *property)
{
    enum value_type type = PROPERTIES[property->id].type;
    *at++ = (uint8_t)property->id;
    switch (type) {
    case VALUE_FLAG:
    case VALUE_SHORT:
    case VALUE_LONG:
        break;
    case VALUE_VARINT:
        return field_put_varint(at, property->number);
    case VALUE_BINARY:
    case VALUE_STRING:
        return field_put_binary(at, property->value);
    case VALUE_PAIR:
        return field_put_binary(field_put_binary(at, property->name), property->value);
    }
    for (unsigned left = type; left-- > 0;) {
        *at++ = (uint8_t)(property->number >> 8 * left);
    }
    return at;
}
