// A device behaves like a common client library. It has one connection at a time, resends its open
// messages in order if its session lasts, and announces itself with a retained birth message that
// replaces its retained will. It reuses packet ids at once, also for equal messages. A connection
// that it abandons stays open, and the device reads nothing from it but its end.
#include "tests/simulation/clients/devices.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/model/access/token.h"
#include "tests/simulation/checks/check_serving.h"
#include "tests/simulation/clients/device_state.h"
#include "tests/simulation/clients/tokens.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    RANDOM_SALT = 0xde71ce,
    GUESTS = 2,      // in a run with tokens
    FILTER_ID = 100, // the packet id of a request about the first filter
    SESSION_EXPIRY_S = 7 * 24 * 3600,
    PATIENCE_MS = 6000, // then the device gives the connection up
    RESTING_THINK_MS = 50,
};

static unsigned below(struct device *device, unsigned bound)
{
    return (unsigned)random_below(&device->all->random, bound);
}

static bool chance(struct device *device, unsigned percent)
{
    return below(device, 100) < percent;
}

int64_t device_waiting_since_ns(const struct device_connection *connection)
{
    const struct device *device = connection->device;
    if (!connection->is_accepted) {
        return connection->began_ns;
    }
    int64_t since_ns = connection->pinged_ns != 0 ? connection->pinged_ns : INT64_MAX;
    for (unsigned i = 0; i < device->flights_count; i++) {
        since_ns = MIN(since_ns, device->flights[i].sent_ns);
    }
    for (unsigned i = 0; i < DEVICE_FILTERS_COUNT; i++) {
        const struct filter_request *request = &connection->requests[i];
        since_ns = request->type != 0 ? MIN(since_ns, request->sent_ns) : since_ns;
    }
    return since_ns;
}

// --- Requests ----------------------------------------------------------------------------------

static void send_flight(struct device *device, struct flight *flight, bool is_repeat)
{
    struct mqtt_connection *mqtt = &device->connection->mqtt;
    struct control_message message = {.topic = bytes_of_text(DEVICE_TOPICS[flight->topic]),
                                      .qos = 1,
                                      .is_retained = true,
                                      .is_repeat = is_repeat};
    flight->sent_ns = device_now_ns(device);
    if (flight->is_released) {
        mqtt_connection_send(mqtt, CONTROL_PUBREL, flight->id);
        return;
    }
    if (flight->message != NO_MESSAGE) {
        message = device_book_send(device_book_of(device), flight->message, mqtt->machine);
    }
    mqtt_connection_publish(mqtt, &message, flight->id);
}

static struct flight *find_flight(struct device *device, uint16_t id)
{
    for (unsigned i = 0; i < device->flights_count; i++) {
        if (device->flights[i].id == id) {
            return &device->flights[i];
        }
    }
    return NULL;
}

static void begin_flight(struct device *device, uint32_t message, uint8_t topic)
{
    assert(device->flights_count < FLIGHTS_MAX);
    struct flight flight = {.message = message, .topic = topic, .id = 1};
    while (find_flight(device, flight.id)) {
        flight.id++;
    }
    device->flights[device->flights_count] = flight;
    send_flight(device, &device->flights[device->flights_count++], false);
}

static void publish(struct device *device, struct device_message message)
{
    struct mqtt_connection *mqtt = &device->connection->mqtt;
    message.device = device->index;
    uint32_t number = device_book_add(device_book_of(device), message);
    if (message.qos > 0) {
        begin_flight(device, number, message.topic);
        return;
    }
    struct control_message sent = device_book_send(device_book_of(device), number, mqtt->machine);
    mqtt_connection_publish(mqtt, &sent, 0);
}

static void publish_some(struct device *device)
{
    while (device->flights_count < FLIGHTS_MAX - 1) {
        uint8_t topic = (uint8_t)below(device, TOPIC_STATUS_FIRST);
        bool is_retained = topic >= TOPICS_PLAIN && chance(device, 70);
        if (is_retained && chance(device, 8)) {
            begin_flight(device, NO_MESSAGE, topic);
        } else {
            publish(device, (struct device_message){.topic = topic,
                                                    .qos = (uint8_t)below(device, 3),
                                                    .is_retained = is_retained});
        }
        if (!chance(device, 35)) {
            return;
        }
    }
}

