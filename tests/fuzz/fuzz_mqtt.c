// MQTT clients, one after the other, against a real node that is new for each input. The node must
// send whole packets in an allowed order, and answer each request exactly once.
//
// The first byte of the input says in which pieces the rest comes, as in fuzz_http.c. Packets of
// the reserved type 0 are not sent: 0x01 drops the connection and opens the next one, and 0x02 lets
// time pass. So an input reaches wills, retained values and stored sessions.

#include "server/frontend/mqtt/field.h"
#include "tests/fuzz/fuzz_node.h"
#include "tests/fuzz/fuzz_target.h"

enum { PIECES = 32, SHORT_STEPS = 10, SHORT_MS = 100, LONG_MS = 40000 };
enum { STEP_RECONNECT = 0x01, STEP_WAIT = 0x02 };

// What the client has sent on this connection.
struct fuzz_device {
    struct packet_receiver receiver; // its version is 0 before CONNECT
    size_t requests;
    bool is_unruly; // it has sent something after which answers may be missing
};

static void note_sent(struct fuzz_device *device, struct bytes bytes)
{
    struct packet packet;
    struct mqtt_refusal refusal;
    bool is_first = device->receiver.version == 0;
    int err =
        packet_decode(bytes, is_first ? MQTT_311 : device->receiver.version, &packet, &refusal);
    device->is_unruly |= err != 0;
    if (is_first && packet.type == PACKET_CONNECT) {
        device->receiver.version = packet.connect.version;
        device->receiver.packet_bytes_max = err ? UINT32_MAX : packet.connect.packet_bytes_max;
    }
    device->requests += packet.type == PACKET_CONNECT || packet.type == PACKET_PINGREQ ||
                        (packet.id != 0 && packet.type != PACKET_PUBACK);
}

static void check_publish(struct bytes bytes, enum mqtt_version version)
{
    struct packet packet;
    struct mqtt_refusal refusal;
    int err = packet_decode(bytes, version, &packet, &refusal);
    // The decoder is for clients, which may not send subscription identifiers.
    assert(err == 0 || (version == MQTT_5 && refusal.code == CODE_PROTOCOL_ERROR));
    const struct mqtt_message *message = &packet.publish.message;
    assert(message->qos <= 1 && (message->qos == 0) == (packet.id == 0));
    assert(message->topic.length > 0 && message->topic.data[0] != '$');
}

// Returns the number of answers.
static size_t check_received(struct bytes rest, const struct packet_receiver *receiver)
{
    size_t answers = 0;
    while (rest.length > 0) {
        struct mqtt_refusal refusal;
        size_t length;
        int outcome = packet_length(rest, &length, &refusal);
        assert(outcome == 0 && length <= rest.length);
        assert(receiver->version == 0 || length <= receiver->packet_bytes_max);
        enum packet_type type = rest.data[0] >> 4;
        assert((type == PACKET_CONNACK) == (answers == 0));
        assert(type != PACKET_DISCONNECT || (receiver->version == MQTT_5 && length == rest.length));
        if (type == PACKET_PUBLISH) {
            check_publish(bytes_of(rest.data, length), receiver->version);
        }
        answers += type != PACKET_PUBLISH && type != PACKET_DISCONNECT;
        rest = bytes_of(rest.data + length, rest.length - length);
    }
    return answers;
}

static void finish_connection(struct fuzz_node *node, const struct fuzz_device *device)
{
    for (unsigned i = 0; i < SHORT_STEPS && !node->has_ended; i++) {
        fuzz_node_pass_ms(node, SHORT_MS);
    }
    size_t answers = check_received(buffer_bytes(&node->received), &device->receiver);
    // A connection that is too slow with its CONNECT gets a CONNACK too.
    assert(answers <= (device->requests > 0 ? device->requests : 1) || device->is_unruly);
    if (!node->has_ended && !device->is_unruly && device->receiver.packet_bytes_max == UINT32_MAX) {
        assert(answers == device->requests);
        assert(FRONTEND_MQTT.is_idle(node->frontend));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct fuzz_node node;
    struct fuzz_device device = {0};
    if (length < 2) {
        return 0;
    }
    fuzz_node_open(&node, &FRONTEND_MQTT, true);
    struct bytes rest = bytes_of(data + 1, length - 1);
    struct bytes unsent = bytes_of(rest.data, 0);
    struct mqtt_refusal refusal;
    size_t next;
    while (packet_length(rest, &next, &refusal) == 0 && next <= rest.length) {
        struct bytes packet = bytes_of(rest.data, next);
        rest = bytes_of(rest.data + next, rest.length - next);
        if (packet.data[0] != STEP_RECONNECT && packet.data[0] != STEP_WAIT) {
            note_sent(&device, packet);
            unsent.length += next;
            continue;
        }
        fuzz_node_send(&node, unsent, data[0] % PIECES);
        unsent = bytes_of(rest.data, 0);
        if (packet.data[0] == STEP_WAIT) {
            fuzz_node_pass_ms(&node, next > 2 ? LONG_MS : SHORT_MS);
            continue;
        }
        if (next == 2) { // otherwise the connection breaks in the middle of its work
            finish_connection(&node, &device);
        }
        fuzz_node_reconnect(&node);
        device = (struct fuzz_device){0};
    }
    device.is_unruly |= rest.length > 0;
    fuzz_node_send(&node, bytes_of(unsent.data, unsent.length + rest.length), data[0] % PIECES);
    finish_connection(&node, &device);
    fuzz_node_close(&node);
    return 0;
}
