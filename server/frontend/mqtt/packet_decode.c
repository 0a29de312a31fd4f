// The reader keeps its first failure, so each function reads all of its fields in a row. A packet
// that cannot be parsed is malformed; one with forbidden contents is a protocol error.

#include "proto/model/mqtt/session_record.h"
#include "server/frontend/mqtt/field.h"
#include "server/frontend/mqtt/packet.h"

enum {
    LEVEL_BRIDGE = 0x80,

    CONNECT_RESERVED = 0x01,
    CONNECT_CLEAN = 0x02,
    CONNECT_WILL = 0x04,
    CONNECT_WILL_QOS = 0x18,
    CONNECT_WILL_RETAIN = 0x20,
    CONNECT_PASSWORD = 0x40,
    CONNECT_USER = 0x80,

    OPTION_QOS = 0x03,
    OPTION_NO_LOCAL = 0x04,
    OPTION_KEEP_RETAIN = 0x08,
    OPTION_RETAIN_HANDLING = 0x30,
    OPTION_RESERVED = 0xc0,
};

// The properties that each place allows, besides user properties.
#define IN_MESSAGE                                                                                 \
    (PROPERTY_BIT(PROPERTY_FORMAT) | PROPERTY_BIT(PROPERTY_EXPIRY) |                               \
     PROPERTY_BIT(PROPERTY_CONTENT_TYPE) | PROPERTY_BIT(PROPERTY_RESPONSE_TOPIC) |                 \
     PROPERTY_BIT(PROPERTY_CORRELATION))
#define IN_WILL (IN_MESSAGE | PROPERTY_BIT(PROPERTY_WILL_DELAY))
#define IN_PUBLISH                                                                                 \
    (IN_MESSAGE | PROPERTY_BIT(PROPERTY_TOPIC_ALIAS) | PROPERTY_BIT(PROPERTY_SUBSCRIPTION_ID))
#define IN_CONNECT                                                                                 \
    (PROPERTY_BIT(PROPERTY_SESSION_EXPIRY) | PROPERTY_BIT(PROPERTY_RECEIVE_MAX) |                  \
     PROPERTY_BIT(PROPERTY_PACKET_BYTES_MAX) | PROPERTY_BIT(PROPERTY_TOPIC_ALIAS_MAX) |            \
     PROPERTY_BIT(PROPERTY_WANTS_RESPONSE_INFORMATION) | PROPERTY_BIT(PROPERTY_WANTS_REASONS) |    \
     PROPERTY_BIT(PROPERTY_AUTHENTICATION_METHOD) | PROPERTY_BIT(PROPERTY_AUTHENTICATION_DATA))
#define IN_DISCONNECT                                                                              \
    (PROPERTY_BIT(PROPERTY_SESSION_EXPIRY) | PROPERTY_BIT(PROPERTY_REASON) |                       \
     PROPERTY_BIT(PROPERTY_SERVER_REFERENCE))

// The reason codes that a client may send, besides 0.
#define CODES_OF_PUBACK "\x10\x80\x83\x87\x90\x91\x97\x99"
#define CODES_OF_PUBREL "\x92"
#define CODES_OF_DISCONNECT "\x04\x80\x81\x82\x83\x90\x93\x94\x95\x96\x97\x98\x99"

struct property_set {
    struct bytes encoded;
    uint64_t present;
    uint32_t numbers[PROPERTY_ID_END]; // set only for those that are present
};

static bool has_property(const struct property_set *properties, enum property_id id)
{
    return (properties->present & PROPERTY_BIT(id)) != 0;
}

static uint32_t number_or(const struct property_set *properties, enum property_id id,
                          uint32_t otherwise)
{
    return has_property(properties, id) ? properties->numbers[id] : otherwise;
}

