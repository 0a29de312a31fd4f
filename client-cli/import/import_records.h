// Loads an import's history from the target, and saves it there.
#pragma once

#include "client-cli/produce/producer.h"

// Set `copies`, and leave the other members zero. It outlives connections.
struct import_records {
    struct copies *copies;
    struct instant due;   // of the next record, while the import runs
    int err;              // of the first record that was refused; no others are sent then
    struct reason reason; // of `err`
};

// These functions return 0, or the exit status after saying why. They set producer->is_lost if the
// connection is lost.

// Reads the target's records.
int import_records_load(struct import_records *records, struct producer *producer);

// Sends the unsaved ids a few times a second. `idle_fd` is the input if the import is about to wait
// for it, or else -1.
int import_records_turn(struct import_records *records, struct producer *producer, int idle_fd);

// Sends all unsaved ids, and waits for the answers.
int import_records_finish(struct import_records *records, struct producer *producer);

// At the end of the import: says if a record was refused. Returns the exit status.
int import_records_report(const struct import_records *records);

// As weir_subscribe and weir_produce, for the records of one writer, and for one new record.
// Without a writer, it reads all records that the token may see.
int import_records_subscribe(struct weir *weir, const char *writer,
                             struct weir_subscribe_options options, uint64_t *subscription_out);
int import_records_send(struct weir *weir, struct weir_bytes data, weir_on_produced *on_produced,
                        void *context);
