// What is asked of `weir cluster`: the action, what it is done to, and how.
#pragma once

#include "client-cli/common/command.h"
#include "client/weir.h"

enum {
    CLUSTER_CONSEQUENCE_LENGTH = CONNECTION_ADDRESS_SIZE + 256,
};

struct cluster_options {
    enum format format;
    const char *action;      // NULL: not given
    bool is_dangerous;       // asks, or needs --yes
    bool is_about_this_node; // and so goes to the first address only
    bool is_sure;            // --yes
    bool waits;              // --wait
    uint64_t wait_ms;
    struct weir_cluster_action request;
};

// It fills a struct cluster_options.
extern const struct syntax cluster_syntax;

// Writes the consequence of a dangerous action, and returns the question that follows it. `address`
// is that of the node for an action about one node, else NULL.
const char *cluster_options_question(const struct cluster_options *options, const char *address,
                                     char out[CLUSTER_CONSEQUENCE_LENGTH]);
