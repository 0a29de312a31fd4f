// Where the outbound loop writes events: a database or a broker.
//
// Each attempt opens a sink. It stays usable after RUN_MISFIT and RUN_CONFLICT, and is closed after
// any other failure. Sinks never retry a batch.
#pragma once

#include "client-cli/connect/message_id.h"
#include "client-cli/connect/position.h"

// Everything in it is valid until `write` returns.
struct sink_batch {
    const struct weir_event *events;
    size_t count;                  // 0: only the position moves
    const struct message_ids *ids; // for a broker
    const struct connect_position *previous;
    const struct connect_position *next;
    bool starts_over;     // a first run or a rebuild, without events: set the tables up
    bool accepts_changes; // without events: `next` has a new definition

    // Only for a sink with `load`, whose transaction may span several batches.
    bool continues;  // the previous batch has left the transaction open
    bool stays_open; // nothing is committed, and `next` is `previous`

    // Set by the sink.
    size_t ignored; // other types, and echoes; starts as 0
    size_t refused; // RUN_MISFIT: the index of the first such event; starts as SIZE_MAX, unknown

    struct bytes receipt; // optional, for a position in weir; valid until the sink's next call
};

// The first member of an adapter's own struct.
struct sink {
    const struct patterns *patterns; // of the options, or of the projection's file
    uint64_t definition; // hash of the statements, table, topic or exchange; without the patterns
    uint32_t owner;      // hash of the destination, for a first position
    size_t events_max;   // of a batch

    // Replaces *position with the stored one. NULL: the loop keeps the position in weir.
    enum run_outcome (*load)(struct sink *sink, struct connect_position *position);

    // Only with `load`. Begins the transaction of a rebuild or of accepted changes, and keeps other
    // processes from moving the position. A busy one would otherwise win every race.
    enum run_outcome (*lock)(struct sink *sink);

    // Optional. Checks that the destination still has what the stored receipt (or NULL) says. It
    // precedes the first write, unless that starts over. Sets *is_outdated_out if the user has
    // accepted a loss, so that the loop stores a new receipt.
    enum run_outcome (*resume)(struct sink *sink, const char *receipt, bool *is_outdated_out);

    // Returns RUN_OK when all events are durable. With `load`, it is one transaction that first
    // replaces `previous` with `next`, comparing version and cursor. Without it, any of the events
    // may have arrived despite a failure. The loop adds the event's id to a misfit's reason.
    // RUN_MISFIT and RUN_CONFLICT also undo the earlier batches of an open transaction.
    enum run_outcome (*write)(struct sink *sink, struct sink_batch *batch);

    // Only with `load`. While run->is_rebuilding, `write` commits nothing, and this commits all.
    // After RUN_MISFIT the rebuild goes on only if misfits are skipped.
    enum run_outcome (*commit_rebuild)(struct sink *sink);

    // Optional. Called about once a second without events, for heartbeats.
    enum run_outcome (*idle)(struct sink *sink);

    void (*disconnect)(struct sink *sink);
};

// Connects. The sink keeps `run`. A failure leaves nothing to close.
typedef enum run_outcome sink_open(struct connect_run *run, struct sink **sink_out);
sink_open projection_sink_open;
sink_open kafka_sink_open;
sink_open amqp_sink_open;

// Returns the exit status.
int outbound_main(const struct cli *cli, const struct connect_options *options, sink_open *open);
