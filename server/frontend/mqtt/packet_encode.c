// Every packet but PUBLISH is a few fixed bytes, properties and a list of codes. A packet that is
// too large for its receiver first loses its reason, and is then discarded [MQTT-3.1.2-25].

#include "server/frontend/mqtt/field.h"
#include "server/frontend/mqtt/packet.h"

enum { PROPERTIES_MAX = 6 };

struct packet_draft {
    enum packet_type type;
    uint8_t head[3];
    size_t head_length;
    bool has_property_length; // even if it has no properties
    struct property properties[PROPERTIES_MAX];
    size_t properties_count;
    const char *why;
    struct bytes codes;
};

static void add_property(struct packet_draft *answer, struct property property)
{
    assert(answer->properties_count < PROPERTIES_MAX);
    answer->properties[answer->properties_count++] = property;
}

static size_t properties_length(const struct packet_draft *answer)
{
    size_t length = 0;
    for (size_t i = 0; i < answer->properties_count; i++) {
        length += field_property_length(&answer->properties[i]);
    }
    return length;
}

static size_t remaining_length(const struct packet_draft *answer)
{
    size_t length = properties_length(answer);
    length += length > 0 || answer->has_property_length ? field_varint_length(length) : 0;
    return answer->head_length + length + answer->codes.length;
}

static bool fits_receiver(const struct packet_draft *answer, const struct packet_receiver *receiver)
{
    return field_packet_length(remaining_length(answer)) <= receiver->packet_bytes_max;
}

// The property points into `room`.
static void add_reason(struct packet_draft *answer, const struct packet_receiver *receiver,
                       struct reason *room)
{
    reason_set(room, ERR_INVALID, "%s", answer->why);
    struct bytes text = bytes_of_text(room->text);
    if (!field_is_safe_string(text)) { // it quotes a noncharacter
        return;
    }
    add_property(answer, (struct property){.id = PROPERTY_REASON, .value = text});
    answer->properties_count -= !fits_receiver(answer, receiver);
}

static int append_answer(struct buffer *out, const struct packet_receiver *receiver,
                         struct packet_draft *answer)
{
    struct reason room;
    if (receiver->version == MQTT_5 && answer->why && answer->why[0] != '\0') {
        add_reason(answer, receiver, &room);
    }
    if (receiver->version == MQTT_5 && !fits_receiver(answer, receiver)) {
        return 0;
    }
    size_t remaining = remaining_length(answer);
    int err = buffer_reserve(out, field_packet_length(remaining));
    if (err) {
        return err;
    }
    uint8_t *at = out->data + out->length;
    *at = (uint8_t)(answer->type << 4);
    at = field_put_varint(at + 1, remaining);
    memcpy(at, answer->head, answer->head_length);
    at += answer->head_length;
    if (answer->properties_count > 0 || answer->has_property_length) {
        at = field_put_varint(at, properties_length(answer));
    }
    for (size_t i = 0; i < answer->properties_count; i++) {
        at = field_put_property(at, &answer->properties[i]);
    }
    for (size_t i = 0; i < answer->codes.length; i++) {
        uint8_t code = answer->codes.data[i];
        *at++ = receiver->version == MQTT_311 && code > CODE_UNSPECIFIED ? CODE_UNSPECIFIED : code;
    }
    out->length = (size_t)(at - out->data);
    return 0;
}

// Returns false if 3.1.1 has no such code. The server then sends no CONNACK [MQTT-3.2.2-6].
// CODE_UNAVAILABLE and CODE_BUSY are left out, because they pass. mosquitto_pub takes a refusal as
// final and drops its queued messages, whereas it tries again after a closed connection.
static bool connack_code_311(enum mqtt_code code, uint8_t *code_out)
{
    static const uint8_t CODES[][2] = {
        {CODE_SUCCESS, 0},      {CODE_UNSUPPORTED_VERSION, 1},  {CODE_INVALID_CLIENT_ID, 2},
        {CODE_UNSPECIFIED, 3},  {CODE_IMPLEMENTATION_ERROR, 3}, {CODE_QUOTA_EXCEEDED, 3},
        {CODE_BAD_PASSWORD, 4}, {CODE_NOT_AUTHORIZED, 5},
    };
    for (size_t i = 0; i < sizeof CODES / sizeof CODES[0]; i++) {
        if (CODES[i][0] == code) {
            *code_out = CODES[i][1];
            return true;
        }
    }
    return false;
}

