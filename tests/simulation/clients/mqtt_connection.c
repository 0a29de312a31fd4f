// The codec follows the two standards, and shares no code with the front end. Clients have few and
// short packets under way, so the network always has room for them.
#include "tests/simulation/clients/mqtt_connection.h"

#include <assert.h>
#include <stdio.h>

#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { PROPERTY_SESSION_EXPIRY = 0x11, PROPERTY_WILL_DELAY = 0x18, PROPERTY_RECEIVE_MAX = 0x21 };

// --- In ----------------------------------------------------------------------------------------

struct input {
    struct bytes rest;
    bool is_short; // something was read beyond the end
};

static struct bytes read_bytes(struct input *input, size_t length)
{
    input->is_short |= length > input->rest.length;
    struct bytes front = bytes_of(input->rest.data, input->is_short ? 0 : length);
    input->rest = bytes_of(input->rest.data + front.length, input->rest.length - front.length);
    return front;
}

static uint32_t read_number(struct input *input, size_t length)
{
    struct bytes bytes = read_bytes(input, length);
    uint32_t number = 0;
    for (size_t i = 0; i < bytes.length; i++) {
        number = number << 8 | bytes.data[i];
    }
    return number;
}

static struct bytes read_section(struct input *input)
{
    uint32_t length = 0;
    uint32_t byte = 0x80;
    for (unsigned shift = 0; byte & 0x80 && shift < 28; shift += 7) {
        byte = read_number(input, 1);
        length |= (byte & 0x7f) << shift;
    }
    return read_bytes(input, length);
}

static void skip_properties(const struct mqtt_connection *connection, struct input *body)
{
    if (connection->is_version_5) {
        read_section(body);
    }
}

// MQTT 5 may leave out the code of a success, and empty properties.
static uint8_t read_reason(const struct mqtt_connection *connection, struct input *body)
{
    uint32_t code = connection->is_version_5 && body->rest.length > 0 ? read_number(body, 1) : 0;
    if (body->rest.length > 0) {
        skip_properties(connection, body);
    }
    return (uint8_t)code;
}

static void read_publish(const struct mqtt_connection *connection, uint32_t flags,
                         struct input *body, struct control_packet *packet)
{
    packet->message.qos = flags >> 1 & 3;
    packet->message.is_retained = flags & 1;
    packet->message.is_repeat = flags & 8;
    packet->message.topic = read_bytes(body, read_number(body, 2));
    packet->id = packet->message.qos > 0 ? (uint16_t)read_number(body, 2) : 0;
    skip_properties(connection, body);
    packet->message.payload = read_bytes(body, body->rest.length);
}

// Returns false if a node may not send this packet.
static bool read_packet(const struct mqtt_connection *connection, uint32_t first, struct input body,
                        struct control_packet *packet)
{
    enum control_type type = (enum control_type)(first >> 4);
    *packet = (struct control_packet){.type = type};
    if (type == CONTROL_PUBLISH) {
        read_publish(connection, first & 0xf, &body, packet);
        return !body.is_short && packet->message.qos <= 1 &&
               (packet->message.qos == 0 ? !packet->message.is_repeat : packet->id != 0);
    }
    if (type == CONTROL_CONNACK) {
        packet->has_session = read_number(&body, 1);
        packet->code = (uint8_t)read_number(&body, 1);
        packet->code = !connection->is_version_5 && packet->code ? CONTROL_FAILURE : packet->code;
        skip_properties(connection, &body);
    } else if (type == CONTROL_PUBACK || type == CONTROL_PUBREC || type == CONTROL_PUBCOMP) {
        packet->id = (uint16_t)read_number(&body, 2);
        packet->code = read_reason(connection, &body);
    } else if (type == CONTROL_SUBACK || type == CONTROL_UNSUBACK) {
        packet->id = (uint16_t)read_number(&body, 2);
        skip_properties(connection, &body);
        bool has_code = type == CONTROL_SUBACK || connection->is_version_5;
        packet->code = has_code ? (uint8_t)read_number(&body, 1) : 0;
    } else if (type == CONTROL_DISCONNECT && connection->is_version_5) {
        packet->code = read_reason(connection, &body);
    } else if (type != CONTROL_PINGRESP) {
        return false;
    }
    return (first & 0xf) == 0 && !body.is_short && body.rest.length == 0;
}

