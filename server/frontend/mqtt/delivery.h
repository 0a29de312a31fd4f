// The way from the log to the client. A connection has one tail for all its filters, so that it has
// one cursor, and one order across topics.
#pragma once

#include "server/frontend/mqtt/device.h"

// The connection begins, with the filters that the session has. ERR_MEMORY.
int delivery_begin(struct device *device) MUST_CHECK;

// Stops all reads. The filters keep their positions.
void delivery_end(struct device *device);

// Filters were added or removed. `end` has the events that the new ones need not.
void delivery_change_filters(struct device *device, const struct version_vector *end);

// The cursor has gone back from `before`, or filters have got other positions.
void delivery_rewind(struct device *device, const struct version_vector *before);

// Returns false if the item is for another request.
bool delivery_take_item(struct device *device, struct session_item *item);

void delivery_take_puback(struct device *device, uint16_t packet_id);

// Opens the reads that are due, and sends events while *work lasts, which it lowers. Returns
// whether the session may have new items.
bool delivery_advance(struct device *device, int64_t *work);
