// The configuration of MQTT; see docs/configuration.md. It outlives the connections.
#pragma once

#include <stdatomic.h>

enum mqtt_openness {
    MQTT_LOCAL, // other machines only when clients need a token
    MQTT_OPEN,
    MQTT_OFF,
};

enum { MQTT_ENDING_BUCKETS = 1024 };

// The state that all loops share.
struct mqtt_shared {
    atomic_uint ending[MQTT_ENDING_BUCKETS]; // the devices whose last record is due, by their key
    atomic_uint registering[MQTT_ENDING_BUCKETS]; // likewise, for their first record
    atomic_uint first_mark; // the brokers of one run have consecutive marks; 0: not drawn yet
    atomic_uint brokers_count;
};

// Zero-initialised: the defaults.
struct mqtt_settings {
    enum mqtt_openness openness;
    struct mqtt_shared *shared; // NULL: the node has one loop
};