static bool is_destructive(const struct filter_request *request)
{
    return request->type == CONTROL_UNSUBSCRIBE ||
           (request->type == CONTROL_SUBSCRIBE && (request->options & 3) == 0);
}

static void change_filter(struct device *device, enum control_type type)
{
    struct device_connection *connection = device->connection;
    unsigned filter = below(device, DEVICE_FILTERS_COUNT);
    struct filter_request *request = &connection->requests[filter];
    const char *text = DEVICE_FILTERS[filter].text;
    if (request->type != 0) {
        return;
    }
    unsigned options = chance(device, 15) ? 0 : 1 + below(device, 2);
    options |= device->is_version_5 && chance(device, 30) ? FILTER_KEEPS_RETAIN_FLAG : 0;
    options |= device->is_version_5 && chance(device, 15) ? FILTER_WITHOUT_RETAINED : 0;
    *request = (struct filter_request){type, (uint8_t)options, device_now_ns(device)};
    if (is_destructive(request)) {
        session_view_doubt(&device->view, filter);
    }
    world_trace(device->all->world, type == CONTROL_SUBSCRIBE ? "subscribe" : "unsubscribe",
                device->index, filter, options);
    if (type == CONTROL_SUBSCRIBE) {
        session_view_ask(&device->view, filter);
        mqtt_connection_subscribe(&connection->mqtt, text, request->options,
                                  (uint16_t)(FILTER_ID + filter));
    } else {
        mqtt_connection_unsubscribe(&connection->mqtt, text, (uint16_t)(FILTER_ID + filter));
    }
}

static void acknowledge_deliveries(struct device_connection *connection)
{
    for (unsigned i = 0; i < connection->unacked_count; i++) {
        mqtt_connection_send(&connection->mqtt, CONTROL_PUBACK, connection->unacked[i]);
    }
    connection->unacked_count = 0;
}

// --- Leaving -----------------------------------------------------------------------------------

// Whether the node may yet serve a request of this connection that takes a subscription back.
static bool may_destroy(const struct device_connection *connection)
{
    bool has_request = connection->is_clean && !connection->is_accepted;
    for (unsigned i = 0; i < DEVICE_FILTERS_COUNT; i++) {
        has_request |= is_destructive(&connection->requests[i]);
    }
    return has_request && mqtt_connection_is_open(&connection->mqtt) &&
           mqtt_connection_has_node(&connection->mqtt);
}

static bool has_doubts(const struct device *device)
{
    LIST_FOR_EACH(&device->connections, link)
    {
        const struct device_connection *other = container_of(link, struct device_connection, link);
        if (other != device->connection && may_destroy(other)) {
            return true;
        }
    }
    return false;
}

static void go_offline(struct device *device)
{
    struct world *world = device->all->world;
    schedule_clear(&world->schedule, &device->connection->ping);
    if (device->connection->is_accepted) {
        session_view_disconnect(&device->view);
    }
    if (!device->connection->is_lasting) {
        device->flights_count = 0;
    }
    device->connection = NULL;
    bool stays_long = !device->all->is_resting && chance(device, 15);
    unsigned ms = stays_long ? 50 * world->options.device_think_ms : chance(device, 50) ? 5 : 300;
    schedule_set(&world->schedule, &device->next, world_after_ms(world, 1 + below(device, ms)));
}

enum departure { DEPARTURE_ORDERLY, DEPARTURE_CLOSE, DEPARTURE_SILENT };

// Only the end of a connection tells that its open requests are over.
static void leave(struct device *device, enum departure departure)
{
    struct device_connection *connection = device->connection;
    departure = may_destroy(connection) ? DEPARTURE_SILENT : departure;
    world_trace(device->all->world, "device leaves", device->index, departure, 0);
    if (departure == DEPARTURE_ORDERLY) {
        mqtt_connection_send(&connection->mqtt, CONTROL_DISCONNECT, 0);
        device->due_will = NO_MESSAGE;
    }
    if (departure != DEPARTURE_SILENT) {
        mqtt_connection_close(&connection->mqtt);
    }
    go_offline(device);
}