static void take_properties(struct field_reader *reader, enum mqtt_version version,
                            uint64_t allowed, struct property_set *properties)
{
    uint32_t length = version == MQTT_5 ? field_take_varint(reader, "property length") : 0;
    properties->present = 0;
    properties->encoded = field_take(reader, length, "list of properties");
    struct bytes after = reader->rest;
    reader->rest = properties->encoded;
    while (reader->rest.length > 0) {
        struct property next = field_take_property(reader, allowed | PROPERTY_BIT(PROPERTY_USER));
        if (next.id != PROPERTY_USER && has_property(properties, next.id)) {
            field_fail(reader, CODE_PROTOCOL_ERROR, "the property 0x%02x may come only once",
                       next.id);
        } else if (next.id == PROPERTY_RESPONSE_TOPIC &&
                   (next.value.length == 0 || field_has_wildcard(next.value))) {
            field_fail(reader, CODE_PROTOCOL_ERROR,
                       "the Response Topic must not be empty, or contain '+' or '#'");
        }
        properties->present |= PROPERTY_BIT(next.id);
        properties->numbers[next.id] = next.number;
    }
    if (!reader->has_failed) {
        reader->rest = after;
    }
}

static void check_topic(struct field_reader *reader, struct bytes topic)
{
    if (topic.length == 0) {
        field_fail(reader, CODE_PROTOCOL_ERROR, "the topic of a message must not be empty");
    } else if (field_has_wildcard(topic)) {
        field_fail(reader, CODE_INVALID_TOPIC,
                   "the topic of a message must not contain '+' or '#', which are for filters");
    }
}

static void check_end(struct field_reader *reader)
{
    if (reader->rest.length > 0) {
        field_fail(reader, CODE_MALFORMED, "the packet has %zu bytes after its last field",
                   reader->rest.length);
    }
}

static uint16_t take_id(struct field_reader *reader)
{
    uint32_t id = field_take_number(reader, 2, "packet identifier");
    if (id == 0) {
        field_fail(reader, CODE_PROTOCOL_ERROR, "the packet identifier cannot be 0");
    }
    return (uint16_t)id;
}

static void take_protocol(struct field_reader *reader, struct packet_connect *connect)
{
    struct bytes name = field_take_binary(reader, "protocol name");
    uint32_t level = field_take_number(reader, 1, "protocol level");
    if (bytes_equal(name, bytes_of_text("MQIsdp"))) {
        field_fail(reader, CODE_UNSUPPORTED_VERSION, "MQTT 3.1 is not supported: use 3.1.1 or 5");
    } else if (!bytes_equal(name, bytes_of_text("MQTT"))) {
        field_fail(reader, CODE_MALFORMED, "the protocol name must be \"MQTT\"");
    } else if (level == MQTT_5) {
        connect->version = MQTT_5;
    } else if (level == (MQTT_311 | LEVEL_BRIDGE)) {
        connect->is_bridge = true;
    } else if (level != MQTT_311) {
        field_fail(reader, CODE_UNSUPPORTED_VERSION,
                   "the protocol level %u is not supported: use MQTT 3.1.1 or 5", level);
    }
}

static uint32_t take_connect_flags(struct field_reader *reader, enum mqtt_version version)
{
    uint32_t flags = field_take_number(reader, 1, "byte of flags");
    if (flags & CONNECT_RESERVED) {
        field_fail(reader, CODE_MALFORMED, "the reserved flag of CONNECT must be 0");
    } else if (!(flags & CONNECT_WILL) && (flags & (CONNECT_WILL_QOS | CONNECT_WILL_RETAIN))) {
        field_fail(reader, CODE_MALFORMED, "without a will, its QoS and retain flag must be 0");
    } else if ((flags & CONNECT_WILL_QOS) == CONNECT_WILL_QOS) {
        field_fail(reader, CODE_MALFORMED, "the QoS of the will must be 0, 1 or 2");
    } else if (version == MQTT_311 && (flags & CONNECT_PASSWORD) && !(flags & CONNECT_USER)) {
        field_fail(reader, CODE_MALFORMED, "MQTT 3.1.1 needs a user name with a password");
    }
    return flags;
}

