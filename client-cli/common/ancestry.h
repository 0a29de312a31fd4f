// Finds out whether the nodes on the command line belong to a given cluster, or to a cluster that
// was restored from its backup.
#pragma once

#include "client-cli/common/command.h"

// How the given cluster is related to the nodes' cluster. The highest of several answers counts.
enum ancestry_kind {
    ANCESTRY_FOREIGN,
    ANCESTRY_NOT_YET, // the node is still starting or catching up
    ANCESTRY_UNTOLD,  // an ancestor, but the node tells no seals: see RESUME_CURSOR_NO_SEALS
    ANCESTRY_ANCESTOR,
    ANCESTRY_SAME,
};

// Zero-initialised is empty.
struct ancestry {
    enum ancestry_kind kind;
    char cluster[WEIR_UUID_TEXT_SIZE]; // of the nodes; later connections must insist on it
    char *seals; // ANCESTOR: the cursor that covers the restored events; otherwise NULL
};

// `cluster` is a uuid, or an HTTP cursor of that cluster.
// Asks each address, whatever cluster `cli` insists on, and waits some seconds while the answer is
// NOT_YET. Returns 0, or prints the cause and returns the exit status: no node has answered, or the
// addresses lead to two different restored clusters. *out needs ancestry_deinit in either case.
int ancestry_ask(const struct cli *cli, const char *cluster, struct ancestry *out) MUST_CHECK;

void ancestry_deinit(struct ancestry *ancestry);