static void on_closed(struct mqtt_connection *mqtt, bool was_cut)
{
    struct device_connection *connection = container_of(mqtt, struct device_connection, mqtt);
    struct device *device = connection->device;
    if (connection == device->connection) {
        world_trace(mqtt->world, "device is closed", device->index, mqtt->machine, was_cut);
        if (!was_cut) {
            serving_check_end(connection);
        }
        go_offline(device);
    }
}

// --- Answers -----------------------------------------------------------------------------------

static void take_connack(struct device *device, const struct control_packet *packet)
{
    struct device_connection *connection = device->connection;
    if (packet->code >= CONTROL_FAILURE) {
        serving_check_refusal(connection, "refuses the CONNECT of");
        leave(device, DEPARTURE_CLOSE);
        return;
    }
    if (connection->is_clean && packet->has_session) {
        world_violation(device->all->world, "mqtt", "device %u gets a session after a clean start",
                        device->index);
    }
    connection->is_accepted = true;
    session_view_connect(&device->view, connection->mqtt.machine, connection->is_clean,
                         connection->is_lasting);
    bool is_judged =
        !device->view.has_strayed ||
        health_are_all_sound(device->all->world, device->machine, device_now_ns(device));
    device->due_will = is_judged ? connection->will : NO_MESSAGE;
    for (unsigned i = 0; i < device->flights_count; i++) {
        send_flight(device, &device->flights[i], true);
    }
    bool has_birth = false;
    for (unsigned i = 0; i < device->flights_count; i++) {
        has_birth |= device->flights[i].topic >= TOPIC_STATUS_FIRST;
    }
    if (device->has_will && !has_birth) {
        publish(device, (struct device_message){.topic = TOPIC_STATUS_FIRST + device->index,
                                                .qos = 1,
                                                .is_retained = true,
                                                .role = MESSAGE_BIRTH});
    }
    for (unsigned i = 0; i < 2 && (!packet->has_session || chance(device, 30)); i++) {
        change_filter(device, CONTROL_SUBSCRIBE);
    }
}

// Returns false if the device has not asked for this answer.
static bool take_ack(struct device *device, const struct control_packet *packet)
{
    struct device_connection *connection = device->connection;
    struct flight *flight = find_flight(device, packet->id);
    if (!flight) {
        return false;
    }
    bool is_twice =
        flight->message != NO_MESSAGE && device_book_of(device)->messages[flight->message].qos == 2;
    enum control_type expected = !is_twice             ? CONTROL_PUBACK
                                 : flight->is_released ? CONTROL_PUBCOMP
                                                       : CONTROL_PUBREC;
    if (packet->type != expected) {
        return false;
    }
    if (!flight->is_released && packet->code >= CONTROL_FAILURE) {
        serving_check_refusal(connection, "refuses a message of");
    } else if (expected == CONTROL_PUBACK) { // a PUBREC may be for an earlier connection's attempt
        serving_check_right(connection, flight->topic, true, (struct instant){flight->sent_ns});
    }
    if (!flight->is_released && flight->message != NO_MESSAGE) {
        device_book_answer(device_book_of(device), flight->message, device->machine, packet->code);
    }
    if (expected == CONTROL_PUBREC && packet->code < CONTROL_FAILURE) {
        flight->is_released = true;
        send_flight(device, flight, false);
    } else if (expected == CONTROL_PUBCOMP && flight->topic < TOPICS_PLAIN &&
               !device->all->is_resting && chance(device, 40)) {
        device_book_renew(device_book_of(device), flight->message);
        flight->is_released = false;
        send_flight(device, flight, false);
    } else {
        struct flight *end = device->flights + --device->flights_count;
        memmove(flight, flight + 1, (size_t)(end - flight) * sizeof *flight);
    }
    return true;
}

