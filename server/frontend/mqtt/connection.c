// MQTT as a front end: turns received bytes into packets for the connection's device, offers its
// output to the network, and keeps the connection's deadlines.

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "server/frontend/mqtt/admission.h"
#include "server/frontend/mqtt/broker_turn.h"
#include "server/frontend/mqtt/budget.h"
#include "server/frontend/mqtt/delivery.h"
#include "server/frontend/mqtt/device_turn.h"
#include "server/frontend/mqtt/gate.h"
#include "server/frontend/mqtt/publishing.h"
#include "server/frontend/mqtt/records.h"
#include "server/frontend/mqtt/retained.h"
#include "server/frontend/mqtt/subscribing.h"
#include "server/session/access/token_limit.h"
#include "server/session/node_facts.h"
#include "server/session/produce/refusals.h"
#include "server/turn.h"

enum {
    CONNECT_BYTES_MAX = 256 * 1024,
    CONNECT_MS = 10000,
    PACKET_MS = 30000, // without a further byte of a packet that has begun
    STALL_MS = 60000,  // without a byte sent, unless the keep-alive is longer
    CLOSING_MS = 3000,
    BUDGET_LOOK_MS = 50,
    ANSWER_BYTES_MAX = 256 * 1024, // then the client must read before it is read from
};

#define AT_ONCE ((struct instant){.ns = INT64_MIN})

struct mqtt_connection {
    struct frontend frontend;
    struct frontend_config config;
    struct device *device; // NULL before CONNECT, and when it is over
    struct output output;
    enum mqtt_version version;
    struct duration silence_max; // 0: no limit
    struct instant heard_at;
    struct instant sent_at;  // or when the output began to wait
    struct instant close_by; // INSTANT_NEVER until the device closes
    size_t half_length;      // of a packet that has begun to arrive
    bool is_saturated;       // the last feed left a whole packet with the network
    bool is_over;
};

static struct mqtt_connection *connection_of(const struct frontend *frontend)
{
    assert(frontend->ops == &FRONTEND_MQTT);
    return container_of(frontend, struct mqtt_connection, frontend);
}

static int mqtt_start(struct service *service, const void *settings)
{
    return broker_recover(service, settings);
}

static int mqtt_open(const struct frontend_config *config, struct frontend **frontend_out)
{
    struct mqtt_connection *connection = calloc(1, sizeof *connection);
    if (!connection) {
        return ERR_MEMORY;
    }
    connection->frontend.ops = &FRONTEND_MQTT;
    connection->config = *config;
    connection->version = MQTT_311;
    connection->heard_at = connection->sent_at = service_now(config->service);
    connection->close_by = INSTANT_NEVER;
    *frontend_out = &connection->frontend;
    return 0;
}

static void release_device(struct mqtt_connection *connection)
{
    if (connection->device) {
        device_release(connection->device);
    }
    connection->device = NULL;
    connection->is_over = true;
    token_place_leave(&connection->frontend.place);
}

static void mqtt_close(struct frontend *frontend)
{
    struct mqtt_connection *connection = connection_of(frontend);
    release_device(connection);
    output_deinit(&connection->output);
    free(connection);
}

// --- The end -----------------------------------------------------------------------------------

// Without memory for it, the connection ends without a reason.
static void send_farewell(struct mqtt_connection *connection,
                          const struct packet_receiver *receiver, bool has_connack,
                          enum mqtt_code code, const char *why)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer packet = {0};
    int err = has_connack
                  ? packet_append_disconnect(&packet, receiver, code, why)
                  : packet_append_connack(&packet, receiver,
                                          &(struct packet_connack){.code = code, .why = why});
    struct buffer *room =
        err == 0 && packet.length > 0 ? output_begin(&connection->output, packet.length) : NULL;
    if (room && buffer_append(room, buffer_bytes(&packet)) == 0) {
        (void)!output_commit(&connection->output);
    }
}

static void finish_device(struct mqtt_connection *connection)
{
    const struct device *device = connection->device;
    if (device->farewell != CODE_SUCCESS) {
        send_farewell(connection, &device->receiver, device->has_connack, device->farewell,
                      device->farewell_text);
    }
    release_device(connection);
}

static void end_with(struct mqtt_connection *connection, enum mqtt_code code, const char *why)
{
    if (connection->device) {
        device_close(connection->device, code, why);
    } else if (!connection->is_over) {
        const struct node_env *env = service_env(connection->config.service);
        const char *peer = connection->config.peer_name;
        bool is_logged = code == CODE_BAD_PASSWORD || code == CODE_QUOTA_EXCEEDED ||
                         connection->config.no_place; // with a rate limit
        env->log(env->context, is_logged ? LOG_DEBUG : LOG_INFO, "mqtt", "%s: refused: %s",
                 peer ? peer : "", why);
        const struct packet_receiver receiver = {connection->version, UINT32_MAX};
        send_farewell(connection, &receiver, false, code, why);
        connection->is_over = true;
    }
}