static void print_packet(const struct control_packet *packet, struct bytes body)
{
    printf("    ");
    for (size_t i = 0; packet->code >= CONTROL_FAILURE && i < body.length; i++) {
        putchar(body.data[i] >= ' ' && body.data[i] <= '~' ? body.data[i] : '.');
    }
    printf("\n");
}

static void take_packets(struct mqtt_connection *connection)
{
    struct world *world = connection->world;
    while (mqtt_connection_is_open(connection) && !world->violation.check &&
           connection->in.length > 0) {
        struct input input = {.rest = buffer_bytes(&connection->in)};
        struct control_packet packet;
        uint32_t first = read_number(&input, 1);
        struct input body = {.rest = read_section(&input)};
        if (input.is_short) {
            return;
        }
        if (!read_packet(connection, first, body, &packet)) {
            world_violation(world, "mqtt", "m%u sends a malformed packet that begins with %#x",
                            connection->machine, first);
            return;
        }
        if (world->is_traced && packet.code >= CONTROL_FAILURE) {
            print_packet(&packet, body.rest);
        }
        connection->take(connection, &packet);
        buffer_consume(&connection->in, connection->in.length - input.rest.length);
    }
}

static void on_readable(struct endpoint *endpoint)
{
    struct mqtt_connection *connection = container_of(endpoint, struct mqtt_connection, endpoint);
    struct bytes bytes = network_readable(endpoint);
    if (bytes.length > 0) {
        memory_must(buffer_append(&connection->in, bytes));
        network_consume(endpoint, bytes.length);
    }
    take_packets(connection);
    if (mqtt_connection_is_open(connection) && network_has_ended(endpoint)) {
        bool was_cut = network_is_cut(endpoint);
        mqtt_connection_close(connection);
        connection->closed(connection, was_cut);
    }
}

static void on_writable(struct endpoint *endpoint)
{
}

static const struct endpoint_ops OPS = {.readable = on_readable, .writable = on_writable};

// --- Out ---------------------------------------------------------------------------------------

static void put_number(struct buffer *out, uint32_t number, unsigned length)
{
    uint8_t bytes[4];
    store_be32(bytes, number);
    memory_must(buffer_append(out, bytes_of(bytes + sizeof bytes - length, length)));
}

static void put_string(struct buffer *out, struct bytes text)
{
    put_number(out, (uint32_t)text.length, 2);
    memory_must(buffer_append(out, text));
}

// Appends the section with its length, and releases it.
static void put_section(struct buffer *out, struct buffer *section)
{
    size_t length = section->length;
    for (; length >= 0x80; length >>= 7) {
        put_number(out, (length & 0x7f) | 0x80, 1);
    }
    put_number(out, (uint32_t)length, 1);
    memory_must(buffer_append(out, buffer_bytes(section)));
    buffer_deinit(section);
}

// Leaves out a property with the value 0.
static void put_property(struct buffer *out, uint8_t property, uint32_t value, unsigned length)
{
    if (value != 0) {
        put_number(out, property, 1);
        put_number(out, value, length);
    }
}

static void put_no_properties(const struct mqtt_connection *connection, struct buffer *out)
{
    if (connection->is_version_5) {
        put_number(out, 0, 1);
    }
}

// Releases the body.
static void send_packet(struct mqtt_connection *connection, enum control_type type, unsigned flags,
                        struct buffer *body)
{
    assert(mqtt_connection_is_open(connection));
    struct buffer out = {0};
    put_number(&out, (unsigned)type << 4 | flags, 1);
    put_section(&out, body);
    if (network_room(&connection->endpoint) > 0) { // a connection that was cut has none
        network_write(&connection->endpoint, buffer_bytes(&out));
    }
    buffer_deinit(&out);
}

