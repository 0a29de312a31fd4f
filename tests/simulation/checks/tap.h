// Listens to one side of a link between members: chunks go out only against credit, and
// without removed events.
#pragma once

#include "proto/base/bytes.h"

struct world;

enum { TAP_FRONT = 32 }; // bytes of a frame that are looked at

struct tap_stream {
    uint8_t front[TAP_FRONT];
    size_t front_length;
    size_t left; // of the frame, not looked at
    size_t length;
    struct buffer message; // whole, if it is told or decoded
};

// Zero-initialised listens from the first byte on.
struct tap {
    unsigned machine; // on whose side
    unsigned other;
    struct tap_stream in;
    struct tap_stream out;
    int64_t opened_ns;        // when it first sent something
    uint64_t granted;         // beyond the first window
    uint64_t sent;            // bytes of chunks
    uint64_t policies_serial; // of the last changes that it has received
    struct buffer policies;   // those changes
    bool has_received_hello;
    bool has_received_proof;
};

void tap_deinit(struct tap *tap);
void tap_sends(struct tap *tap, struct world *world, struct bytes bytes);
void tap_receives(struct tap *tap, struct world *world, struct bytes bytes);