static void advance_device(struct mqtt_connection *connection)
{
    struct device *device = connection->device;
    if (!device) {
        return;
    }
    const char *denial = mqtt_gate_denial(&connection->config); // access may have been turned off
    if (denial) {
        device_close(device, CODE_NOT_AUTHORIZED, denial);
    } else if (token_limit_wants_place(device->session) && session_yield_place(device->session)) {
        device_close(device, CODE_QUOTA_EXCEEDED, TOKEN_LIMIT_EXCEEDED.text);
    }
    bool was_empty = connection->output.bytes == 0;
    const bool had_connack = device->has_connack;
    device_turn(device);
    if (!had_connack) { // a client begins its keep-alive at CONNACK
        connection->heard_at = service_now(connection->config.service);
    }
    if (was_empty && connection->output.bytes > 0) {
        connection->sent_at = service_now(connection->config.service);
    }
    if (device_has_closed(device)) {
        finish_device(connection);
    } else if (device->state == DEVICE_CLOSING) {
        struct instant now = service_now(connection->config.service);
        connection->close_by =
            instant_earlier(connection->close_by, instant_add(now, duration_ms(CLOSING_MS)));
    }
}

// --- Out ---------------------------------------------------------------------------------------

static size_t mqtt_peek(struct frontend *frontend, struct iovec *out, size_t max)
{
    struct mqtt_connection *connection = connection_of(frontend);
    advance_device(connection);
    return output_peek(&connection->output, out, max);
}

static void mqtt_sent(struct frontend *frontend, size_t length)
{
    struct mqtt_connection *connection = connection_of(frontend);
    struct device *device = connection->device;
    output_sent(&connection->output, length);
    if (connection->output.bytes > 0) {
        connection->sent_at = service_now(connection->config.service);
    }
    if (device) {
        device->answer_bytes = MIN(device->answer_bytes, connection->output.bytes);
    }
}

static bool mqtt_is_idle(const struct frontend *frontend)
{
    const struct mqtt_connection *connection = connection_of(frontend);
    const struct device *device = connection->device;
    return connection->output.bytes == 0 &&
           (!device || (device->has_connack && publishing_is_idle(&device->publishing)));
}

// --- In ----------------------------------------------------------------------------------------

static void take_connect(struct mqtt_connection *connection, const struct packet_connect *connect)
{
    const struct frontend_config *config = &connection->config;
    struct mqtt_refusal refusal;
    struct session *session;
    if (mqtt_gate_open(config, connect, &connection->frontend.place, &session, &refusal)) {
        end_with(connection, refusal.code, refusal.why.text);
        return;
    }
    struct broker *broker = broker_of(config->service, config->settings);
    bool is_crowded = broker && !budget_allows_connection(broker);
    struct device *device = broker && !is_crowded ? device_new(broker) : NULL;
    if (!device) {
        session_close(session);
        end_with(connection, CODE_BUSY,
                 is_crowded ? "this node is still storing the ends of many connections: try again"
                            : TEXT_NO_MEMORY);
        return;
    }
    device->session = session;
    device->output = &connection->output;
    device->is_administrator = config->is_administrator;
    device->receiver = (struct packet_receiver){connect->version, connect->packet_bytes_max,
                                                connect->wants_reasons};
    connection->device = device;
    connection->silence_max = duration_ms((int64_t)connect->keep_alive_s * 1500);
    admission_take_connect(device, connect, config->peer_name ? config->peer_name : "");
    device_start(device);
    device_wake(device);
}

static void take_disconnect(struct device *device, const struct packet *packet)
{
    const struct packet_disconnect *disconnect = &packet->disconnect;
    if (disconnect->has_session_expiry && disconnect->session_expiry_s > 0 &&
        !device_is_persistent(device)) {
        device_close(device, CODE_PROTOCOL_ERROR,
                     "DISCONNECT cannot give an expiry to a session that had none in CONNECT");
        return;
    }
    device->has_changed_at_end =
        disconnect->has_session_expiry || (packet->code == CODE_SUCCESS && device->will_events > 0);
    if (disconnect->has_session_expiry) {
        device->expiry_s = MIN(disconnect->session_expiry_s, SESSION_EXPIRY_S_MAX);
    }
    if (packet->code == CODE_SUCCESS) {
        device->will_events = 0;
        buffer_deinit(&device->will);
    }
    device_close(device, CODE_SUCCESS, NULL);
}