// Likewise.
static bool take_filter_ack(struct device *device, const struct control_packet *packet)
{
    struct device_connection *connection = device->connection;
    unsigned filter = packet->id - (unsigned)FILTER_ID;
    if (filter >= DEVICE_FILTERS_COUNT || connection->requests[filter].type + 1 != packet->type) {
        return false;
    }
    uint8_t options = connection->requests[filter].options;
    if (packet->code >= CONTROL_FAILURE) {
        serving_check_refusal(connection, "refuses a filter of");
    } else if (packet->type == CONTROL_UNSUBACK) {
        session_view_unsubscribe(&device->view, filter);
    } else if (packet->code != MIN(options & 3, 1)) {
        return false;
    } else if (!device->is_guest) { // it may lose its rights
        struct world *world = device->all->world;
        const bool is_misdated = device_book_has_record_ahead(
            device_book_of(device), device->index, world->machines[connection->mqtt.machine]);
        if (is_misdated) {
            exception_note(world, EXCEPTION_CLOCK_AHEAD);
        }
        session_view_subscribe(&device->view, filter,
                               packet->code == 1 && !has_doubts(device) && !is_misdated,
                               !(options & FILTER_WITHOUT_RETAINED));
    }
    connection->requests[filter].type = 0;
    return true;
}

static void take_delivery(struct device *device, const struct control_packet *packet)
{
    struct device_connection *connection = device->connection;
    struct world *world = device->all->world;
    uint8_t topic;
    uint32_t number;
    if (!device_book_identify(device_book_of(device), &packet->message, &topic, &number)) {
        return;
    }
    world_trace(world, "delivery", device->index, number, packet->message.qos);
    serving_check_right(connection, topic, false,
                        world_after(world, -network_delay_ns(&connection->mqtt.endpoint)));
    session_view_receive(&device->view, &packet->message, topic, number);
    if (packet->message.qos == 0) {
        return;
    }
    if (device->receive_max != 0 && connection->unacked_count == device->receive_max) {
        world_violation(world, "mqtt", "m%u exceeds the Receive Maximum %u of device %u",
                        device->machine, device->receive_max, device->index);
    }
    connection->unacked[connection->unacked_count++] = packet->id;
    if (!device->acks_late || device->all->is_resting || connection->unacked_count == UNACKED_MAX) {
        acknowledge_deliveries(connection);
    }
}

static void on_packet(struct mqtt_connection *mqtt, const struct control_packet *packet)
{
    struct device_connection *connection = container_of(mqtt, struct device_connection, mqtt);
    struct device *device = connection->device;
    if (connection != device->connection) {
        return;
    }
    bool is_expected = connection->is_accepted != (packet->type == CONTROL_CONNACK);
    serving_check_wait(connection);
    if (packet->type != CONTROL_PUBLISH && packet->type != CONTROL_PINGRESP) {
        world_trace(mqtt->world, "packet", device->index, packet->type,
                    packet->type == CONTROL_CONNACK ? packet->has_session : packet->id);
    }
    if (is_expected && packet->type == CONTROL_CONNACK) {
        take_connack(device, packet);
    } else if (is_expected && packet->type == CONTROL_PUBLISH) {
        take_delivery(device, packet);
    } else if (packet->type == CONTROL_SUBACK || packet->type == CONTROL_UNSUBACK) {
        is_expected = is_expected && take_filter_ack(device, packet);
    } else if (packet->type == CONTROL_PINGRESP) {
        is_expected = is_expected && connection->pinged_ns != 0;
        connection->pinged_ns = 0;
    } else if (is_expected && packet->type != CONTROL_DISCONNECT) {
        is_expected = take_ack(device, packet);
    }
    if (!is_expected) {
        world_violation(mqtt->world, "mqtt",
                        "device %u gets an unexpected packet of type %u, id %u, code %#x from m%u",
                        device->index, packet->type, packet->id, packet->code, mqtt->machine);
    }
}

// --- Life --------------------------------------------------------------------------------------