static void take_will(struct field_reader *reader, uint32_t flags, struct packet_connect *connect)
{
    struct property_set properties;
    take_properties(reader, connect->version, IN_WILL, &properties);
    connect->has_will = true;
    connect->will_delay_s = number_or(&properties, PROPERTY_WILL_DELAY, 0);
    connect->will.properties = properties.encoded;
    connect->will.topic = field_take_string(reader, "will topic");
    connect->will.payload = field_take_binary(reader, "will payload");
    connect->will.qos = (flags & CONNECT_WILL_QOS) >> 3;
    connect->will.is_retained = flags & CONNECT_WILL_RETAIN;
    check_topic(reader, connect->will.topic);
}

// Refuses a CONNECT that is well formed, but that the node cannot serve.
static void check_connect(struct field_reader *reader, const struct packet_connect *connect,
                          const struct property_set *properties)
{
    if (has_property(properties, PROPERTY_AUTHENTICATION_METHOD)) {
        field_fail(reader, CODE_BAD_AUTHENTICATION_METHOD,
                   "authentication methods are not supported: give a token as the password");
    } else if (has_property(properties, PROPERTY_AUTHENTICATION_DATA)) {
        field_fail(reader, CODE_PROTOCOL_ERROR, "Authentication Data needs a method");
    } else if (connect->client_id.length > CLIENT_ID_BYTES_MAX) {
        field_fail(reader, CODE_INVALID_CLIENT_ID, "the client id has %zu bytes, the maximum is %d",
                   connect->client_id.length, CLIENT_ID_BYTES_MAX);
    } else if (connect->version == MQTT_311 && connect->client_id.length == 0 &&
               !connect->is_clean) {
        field_fail(reader, CODE_INVALID_CLIENT_ID,
                   "a persistent session needs a client id: give one, or ask for a clean session");
    }
}

static void take_connect(struct field_reader *reader, struct packet_connect *connect)
{
    struct property_set properties;
    take_protocol(reader, connect);
    bool is_5 = connect->version == MQTT_5;
    uint32_t flags = take_connect_flags(reader, connect->version);
    connect->is_clean = flags & CONNECT_CLEAN;
    connect->keep_alive_s = (uint16_t)field_take_number(reader, 2, "keep alive");
    take_properties(reader, connect->version, IN_CONNECT, &properties);
    connect->session_expiry_s =
        number_or(&properties, PROPERTY_SESSION_EXPIRY, is_5 || connect->is_clean ? 0 : UINT32_MAX);
    connect->receive_max = (uint16_t)number_or(&properties, PROPERTY_RECEIVE_MAX, UINT16_MAX);
    connect->packet_bytes_max = number_or(&properties, PROPERTY_PACKET_BYTES_MAX, UINT32_MAX);
    connect->wants_reasons = number_or(&properties, PROPERTY_WANTS_REASONS, is_5);
    connect->client_id = field_take_string(reader, "client id");
    if (flags & CONNECT_WILL) {
        take_will(reader, flags, connect);
    }
    if (flags & CONNECT_USER) {
        field_take_string(reader, "user name");
    }
    if (flags & CONNECT_PASSWORD) {
        connect->password = field_take_binary(reader, "password");
    }
    check_end(reader);
    check_connect(reader, connect, &properties);
}

static void take_publish(struct field_reader *reader, enum mqtt_version version, unsigned flags,
                         struct packet *packet)
{
    struct property_set properties;
    struct mqtt_message *message = &packet->publish.message;
    message->qos = (flags & PUBLISH_QOS) >> 1;
    message->is_retained = flags & PUBLISH_RETAIN;
    packet->publish.is_repeat = flags & PUBLISH_REPEAT;
    if (message->qos == 3) {
        field_fail(reader, CODE_MALFORMED, "the QoS must be 0, 1 or 2");
    } else if (message->qos == 0 && packet->publish.is_repeat) {
        field_fail(reader, CODE_MALFORMED, "a message of QoS 0 must not have the DUP flag");
    }
    message->topic = field_take_string(reader, "topic");
    packet->id = message->qos > 0 ? take_id(reader) : 0;
    take_properties(reader, version, IN_PUBLISH, &properties);
    if (has_property(&properties, PROPERTY_TOPIC_ALIAS)) {
        field_fail(reader, CODE_INVALID_TOPIC_ALIAS,
                   "topic aliases are not supported: send the topic with each message");
    } else if (has_property(&properties, PROPERTY_SUBSCRIPTION_ID)) {
        field_fail(reader, CODE_PROTOCOL_ERROR,
                   "only a server may put a Subscription Identifier into a message");
    }
    check_topic(reader, message->topic);
    message->properties = properties.encoded;
    message->payload = field_take(reader, reader->rest.length, "payload");
}

