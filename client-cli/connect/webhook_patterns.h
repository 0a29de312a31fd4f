// Gives a webhook's subscription other patterns or another order, for --accept-changes.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/connect/options.h"

// Waits for the node. Returns 0, or prints the cause and returns the exit status.
int webhook_patterns_change(const struct cli *cli, struct weir *weir,
                            const struct connect_options *options) MUST_CHECK;
