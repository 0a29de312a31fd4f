// Remembers that a webhook has missed removed events, as the row process.NAME.gone of
// `weir followers`. These functions wait for the node, and print their failures.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/connect/options.h"

#define LOSS_MARKER_TEXT                                                                           \
    "the receiver may lack removed events; to go on without them, use --on-gone continue"

// The caller must have cleared the connection's wakes.
void loss_marker_set(struct weir *weir, const struct connect_options *options);

// Returns 0 or the exit status. A marker gives STATUS_GONE, or is deleted if the loss is accepted.
int loss_marker_check(const struct cli *cli, struct weir *weir,
                      const struct connect_options *options, bool accepts_loss);
