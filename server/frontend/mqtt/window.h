// The deliveries of QoS 1 that a client has not acknowledged. Their packet ids are consecutive.
#pragma once

#include "proto/model/mqtt/session_record.h"

enum { WINDOW_DELIVERIES_MAX = 1024 };

// Zero-initialised is empty. An empty window owns no memory.
struct mqtt_window {
    struct buffer places; // from the oldest open delivery on, after `first` finished ones
    uint32_t first;
    uint16_t first_packet_id; // less 1
    uint16_t open_count;
    uint16_t inherited_count; // of these, those that only an earlier connection has sent
    uint16_t retained_count;  // of these, the values that were not read from the tail
};

void window_deinit(struct mqtt_window *window);

// Takes over the open deliveries of a record. They keep their packet ids when they are sent again.
// ERR_MEMORY.
int window_inherit(struct mqtt_window *window, const struct session_record *record) MUST_CHECK;

// Appends the record's `deliveries`. ERR_MEMORY.
int window_encode(const struct mqtt_window *window, struct buffer *out) MUST_CHECK;

// Gives up the inherited deliveries. If one of their events still comes, it gets a new packet id.
void window_drop_inherited(struct mqtt_window *window);

// Returns the packet id for a delivery, or 0 if it must wait. A retained value has a zero `id`.
uint16_t window_find_id(struct mqtt_window *window, struct event_id id, uint16_t receive_max,
                        bool *is_repeat_out);

// Notes that the delivery is sent with that packet id. ERR_MEMORY.
int window_add(struct mqtt_window *window, struct event_id id, uint16_t packet_id) MUST_CHECK;

// Returns false if no open delivery has this packet id.
bool window_finish(struct mqtt_window *window, uint16_t packet_id);

// Lowers the cursor to below all open deliveries.
void window_lower(const struct mqtt_window *window, struct version_vector *cursor);
