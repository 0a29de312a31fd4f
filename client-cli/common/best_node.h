// Leaves a node that is cut off before a command begins its work.
#pragma once

#include "client-cli/common/command.h"

// With several addresses, moves a new client to the node that reaches the most members, and takes
// the notices of that. Returns 0, or says why not and returns the exit status.
int best_node_choose(const struct cli *cli, struct weir *weir);