static void put_will(const struct mqtt_connection *connection,
                     const struct control_connect *connect, struct buffer *out)
{
    if (connection->is_version_5) {
        struct buffer properties = {0};
        put_property(&properties, PROPERTY_WILL_DELAY, connect->will_delay_s, 4);
        put_section(out, &properties);
    }
    put_string(out, connect->will.topic);
    put_string(out, connect->will.payload);
}

static void send_connect(struct mqtt_connection *connection, const struct control_connect *connect)
{
    bool has_will = connect->will.topic.length > 0;
    unsigned will_flags = 0x04U | connect->will.qos * 0x08U | connect->will.is_retained * 0x20U;
    struct buffer body = {0};
    put_string(&body, bytes_of_text("MQTT"));
    put_number(&body, connection->is_version_5 ? 5 : 4, 1);
    put_number(&body,
               connect->is_clean * 0x02U | (has_will ? will_flags : 0) |
                   (connect->password.length > 0 ? 0xc0 : 0),
               1);
    put_number(&body, connect->keep_alive_s, 2);
    if (connection->is_version_5) {
        struct buffer properties = {0};
        put_property(&properties, PROPERTY_SESSION_EXPIRY, connect->session_expiry_s, 4);
        put_property(&properties, PROPERTY_RECEIVE_MAX, connect->receive_max, 2);
        put_section(&body, &properties);
    }
    put_string(&body, connect->client_id);
    if (has_will) {
        put_will(connection, connect, &body);
    }
    if (connect->password.length > 0) {
        put_string(&body, bytes_of_text("user"));
        put_string(&body, connect->password);
    }
    send_packet(connection, CONTROL_CONNECT, 0, &body);
}

void mqtt_connection_publish(struct mqtt_connection *connection,
                             const struct control_message *message, uint16_t id)
{
    assert((message->qos > 0) == (id != 0));
    struct buffer body = {0};
    put_string(&body, message->topic);
    if (id != 0) {
        put_number(&body, id, 2);
    }
    put_no_properties(connection, &body);
    memory_must(buffer_append(&body, message->payload));
    send_packet(connection, CONTROL_PUBLISH,
                message->is_repeat * 8U | message->qos * 2U | message->is_retained, &body);
}

void mqtt_connection_subscribe(struct mqtt_connection *connection, const char *filter,
                               uint8_t options, uint16_t id)
{
    assert(connection->is_version_5 || options <= 2);
    struct buffer body = {0};
    put_number(&body, id, 2);
    put_no_properties(connection, &body);
    put_string(&body, bytes_of_text(filter));
    put_number(&body, options, 1);
    send_packet(connection, CONTROL_SUBSCRIBE, 2, &body);
}

void mqtt_connection_unsubscribe(struct mqtt_connection *connection, const char *filter,
                                 uint16_t id)
{
    struct buffer body = {0};
    put_number(&body, id, 2);
    put_no_properties(connection, &body);
    put_string(&body, bytes_of_text(filter));
    send_packet(connection, CONTROL_UNSUBSCRIBE, 2, &body);
}

void mqtt_connection_send(struct mqtt_connection *connection, enum control_type type, uint16_t id)
{
    struct buffer body = {0};
    if (id != 0) {
        put_number(&body, id, 2);
    }
    send_packet(connection, type, type == CONTROL_PUBREL ? 2 : 0, &body);
}

// --- Life --------------------------------------------------------------------------------------

void mqtt_connection_open(struct mqtt_connection *connection, unsigned machine,
                          const struct control_connect *connect)
{
    assert(!mqtt_connection_is_open(connection));
    connection->endpoint.ops = &OPS;
    connection->machine = machine;
    connection->life = connection->world->machines[machine]->life;
    bool is_accepted = machine_accept(connection->world->machines[machine], &connection->endpoint);
    assert(is_accepted);
    send_connect(connection, connect);
}

void mqtt_connection_close(struct mqtt_connection *connection)
{
    network_close(&connection->endpoint);
}

void mqtt_connection_deinit(struct mqtt_connection *connection)
{
    mqtt_connection_close(connection);
    buffer_deinit(&connection->in);
}

bool mqtt_connection_has_node(const struct mqtt_connection *connection)
{
    const struct machine *machine = connection->world->machines[connection->machine];
    return machine->is_up && machine->life == connection->life;
}
