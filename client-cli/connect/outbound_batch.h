// The events that the outbound loop has collected for one write to its sink.
#pragma once

#include "client-cli/connect/run.h"
#include "proto/base/limits.h"

// The earlier batches of an open transaction. Their events are no longer in memory.
struct uncommitted {
    size_t count; // 0: no transaction is open
    size_t ignored;
    struct weir_id first;
    struct weir_id last;
    char first_name[NAMESPACE_BYTES_MAX + 1];
};

struct outbound_batch {
    struct weir_event *events; // room for RUN_BATCH_EVENTS_MAX
    size_t count;
    struct buffer arena; // the name, data and attributes of each event
    struct uncommitted earlier;
};

// Returns the number of events since the last commit.
static inline size_t outbound_batch_total(const struct outbound_batch *batch)
{
    return batch->earlier.count + batch->count;
}

// Copies the event. ERR_MEMORY.
int outbound_batch_add(struct outbound_batch *batch, const struct weir_event *event) MUST_CHECK;

// Points the events into the arena, which may have moved while it grew.
void outbound_batch_seal(struct outbound_batch *batch);

// Adds the sealed events to `earlier`, and empties the batch.
void outbound_batch_carry(struct outbound_batch *batch, size_t ignored);

// Empties the batch and `earlier`.
void outbound_batch_clear(struct outbound_batch *batch);

// Adds the event with this index to run->failure, or with SIZE_MAX all events since the last
// commit. Clears the batch.
void outbound_batch_blame(struct outbound_batch *batch, size_t refused, struct connect_run *run);
