// A witness is a connection that has left an exchange of QoS 2 open, or may have ended the exchange
// of an earlier connection. The witnesses' last receipts tell whether a message is a repeat. A node
// has one record of a session, so that record also keeps the node's earlier witnesses.
#pragma once

#include "server/frontend/mqtt/device.h"

// Keeps the witnesses of this node's record, which the device will replace. ERR_MEMORY.
int witnesses_take_over(struct records *records, const struct session_record *record) MUST_CHECK;

// Sets `is_witness`, `witnesses` and `forgotten` of the device's next record.
void witnesses_describe(struct device *device, uint64_t now_ms, struct session_record *record);

// The evidence about one RECORD_REPEAT. A zeroed struct holds no evidence.
struct testimony {
    struct event_id taken; // the latest connection that has taken such a message and left it open
    struct event_id ended; // the latest connection that may have ended such an exchange
};

// Adds the witnesses of a session's record that came before the repeat.
void testimony_add(struct testimony *testimony, const struct session_record *record,
                   const struct session_record *repeat);

// Whether an earlier connection has taken this very message, if all records have been added.
static inline bool testimony_proves_repeat(const struct testimony *testimony)
{
    return event_id_compare(testimony->taken, testimony->ended) > 0;
}
