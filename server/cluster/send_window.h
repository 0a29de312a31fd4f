// Limits the chunks in flight on a link to what it delivers in a fraction of a second.
#pragma once

#include "proto/base/instant.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    SEND_WINDOW_BYTES_MIN = 64 * 1024,
    SEND_WINDOW_PERIOD_MS_MIN = 250,
};

// A zero-initialised struct is the window of a new link.
struct send_window {
    uint64_t in_flight_bytes;
    uint64_t delivered_bytes[2]; // in the current period, and in the one before
    struct instant period_at;    // when the current period began

    // The round trip of the last frame that had few bytes ahead of it, with the receiver's commit.
    struct duration round_trip;
    struct duration round_trip_min; // of the link's life; 0: unknown
    bool is_receiver_slow;          // it says that its disk is; the caller sets this
    bool is_draining;               // until the next such frame

    // One frame at a time is timed.
    struct instant probe_at;
    bool is_probe_first;  // it had few bytes ahead of it
    uint64_t probe_bytes; // in flight up to the end of that frame
};

// The bytes that may be in flight. The last frame may exceed them.
uint64_t send_window_bytes(const struct send_window *window, struct instant now);

static inline bool send_window_is_open(const struct send_window *window, struct instant now)
{
    return window->in_flight_bytes < send_window_bytes(window, now);
}

void send_window_note_sent(struct send_window *window, uint64_t bytes, struct instant now);

// The receiver has returned credit. More than is in flight is ignored.
void send_window_note_credit(struct send_window *window, uint64_t bytes, struct instant now);