static void add_number(struct packet_draft *answer, enum property_id id, uint32_t number)
{
    add_property(answer, (struct property){.id = id, .number = number});
}

static void add_grants(struct packet_draft *answer, const struct packet_connack *connack)
{
    if (connack->has_session_expiry) {
        add_number(answer, PROPERTY_SESSION_EXPIRY, connack->session_expiry_s);
    }
    if (connack->receive_max > 0 && connack->receive_max < UINT16_MAX) {
        add_number(answer, PROPERTY_RECEIVE_MAX, connack->receive_max);
    }
    if (connack->packet_bytes_max > 0 && connack->packet_bytes_max <= VARINT_MAX) {
        add_number(answer, PROPERTY_PACKET_BYTES_MAX, connack->packet_bytes_max);
    }
    if (connack->assigned_id.length > 0) {
        add_property(answer,
                     (struct property){.id = PROPERTY_ASSIGNED_ID, .value = connack->assigned_id});
    }
    add_number(answer, PROPERTY_SHARED_AVAILABLE, 0);
}

int packet_append_connack(struct buffer *out, const struct packet_receiver *receiver,
                          const struct packet_connack *connack)
{
    bool is_success = connack->code == CODE_SUCCESS;
    // Only DISCONNECT has a code for shutting down.
    enum mqtt_code code = connack->code == CODE_SHUTTING_DOWN ? CODE_UNAVAILABLE : connack->code;
    struct packet_draft answer = {
        .type = PACKET_CONNACK,
        .head = {is_success && connack->has_session, (uint8_t)code},
        .head_length = 2,
        .has_property_length = receiver->version == MQTT_5,
        .why = connack->why,
    };
    if (receiver->version == MQTT_311 && !connack_code_311(code, &answer.head[1])) {
        return 0;
    }
    if (receiver->version == MQTT_5 && is_success) {
        add_grants(&answer, connack);
    }
    return append_answer(out, receiver, &answer);
}

int packet_append_ack(struct buffer *out, const struct packet_receiver *receiver,
                      enum packet_type type, uint16_t id, enum mqtt_code code, const char *why)
{
    assert(type == PACKET_PUBACK || type == PACKET_PUBREC || type == PACKET_PUBCOMP);
    assert(id > 0);
    if (receiver->version == MQTT_311 || code == CODE_SUCCESS) {
        const uint8_t packet[] = {(uint8_t)(type << 4), 2, (uint8_t)(id >> 8), (uint8_t)id};
        return buffer_append(out, bytes_of(packet, sizeof packet));
    }
    struct packet_draft answer = {
        .type = type,
        .head = {(uint8_t)(id >> 8), (uint8_t)id, (uint8_t)code},
        .head_length = 3,
        .why = receiver->wants_reasons ? why : NULL,
    };
    return append_answer(out, receiver, &answer);
}

int packet_append_codes(struct buffer *out, const struct packet_receiver *receiver,
                        enum packet_type type, uint16_t id, struct bytes codes, const char *why)
{
    assert(type == PACKET_SUBACK || type == PACKET_UNSUBACK);
    assert(id > 0);
    bool is_5 = receiver->version == MQTT_5;
    struct packet_draft answer = {
        .type = type,
        .head = {(uint8_t)(id >> 8), (uint8_t)id},
        .head_length = 2,
        .has_property_length = is_5,
        .why = receiver->wants_reasons ? why : NULL,
        .codes = is_5 || type == PACKET_SUBACK ? codes : (struct bytes){0},
    };
    return append_answer(out, receiver, &answer);
}

int packet_append_pingresp(struct buffer *out)
{
    const uint8_t packet[] = {PACKET_PINGRESP << 4, 0};
    return buffer_append(out, bytes_of(packet, sizeof packet));
}

int packet_append_disconnect(struct buffer *out, const struct packet_receiver *receiver,
                             enum mqtt_code code, const char *why)
{
    // Only CONNACK has a code for an unavailable server.
    struct packet_draft answer = {
        .type = PACKET_DISCONNECT,
        .head = {(uint8_t)(code == CODE_UNAVAILABLE ? CODE_BUSY : code)},
        .head_length = 1,
        .why = why,
    };
    return receiver->version == MQTT_5 ? append_answer(out, receiver, &answer) : 0;
}
