// The events of a backup on their way into a store that has no node yet. What `weir restore` sends
// is read (the list of the backup, an empty line, and chunks until the end), checked, and stored
// like the chunks of a peer, in batches that end where a produce ends. While the store writes some,
// the next ones are read; only so much is in flight.
#pragma once

#include <stdio.h>

#include "proto/text/backup_list.h"
#include "storage/identity.h"

struct backup_batch;
struct store_port;

struct backup_intake {
    FILE *from;
    const char *path;            // of the directory: errors name it
    struct store_port *port;     // to be set before the chunks are read
    void (*wait)(void *context); // returns when the store may have completed an append
    void *wait_context;
    struct backup_list list;

    // its own
    uint64_t *ends;             // by actor: so far its strand has been read
    struct backup_batch *batch; // that is being filled; or NULL
    size_t in_flight;           // bytes that the store has
    struct buffer scratch;      // for checks
};

// The text up to the empty line.
int backup_intake_read_list(struct backup_intake *intake, struct reason *reason) MUST_CHECK;
// Stores everything, and sees that it is all that the list says.
int backup_intake_read_events(struct backup_intake *intake, struct reason *reason) MUST_CHECK;
void backup_intake_deinit(struct backup_intake *intake);

// The highest counter in the backup, at least 1: the log refuses chunks that jump too far.
uint64_t backup_intake_clock(const struct backup_intake *intake);

// Of a new node without an actor, which founds a cluster, or joins the one that the backup is from.
// What is random in it is up to the caller: the node, and the first run.
struct identity backup_intake_identity(const struct backup_intake *intake, bool joins);

// The cluster that the new cluster will descend from. Zero if the node joins, and for an import.
struct uuid backup_intake_former(const struct backup_intake *intake, bool joins);
