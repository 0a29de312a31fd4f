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
};

// Zero-initialised: the defaults.
struct mqtt_settings {
    enum mqtt_openness openness;
    struct mqtt_shared *shared; // NULL: the node has one loop
};
