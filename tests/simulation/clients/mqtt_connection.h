// A client's connection in MQTT 5 or 3.1.1: packets out, packets in.
#pragma once

#include "proto/base/err.h"
#include "tests/simulation/harness/world.h"

enum control_type {
    CONTROL_CONNECT = 1,
    CONTROL_CONNACK,
    CONTROL_PUBLISH,
    CONTROL_PUBACK,
    CONTROL_PUBREC,
    CONTROL_PUBREL,
    CONTROL_PUBCOMP,
    CONTROL_SUBSCRIBE,
    CONTROL_SUBACK,
    CONTROL_UNSUBSCRIBE,
    CONTROL_UNSUBACK,
    CONTROL_PINGREQ,
    CONTROL_PINGRESP,
    CONTROL_DISCONNECT,
};

enum { CONTROL_FAILURE = 0x80 }; // the lowest reason code of a failure

// The options of a filter, beside its QoS. Only MQTT 5 has them.
enum { FILTER_KEEPS_RETAIN_FLAG = 0x08, FILTER_WITHOUT_RETAINED = 0x20 };

struct control_message {
    struct bytes topic;
    struct bytes payload;
    uint8_t qos;
    bool is_retained;
    bool is_repeat;
};

// The views are valid until `take` returns.
struct control_packet {
    enum control_type type;
    uint16_t id;
    uint8_t code;     // in SUBACK that of the first filter; a refusal of 3.1.1 is CONTROL_FAILURE
    bool has_session; // CONNACK
    struct control_message message;
};

struct control_connect {
    struct bytes client_id;
    struct bytes password; // empty: none
    bool is_clean;
    uint16_t keep_alive_s;
    struct control_message will; // an empty topic: none
    // Only in MQTT 5.
    uint32_t session_expiry_s;
    uint32_t will_delay_s;
    uint16_t receive_max; // 0: the default
};

struct mqtt_connection {
    struct endpoint endpoint;
    struct world *world;
    bool is_version_5;
    // May send, and close the connection.
    void (*take)(struct mqtt_connection *connection, const struct control_packet *packet);
    // The connection has ended, and is closed. `was_cut`: by the network, not by the node.
    void (*closed)(struct mqtt_connection *connection, bool was_cut);
    struct buffer in;
    unsigned machine;
    uint32_t life; // of the machine, when the connection began
};

// The owner sets `world`, the version and the callbacks in a zeroed struct. The machine must be up.
void mqtt_connection_open(struct mqtt_connection *connection, unsigned machine,
                          const struct control_connect *connect);
void mqtt_connection_close(struct mqtt_connection *connection); // `closed` is not called
void mqtt_connection_deinit(struct mqtt_connection *connection);

static inline bool mqtt_connection_is_open(const struct mqtt_connection *connection)
{
    return connection->endpoint.connection;
}

// Whether the process that accepted the connection still runs.
bool mqtt_connection_has_node(const struct mqtt_connection *connection);

// These need an open connection.
void mqtt_connection_publish(struct mqtt_connection *connection,
                             const struct control_message *message, uint16_t id);
void mqtt_connection_subscribe(struct mqtt_connection *connection, const char *filter,
                               uint8_t options, uint16_t id);
void mqtt_connection_unsubscribe(struct mqtt_connection *connection, const char *filter,
                                 uint16_t id);
// Sends a packet that has at most an id. 0: it has none.
void mqtt_connection_send(struct mqtt_connection *connection, enum control_type type, uint16_t id);
