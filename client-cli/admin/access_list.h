// `weir access list`: the tokens, and then the sources, rules and blocks of logins.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"

// Asks the connected node, and prints its answers. Returns the exit status.
int access_list(const struct cli *cli, struct weir *weir, enum format format, bool shows_expired);
