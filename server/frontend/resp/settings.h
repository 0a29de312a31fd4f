// The configuration of the Redis protocol; see docs/configuration.md. It outlives the connections.
#pragma once

enum resp_openness {
    RESP_LOCAL, // other machines only when clients need a token
    RESP_OPEN,
    RESP_OFF,
};

// Zero-initialised: the defaults.
struct resp_settings {
    enum resp_openness openness;
};