// The node's keep-alive timer needs a packet, even while an earlier PINGREQ is open.
static void on_ping(struct happening *happening)
{
    struct device_connection *connection = container_of(happening, struct device_connection, ping);
    struct device *device = connection->device;
    struct world *world = device->all->world;
    serving_check_wait(connection);
    if (device_waiting_since_ns(connection) < device_now_ns(device) - duration_ms(PATIENCE_MS).ns) {
        leave(device, DEPARTURE_CLOSE);
        return;
    }
    if (connection->is_accepted && connection->pinged_ns == 0) {
        connection->pinged_ns = device_now_ns(device);
        mqtt_connection_send(&connection->mqtt, CONTROL_PINGREQ, 0);
    }
    schedule_set(&world->schedule, happening, world_after_ms(world, 800 * device->keep_alive_s));
}

static void connection_free(struct device_connection *connection)
{
    schedule_clear(&connection->mqtt.world->schedule, &connection->ping);
    mqtt_connection_deinit(&connection->mqtt);
    list_remove(&connection->link);
    free(connection);
}

static void free_ended(struct device *device)
{
    LIST_FOR_EACH(&device->connections, link)
    {
        struct device_connection *connection = container_of(link, struct device_connection, link);
        if (connection != device->connection && (!mqtt_connection_is_open(&connection->mqtt) ||
                                                 !mqtt_connection_has_node(&connection->mqtt))) {
            connection_free(connection);
        }
    }
}

static void send_connect(struct device *device)
{
    struct device_connection *connection = device->connection;
    char password[TOKEN_TEXT_LENGTH + 1] = "";
    if (device->token) {
        token_format(device->token->bytes, password);
    }
    struct control_connect connect = {
        .client_id = bytes_of_text(DEVICE_IDS[device->index]),
        .password = bytes_of_text(password),
        .is_clean = connection->is_clean,
        .keep_alive_s = device->keep_alive_s,
        .session_expiry_s = connection->is_lasting ? SESSION_EXPIRY_S : 0,
        .will_delay_s = device->will_delay_s,
        .receive_max = device->receive_max,
    };
    if (device->has_will) {
        const struct device_message will = {.device = device->index,
                                            .topic = TOPIC_STATUS_FIRST + device->index,
                                            .qos = (uint8_t)below(device, 3),
                                            .is_retained = true,
                                            .role = MESSAGE_WILL};
        connection->will = device_book_add(device_book_of(device), will);
        connect.will = device_book_send(device_book_of(device), connection->will, device->machine);
    }
    mqtt_connection_open(&connection->mqtt, device->machine, &connect);
}

static void connect_somewhere(struct device *device)
{
    struct world *world = device->all->world;
    unsigned machine = chance(device, 30) ? device->machine : below(device, world->machines_count);
    if (!world->machines[machine]->is_up) {
        return;
    }
    device_book_of(device)->moves[device->index] += machine != device->machine;
    device_book_of(device)->machines[device->index] = device->machine = machine;
    device->due_will = NO_MESSAGE;
    if (device->is_guest && (!device->token || chance(device, 10))) {
        device->token = tokens_lend(world->tokens);
    }
    bool is_clean = !device->is_persistent || (!device->all->is_resting && chance(device, 6));
    struct device_connection *connection = memory_new(1, sizeof *connection);
    *connection = (struct device_connection){
        .mqtt = {.endpoint.is_guest = device->is_guest,
                 .world = world,
                 .is_version_5 = device->is_version_5,
                 .take = on_packet,
                 .closed = on_closed},
        .device = device,
        .ping.happen = on_ping,
        .is_clean = is_clean,
        .is_lasting = device->is_persistent && (device->is_version_5 || !is_clean),
        .will = NO_MESSAGE,
        .began_ns = device_now_ns(device),
    };
    list_init(&connection->link);
    list_append(&device->connections, &connection->link);
    device->connection = connection;
    session_view_approach(&device->view, machine);
    if (is_clean) {
        session_view_doubt_all(&device->view);
        device->flights_count = 0;
    }
    for (unsigned i = 0; i < device->flights_count; i++) {
        if (device->flights[i].message != NO_MESSAGE && !device->flights[i].is_released) {
            device_book_carry(device_book_of(device), device->flights[i].message,
                              world->machines[machine]);
        }
    }
    world_trace(world, "connect", device->index, machine, is_clean + 2U * connection->is_lasting);
    send_connect(device);
    on_ping(&connection->ping);
}

