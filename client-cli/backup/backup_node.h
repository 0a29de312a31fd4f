// The node from which a backup with points fetches. Each run connects anew, and may choose another.
#pragma once

#include "client-cli/follow/freshness.h"
#include "proto/base/instant.h"

enum backup_node_failure {
    BACKUP_NODE_UNAVAILABLE,
    BACKUP_NODE_GONE,    // after it had accepted the connection
    BACKUP_NODE_REFUSES, // waiting is unlikely to help
};

// Must not be moved.
struct backup_node {
    const struct cli *cli;
    bool reports_changes; // of the comparison with the other members
    struct connection_addresses addresses;
    size_t first_address; // modulo their number
    struct freshness freshness;
    struct instant compare_at;
    char compared[CONNECTION_ADDRESS_SIZE]; // the address that `freshness` is about
    enum backup_node_failure failure;       // of the last backup_node_connect
};

void backup_node_init(struct backup_node *node, const struct cli *cli, bool reports_changes);

// Connects to the most current node. Returns 0, or says why not and returns the exit status. The
// caller frees *weir_out in any case.
int backup_node_connect(struct backup_node *node, bool checks_rights,
                        struct weir **weir_out) MUST_CHECK;