// Takes a reason code and properties. MQTT 5 may leave out both, or the properties.
static uint8_t take_outcome(struct field_reader *reader, enum mqtt_version version,
                            const char *codes, uint64_t allowed, struct property_set *properties)
{
    properties->present = 0;
    if (version == MQTT_311 || reader->rest.length == 0) {
        return CODE_SUCCESS;
    }
    uint8_t code = (uint8_t)field_take_number(reader, 1, "reason code");
    if (code != CODE_SUCCESS && !memchr(codes, code, strlen(codes))) {
        field_fail(reader, CODE_PROTOCOL_ERROR,
                   "a client cannot give the reason code 0x%02x in this packet", code);
    }
    if (reader->rest.length > 0) {
        take_properties(reader, version, allowed, properties);
    }
    return code;
}

static void take_ack(struct field_reader *reader, enum mqtt_version version, const char *codes,
                     struct packet *packet)
{
    struct property_set properties;
    packet->id = take_id(reader);
    packet->code = take_outcome(reader, version, codes, PROPERTY_BIT(PROPERTY_REASON), &properties);
}

static void take_disconnect(struct field_reader *reader, enum mqtt_version version,
                            struct packet *packet)
{
    struct property_set properties;
    packet->code = take_outcome(reader, version, CODES_OF_DISCONNECT, IN_DISCONNECT, &properties);
    packet->disconnect.has_session_expiry = has_property(&properties, PROPERTY_SESSION_EXPIRY);
    packet->disconnect.session_expiry_s = number_or(&properties, PROPERTY_SESSION_EXPIRY, 0);
}

static void take_options(struct field_reader *reader, enum mqtt_version version, struct bytes text)
{
    uint32_t options = field_take_number(reader, 1, "byte of subscription options");
    if (version == MQTT_311 ? options > 2 : (options & OPTION_RESERVED) != 0) {
        field_fail(reader, CODE_MALFORMED, "the subscription options 0x%02x are reserved", options);
    } else if ((options & OPTION_QOS) == OPTION_QOS ||
               (options & OPTION_RETAIN_HANDLING) == OPTION_RETAIN_HANDLING) {
        field_fail(reader, CODE_PROTOCOL_ERROR, "QoS and Retain Handling must be 0, 1 or 2");
    } else if ((options & OPTION_NO_LOCAL) && field_is_shared_filter(text)) {
        field_fail(reader, CODE_PROTOCOL_ERROR, "a shared subscription cannot have No Local");
    }
}

static void take_filters(struct field_reader *reader, enum mqtt_version version,
                         struct packet *packet)
{
    struct property_set properties;
    bool is_subscribe = packet->type == PACKET_SUBSCRIBE;
    packet->id = take_id(reader);
    take_properties(reader, version, is_subscribe ? PROPERTY_BIT(PROPERTY_SUBSCRIPTION_ID) : 0,
                    &properties);
    packet->filters.subscription_id = number_or(&properties, PROPERTY_SUBSCRIPTION_ID, 0);
    packet->filters.filters = reader->rest;
    if (reader->rest.length == 0) {
        field_fail(reader, CODE_PROTOCOL_ERROR, "the packet needs at least one topic filter");
    }
    for (; reader->rest.length > 0; packet->filters.count++) {
        struct bytes text = field_take_string(reader, "topic filter");
        if (is_subscribe) {
            take_options(reader, version, text);
        }
    }
}

