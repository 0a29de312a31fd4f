// What the configuration says about HTTP; see docs/configuration.md. It outlives the connections.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { HTTP_NAMES_MAX = 16 };

enum http_openness {
    HTTP_LOCAL, // other machines only when clients need a token
    HTTP_OPEN,
    HTTP_OFF,
};

// Zero-initialised: the defaults.
struct http_settings {
    enum http_openness openness;
    const char *origins[HTTP_NAMES_MAX]; // "https://shop.example": pages that may come in
    unsigned origins_count;
    const char *names[HTTP_NAMES_MAX]; // "db1.example": of this node, without a port
    unsigned names_count;
    const char *advertised; // "db1.example:3000": one more name; NULL or "": none
    bool keeps_traceparent;

    uint64_t memory_budget_bytes; // for /metrics
};
