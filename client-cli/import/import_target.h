// Reads the cluster that an import stores into, and reports each of its events to `copies` once.
#pragma once

#include "client-cli/produce/producer.h"

// Set the first four members, and leave the others zero. It outlives connections.
struct import_target {
    const struct cli *cli;
    struct copies *copies;
    const char *last_source; // the cluster with whose events the import ends
    bool is_forced;          // go on even if some events cannot be seen
    char cluster[WEIR_UUID_TEXT_SIZE];
    char *cursor;           // after the events that were read; NULL: none were
    bool has_limited_reads; // the token may read only what `readable` matches
    struct buffer readable; // of struct glob *
    struct buffer reads;    // the rights at the first reading, as marks of an export
    bool is_unconfirmed;    // a member that has not answered may have the same events
};

void import_target_deinit(struct import_target *target);

// Before sending, on each connection: refuses a cluster that cannot be checked, and reads its
// events. Returns 0, or the exit status after saying why. Sets producer->is_lost if the connection
// is lost.
int import_target_read(struct import_target *target, struct producer *producer);

// Between two produces: reads the events that have arrived since. If it `settles`, it also waits a
// moment for more. Returns as import_target_read.
int import_target_read_again(struct import_target *target, struct producer *producer, bool settles);

// After sending: reads the events that any member has stored meanwhile, or sets is_unconfirmed.
// Returns as import_target_read.
int import_target_read_rest(struct import_target *target, struct producer *producer);

// ERR_INVALID with a reason if the events of this namespace could not be read.
int import_target_check_name(const struct import_target *target, const char *name,
                             struct reason *reason) MUST_CHECK;
