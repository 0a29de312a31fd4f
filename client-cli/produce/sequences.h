// The epoch and the next sequence of a named producer, for each namespace that it writes to.
#pragma once

#include "client-cli/common/command.h"
#include "proto/base/tree.h"

struct sequence {
    struct tree_node node; // by the hash of the namespace
    uint64_t epoch;
    uint64_t next;
    uint64_t events;   // counts the events that were sent to the namespace
    bool has_conflict; // a request had a conflict, so the later requests have a gap
};

enum { SEQUENCES_OWN_NAME_SIZE = 32 };

// Set the first two members, and leave the others zero.
struct sequences {
    const struct cli *cli;
    const char *name; // the producer's name; NULL: it gets a random name for this run
    char own_name[SEQUENCES_OWN_NAME_SIZE];
    struct tree tree;
};

void sequences_deinit(struct sequences *sequences);

// Valid after the first sequences_find.
const char *sequences_name(const struct sequences *sequences);

// Finds the state for a namespace. For a new namespace, a producer with a given name waits for the
// cluster, and takes an epoch above those of its earlier runs. It waits up to `patience_ms` for a
// leader (0: it asks once; UINT64_MAX: no limit). Returns 0, or the exit status with a reason.
int sequences_find(struct sequences *sequences, struct weir *weir, const char *name,
                   uint64_t patience_ms, struct sequence **sequence_out,
                   struct reason *reason) MUST_CHECK;
