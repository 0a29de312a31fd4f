// The deliveries of QoS 1 that a client has not acknowledged. Their packet ids are consecutive.
#pragma once

#include "proto/model/events/version_vector.h"

enum { WINDOW_DELIVERIES_MAX = 1024 };

// Zero-initialised is empty. An empty window owns no memory.
struct window {
    struct buffer places; // from the oldest open delivery on, after `first` finished ones
    uint32_t first;
    uint16_t first_packet_id; // less 1
    uint16_t open_count;
    uint16_t retained_count; // of these, the values that were not read from the tail
};

void window_deinit(struct window *window);

bool window_is_full(const struct window *window, uint16_t receive_max);

// Returns the packet id that the next delivery gets.
uint16_t window_next_id(const struct window *window);

// The id is none for a retained value. ERR_MEMORY.
int window_add(struct window *window, struct event_id id) MUST_CHECK;

// Returns false if no open delivery has this packet id.
bool window_finish(struct window *window, uint16_t packet_id);

// Lowers the cursor to below all open deliveries.
void window_lower(const struct window *window, struct version_vector *cursor);