static void act(struct device *device)
{
    unsigned dice = below(device, 100);
    if (below(device, 1000) < device->moves_per_mille) {
        if (device->connection->is_accepted && chance(device, 50)) {
            publish_some(device); // so that it leaves before the answers
        }
        leave(device, (enum departure)below(device, DEPARTURE_SILENT + 1));
    } else if (device->connection->is_accepted && dice < 8) {
        change_filter(device, dice < 2 ? CONTROL_UNSUBSCRIBE : CONTROL_SUBSCRIBE);
    } else if (device->connection->is_accepted) {
        publish_some(device);
    }
}

static void on_next(struct happening *happening)
{
    struct device *device = container_of(happening, struct device, next);
    struct world *world = device->all->world;
    bool is_resting = device->all->is_resting;
    unsigned think_ms = is_resting ? RESTING_THINK_MS : world->options.device_think_ms;
    free_ended(device);
    if (device->connection) {
        acknowledge_deliveries(device->connection);
    }
    if (!is_resting || (!device->connection && !device->stays_away)) {
        schedule_set(&world->schedule, happening,
                     world_after_ms(world, 1 + below(device, 2 * think_ms)));
    }
    if (!device->connection && !device->stays_away) {
        connect_somewhere(device);
    } else if (device->connection && device->stays_away) {
        leave(device, chance(device, 50) ? DEPARTURE_CLOSE : DEPARTURE_SILENT);
    } else if (device->connection && !is_resting) {
        act(device);
    }
}

static void choose_kind(struct device *device)
{
    static const unsigned MOVES_PER_MILLE[] = {5, 30, 60, 150};
    device->is_version_5 = chance(device, 65);
    device->is_persistent = chance(device, 70);
    device->is_guest = device->all->world->options.access && device->index < GUESTS;
    device->has_will = chance(device, device->is_guest ? 30 : 70);
    device->acks_late = chance(device, 40);
    device->keep_alive_s = (uint16_t)(1 + below(device, KEEP_ALIVE_S_MAX));
    device->moves_per_mille = MOVES_PER_MILLE[below(device, 4)];
    if (device->is_version_5) {
        device->receive_max = (uint16_t)(chance(device, 50) ? 1 + below(device, 4) : 0);
        device->will_delay_s = chance(device, 50) ? 1 + below(device, WILL_DELAY_S_MAX) : 0;
    }
}

struct devices *devices_new(struct world *world)
{
    struct devices *devices = memory_new(1, sizeof *devices);
    devices->world = world;
    random_init(&devices->random, world->options.seed ^ RANDOM_SALT);
    for (uint8_t i = 0; i < DEVICES; i++) {
        struct device *device = &devices->devices[i];
        *device = (struct device){.all = devices,
                                  .index = i,
                                  .next.happen = on_next,
                                  .machine = i % world->machines_count,
                                  .due_will = NO_MESSAGE,
                                  .view = {.book = world->device_book, .device = i}};
        list_init(&device->connections);
        choose_kind(device);
    }
    return devices;
}

void devices_free(struct devices *devices)
{
    for (unsigned i = 0; i < DEVICES; i++) {
        struct device *device = &devices->devices[i];
        schedule_clear(&devices->world->schedule, &device->next);
        LIST_FOR_EACH(&device->connections, link)
        {
            connection_free(container_of(link, struct device_connection, link));
        }
        session_view_deinit(&device->view);
    }
    free(devices);
}

static void set_resting(struct devices *devices, bool is_resting)
{
    struct world *world = devices->world;
    devices->is_resting = is_resting;
    for (unsigned i = 0; i < DEVICES && world->options.devices; i++) {
        struct device *device = &devices->devices[i];
        device->stays_away = is_resting && (device->is_guest || chance(device, 15));
        schedule_set(&world->schedule, &device->next, world_after_ms(world, 1 + i));
    }
}

void devices_start(struct devices *devices)
{
    set_resting(devices, false);
}

void devices_stop(struct devices *devices)
{
    if (!devices->is_resting) {
        set_resting(devices, true);
    }
}
