// Reads the records of a device's session, and acts on those of its other connections.
#pragma once

#include "server/frontend/mqtt/device.h"

// A copy of a record.
struct held_record {
    struct list_node link;
    struct session_record record;
    size_t length;
    uint8_t event[];
};

// Copies a sound record. The caller frees the result. NULL: no memory.
struct held_record *held_record_new(const struct mqtt_event *read);

void records_deinit(struct device *device);

// Reads the session's records, if that has not begun. Returns whether all of them are held.
bool records_load(struct device *device);

// Returns false if the item is for another request.
bool records_take_item(struct device *device, struct session_item *item);

// Takes a record of the session from the load or from the watcher.
void records_take(struct device *device, const struct mqtt_event *read);

// Returns the held record after this one, the newest for NULL, and NULL after the oldest.
const struct session_record *records_next_held(const struct device *device,
                                               const struct session_record *record);

// Takes over the filters of the held records that the device's login may continue, or discards
// them. It keeps the witnesses of this node's record. Then it holds no records. ERR_MEMORY.
int records_absorb(struct device *device, bool resumes) MUST_CHECK;

// Continues the packet ids of that record. ERR_MEMORY.
int records_inherit_window(struct device *device, const struct session_record *record) MUST_CHECK;

// Whether the device's first record is stored, and it has the receipts that its predecessor at this
// node has stored before that record.
bool records_catch_up(struct device *device);

// Whether records are held, and the device's own first record is not on its way.
bool records_can_judge(const struct device *device);

// Acts on the held records, if it can.
void records_judge(struct device *device);
