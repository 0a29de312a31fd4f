// One direction of a link: carries out the steps of a copier with two blocking clients.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/link/copier.h"

struct direction_config {
    const struct cli *cli;
    const char *word;            // for messages: "send" or "receive"
    struct copier_config copier; // without `seed`, the callbacks and the facts of addresses
    const struct connection_options *source;
    const struct connection_options *target;
    struct weir_subscribe_options subscribe; // only the order and the start are used
    bool is_sure;                            // a reset does not ask
    bool is_reviewed;                        // an earlier run with `only_reviews` has asked already
    int wake_fd;                             // ends the direction when it is readable
    struct unit_status *unit;                // of both directions; NULL for a reset
};

// Returns the exit status when the copier stops, or 0 when it is woken.
int direction_run(const struct direction_config *config);
