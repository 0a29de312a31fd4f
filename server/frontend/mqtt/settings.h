// The configuration of MQTT; see docs/configuration.md. It outlives the connections.
#pragma once

enum mqtt_openness {
    MQTT_LOCAL, // other machines only when clients need a token
    MQTT_OPEN,
    MQTT_OFF,
};

// Zero-initialised: the defaults.
struct mqtt_settings {
    enum mqtt_openness openness;
};