// Returns 0 or DEVICE_BUSY.
static int take_packet(struct device *device, const struct packet *packet)
{
    switch (packet->type) {
    case PACKET_PUBLISH:
        return publishing_take_publish(device, packet);
    case PACKET_PUBREL:
        return publishing_take_pubrel(device, packet);
    case PACKET_PUBACK:
        delivery_take_puback(device, packet->id);
        return 0;
    case PACKET_SUBSCRIBE:
    case PACKET_UNSUBSCRIBE:
        return subscribing_take(device, packet);
    case PACKET_PINGREQ:
        device->answer_bytes += 2;
        device_send_packets(device, packet_append_pingresp(&device->broker->packets));
        return 0;
    case PACKET_DISCONNECT:
        take_disconnect(device, packet);
        return 0;
    case PACKET_CONNECT:
    case PACKET_CONNACK:
    case PACKET_PUBREC:
    case PACKET_PUBCOMP:
    case PACKET_SUBACK:
    case PACKET_UNSUBACK:
    case PACKET_PINGRESP:
    case PACKET_AUTH:
        break;
    }
    device_close(device, CODE_PROTOCOL_ERROR,
                 "this packet is not expected: a client connects once, and gets no QoS 2");
    return 0;
}

static bool is_ending(const struct mqtt_connection *connection)
{
    return connection->is_over ||
           (connection->device && connection->device->state >= DEVICE_CLOSING);
}

// A packet that waits stays with the network, which bounds those bytes.
static bool must_wait(struct device *device, const struct packet *packet, size_t length)
{
    if (packet->type == PACKET_PUBLISH && !budget_allows(device, BUDGET_MESSAGES, length)) {
        const struct instant now = service_now(device_service(device));
        device_wake_at(device, instant_add(now, duration_ms(BUDGET_LOOK_MS)));
        return true;
    }
    // A denial may be temporary, so the device's next turn ends the connection without a refusal.
    return (packet->type == PACKET_PUBLISH || packet->type == PACKET_SUBSCRIBE) &&
           session_denial(device->session);
}

// Returns 0 or DEVICE_BUSY.
static int take_bytes(struct mqtt_connection *connection, struct bytes bytes)
{
    struct device *device = connection->device;
    if (device && (!device->has_connack || device->answer_bytes >= ANSWER_BYTES_MAX)) {
        return DEVICE_BUSY;
    }
    struct packet packet;
    struct mqtt_refusal refusal;
    int err = packet_decode(bytes, connection->version, &packet, &refusal);
    if (!device && packet.type == PACKET_CONNECT) {
        connection->version = packet.connect.version;
    }
    if (err) {
        end_with(connection, refusal.code, refusal.why.text);
    } else if (device) {
        return must_wait(device, &packet, bytes.length) ? DEVICE_BUSY
                                                        : take_packet(device, &packet);
    } else if (packet.type == PACKET_CONNECT) {
        take_connect(connection, &packet.connect);
    } else {
        end_with(connection, CODE_PROTOCOL_ERROR, "the first packet must be CONNECT");
    }
    return 0;
}

// Returns the length that the first packet is known to have. Ends the connection at a wrong one.
static size_t measure_packet(struct mqtt_connection *connection, struct bytes bytes)
{
    struct mqtt_refusal refusal;
    size_t length = 0;
    int outcome = packet_length(bytes, &length, &refusal);
    if (outcome == PACKET_INCOMPLETE) {
        return bytes.length + 1;
    }
    const struct device *device = connection->device;
    uint32_t length_max =
        device ? admission_packet_bytes_max(connection->config.service) : CONNECT_BYTES_MAX;
    if (outcome == 0 && length > length_max) {
        outcome = mqtt_refuse(&refusal, CODE_PACKET_TOO_LARGE,
                              "a packet of %zu bytes exceeds the limit of %u: send less%s", length,
                              length_max, device ? ", or raise max_event_bytes" : "");
        if (device) {
            session_record_refusal(device->session, WIRE_TOO_LARGE, refusal.why.text);
        }
    }
    if (outcome < 0) {
        end_with(connection, refusal.code, refusal.why.text);
    }
    return length;
}

static int mqtt_feed(struct frontend *frontend, struct bytes bytes, struct instant now,
                     size_t *taken_out, size_t *wanted_out)
{
    struct mqtt_connection *connection = connection_of(frontend);
    struct bytes rest = bytes;
    size_t length = 0;
    bool has_advanced = false;
    bool is_busy = false;
    if (connection->output.bytes == 0) { // some packets are answered at once
        connection->sent_at = now;
    }
    while (rest.length > 0 && !is_ending(connection) && !is_busy) {
        length = measure_packet(connection, rest);
        if (length > rest.length || is_ending(connection)) {
            break;
        }
        if (take_bytes(connection, bytes_of(rest.data, length)) == 0) {
            rest = bytes_of(rest.data + length, rest.length - length);
            has_advanced = false;
        } else {
            is_busy = has_advanced;
            has_advanced = true;
            if (!is_busy) {
                advance_device(connection);
            }
        }
    }
    if (connection->device) {
        publishing_submit(connection->device);
        budget_count(connection->device);
    }
    rest.length = is_ending(connection) ? 0 : rest.length;
    if (connection->device && (rest.length != connection->half_length || rest.data != bytes.data)) {
        connection->heard_at = now;
    }
    connection->is_saturated = is_busy && rest.length > 0;
    connection->half_length = is_busy ? 0 : rest.length;
    *taken_out = bytes.length - rest.length;
    *wanted_out = connection->half_length > 0 ? length : 0;
    return 0;
}

