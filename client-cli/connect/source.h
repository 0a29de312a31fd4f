// Where the inbound loop reads records: a Kafka topic or an outbox.
//
// Each attempt opens a source and calls `resume`. A batch is then `next` several times, `position`,
// the transaction, and `stored`. The loop may end a batch after any record, and abandons a batch by
// calling `resume` again. After a failure it closes the source.
#pragma once

#include "client-cli/connect/run.h"

enum source_found {
    SOURCE_EVENT,
    SOURCE_ECHO,      // a record to leave out
    SOURCE_MISFIT,    // a record that cannot become an event; run->failure says why
    SOURCE_NOTHING,   // no further record for this batch
    SOURCE_CAUGHT_UP, // likewise, and all records that existed at `open` have been returned
};

// Its views are valid until the next call of the source.
struct source_record {
    enum source_found found;
    struct weir_draft draft; // with its whole namespace; the loop checks and copies it
};

// The first member of an adapter's own struct.
struct source {
    uint64_t definition; // hash of the topic or table, and of the options that shape namespaces
    bool has_resumed;    // set by the loop: `resume` has succeeded in this or an earlier attempt

    // Continues after a stored text of `position`. NULL: a first run, or --reset.
    enum run_outcome (*resume)(struct source *source, const char *position);

    // Waits for at most `wait_ms`, which is at most 1,000, and 0 once the batch has a record.
    enum run_outcome (*next)(struct source *source, uint32_t wait_ms,
                             struct source_record *record_out);

    // Names the last record that was returned: "offset 7 of partition 2".
    void (*describe)(const struct source *source, struct reason *text_out);

    // Appends the position after all returned records: at most 200 KiB of UTF-8, without a NUL. The
    // loop also asks without records, and stores it whenever it differs from the stored text.
    enum run_outcome (*position)(struct source *source, struct buffer *out);

    // Optional. That position is now durable.
    enum run_outcome (*stored)(struct source *source);

    void (*disconnect)(struct source *source);
};

// Connects. The source keeps `run`. A failure leaves nothing to close.
typedef enum run_outcome source_open(struct connect_run *run, struct source **source_out);
source_open kafka_source_open;
source_open outbox_source_open;

// Returns the exit status.
int inbound_main(const struct cli *cli, const struct connect_options *options, source_open *open);