struct packet_filter packet_next_filter(enum packet_type type, struct bytes *rest)
{
    assert(type == PACKET_SUBSCRIBE || type == PACKET_UNSUBSCRIBE);
    struct mqtt_refusal refusal;
    struct field_reader reader = {.rest = *rest, .refusal = &refusal};
    struct bytes text = field_take_binary(&reader, "topic filter");
    uint32_t options = type == PACKET_SUBSCRIBE ? field_take_number(&reader, 1, "options") : 0;
    assert(!reader.has_failed);
    *rest = reader.rest;
    return (struct packet_filter){
        .text = text,
        .qos = options & OPTION_QOS,
        .is_no_local = options & OPTION_NO_LOCAL,
        .keeps_retain_flag = options & OPTION_KEEP_RETAIN,
        .retain_handling = (options & OPTION_RETAIN_HANDLING) >> 4,
    };
}

int packet_length(struct bytes bytes, size_t *length_out, struct mqtt_refusal *refusal)
{
    size_t last = 1;
    while (last < bytes.length && last < VARINT_BYTES_MAX && bytes.data[last] >= 0x80) {
        last++;
    }
    if (last >= bytes.length) {
        return PACKET_INCOMPLETE;
    }
    struct field_reader reader = {.rest = bytes_of(bytes.data + 1, last), .refusal = refusal};
    uint32_t remaining = field_take_varint(&reader, "packet's length");
    if (reader.has_failed) {
        return ERR_INVALID;
    }
    *length_out = 1 + last + remaining;
    return 0;
}

static void take_body(struct field_reader *reader, enum mqtt_version version, unsigned flags,
                      struct packet *packet)
{
    switch (packet->type) {
    case PACKET_CONNECT:
        take_connect(reader, &packet->connect);
        return;
    case PACKET_PUBLISH:
        take_publish(reader, version, flags, packet);
        return;
    case PACKET_PUBACK:
    case PACKET_PUBREC:
        take_ack(reader, version, CODES_OF_PUBACK, packet);
        return;
    case PACKET_PUBREL:
    case PACKET_PUBCOMP:
        take_ack(reader, version, CODES_OF_PUBREL, packet);
        return;
    case PACKET_SUBSCRIBE:
    case PACKET_UNSUBSCRIBE:
        take_filters(reader, version, packet);
        return;
    case PACKET_PINGREQ:
        return;
    case PACKET_DISCONNECT:
        take_disconnect(reader, version, packet);
        return;
    case PACKET_AUTH:
        field_fail(reader, CODE_PROTOCOL_ERROR,
                   "AUTH is not supported: give a token as the password");
        return;
    case PACKET_CONNACK:
    case PACKET_SUBACK:
    case PACKET_UNSUBACK:
    case PACKET_PINGRESP:
        field_fail(reader, CODE_PROTOCOL_ERROR, "only a server may send packets of type %u",
                   packet->type);
        return;
    }
    field_fail(reader, CODE_MALFORMED, "the packet type 0 is reserved");
}

int packet_decode(struct bytes bytes, enum mqtt_version version, struct packet *packet_out,
                  struct mqtt_refusal *refusal)
{
    assert(bytes.length > 0);
    enum packet_type type = bytes.data[0] >> 4;
    unsigned flags = bytes.data[0] & 0x0f;
    *packet_out = (struct packet){.type = type};
    if (type == PACKET_CONNECT) {
        packet_out->connect.version = MQTT_311;
        packet_out->connect.packet_bytes_max = UINT32_MAX;
    }
    struct field_reader reader = {.rest = bytes_of(bytes.data + 1, bytes.length - 1),
                                  .refusal = refusal};
    uint32_t remaining = field_take_varint(&reader, "packet's length");
    assert(remaining == reader.rest.length);
    bool has_flag = type == PACKET_PUBREL || type == PACKET_SUBSCRIBE || type == PACKET_UNSUBSCRIBE;
    if (type != PACKET_PUBLISH && flags != (has_flag ? 2u : 0u)) {
        field_fail(&reader, CODE_MALFORMED, "a packet of type %u cannot have the flags 0x%x", type,
                   flags);
    }
    take_body(&reader, version, flags, packet_out);
    check_end(&reader);
    return reader.has_failed ? ERR_INVALID : 0;
}