static int mqtt_refuse_upload(struct frontend *frontend, struct bytes begun, const char *why,
                              struct instant now)
{
    end_with(connection_of(frontend), CODE_BUSY, why);
    return 0;
}

// From now on the device gets no turn while the socket is full.
static void mqtt_input_ended(struct frontend *frontend)
{
    struct mqtt_connection *connection = connection_of(frontend);
    struct device *device = connection->device;
    if (!device || !device->has_connack || connection->is_saturated) {
        return;
    }
    device_close(device, CODE_SUCCESS, NULL);
    if (connection->output.bytes > 0) {
        finish_device(connection);
    }
}

static bool mqtt_waits_for_cluster(const struct frontend *frontend)
{
    const struct device *device = connection_of(frontend)->device;
    return device && session_waits_for_cluster(device->session);
}

// --- Time --------------------------------------------------------------------------------------

// Back pressure looks like silence, so that time does not count.
static struct instant silence_deadline(const struct mqtt_connection *connection)
{
    if (!connection->device) {
        return instant_add(connection->heard_at, duration_ms(CONNECT_MS));
    }
    struct duration limit = connection->silence_max;
    if (limit.ns == 0 && connection->half_length > 0) {
        limit = duration_ms(PACKET_MS);
    }
    bool is_expected =
        limit.ns > 0 && !connection->is_saturated && connection->device->state == DEVICE_CONNECTED;
    return is_expected ? instant_add(connection->heard_at, limit) : INSTANT_NEVER;
}

static struct instant stall_deadline(const struct mqtt_connection *connection)
{
    const struct duration limit = {MAX(connection->silence_max.ns, duration_ms(STALL_MS).ns)};
    return connection->output.bytes > 0 && !is_ending(connection)
               ? instant_add(connection->sent_at, limit)
               : INSTANT_NEVER;
}

static struct instant mqtt_deadline(const struct frontend *frontend)
{
    const struct mqtt_connection *connection = connection_of(frontend);
    const struct device *device = connection->device;
    // A full socket keeps the device from its turns, but it must still yield to a successor.
    bool needs_turn =
        device && connection->output.bytes > 0 &&
        ((device->state == DEVICE_CLOSING && connection->close_by.ns == INSTANT_NEVER.ns) ||
         records_can_judge(device));
    if (connection->is_over || needs_turn) {
        return AT_ONCE;
    }
    struct instant at = instant_earlier(silence_deadline(connection), stall_deadline(connection));
    at = instant_earlier(at, connection->close_by);
    return device ? instant_earlier(at, retained_deadline(device)) : at;
}

static int mqtt_tick(struct frontend *frontend, struct instant now)
{
    struct mqtt_connection *connection = connection_of(frontend);
    bool is_stalled = instant_reached(stall_deadline(connection), now);
    if (is_stalled) {
        end_with(connection, CODE_KEEP_ALIVE_TIMEOUT, "the client has stopped reading");
    } else if (!connection->device && instant_reached(silence_deadline(connection), now)) {
        end_with(connection, CODE_UNSPECIFIED, "no whole CONNECT has come within 10 seconds");
    } else if (instant_reached(silence_deadline(connection), now)) {
        end_with(connection, CODE_KEEP_ALIVE_TIMEOUT,
                 "the client was silent for longer than its keep-alive allows");
    }
    advance_device(connection);
    if (connection->device && instant_reached(connection->close_by, now)) {
        finish_device(connection);
    }
    return connection->is_over ? ERR_CLOSED : 0;
}

const struct frontend_ops FRONTEND_MQTT = {
    .name = "mqtt",
    .protocol = PROTOCOL_MQTT,
    .start = mqtt_start,
    .open = mqtt_open,
    .feed = mqtt_feed,
    .sees_progress = true,    // a large packet on a slow line is no silence
    .hears_last_words = true, // a DISCONNECT cancels the will
    .input_ended = mqtt_input_ended,
    .refuse = mqtt_refuse_upload,
    .waits_for_cluster = mqtt_waits_for_cluster,
    .peek = mqtt_peek,
    .sent = mqtt_sent,
    .is_idle = mqtt_is_idle,
    .deadline = mqtt_deadline,
    .tick = mqtt_tick,
    .close = mqtt_close,
};
