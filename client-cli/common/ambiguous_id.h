// Catches a time such as 2020-11 that was given to an option which takes an event id.
#pragma once

#include "client-cli/common/command.h"

// Refuses an id that could be meant as a time, unless the node has events of its actor. Only such
// an id needs a connection; any other `text`, or NULL, passes. Returns 0, or prints an error and
// returns the exit status.
int ambiguous_id_check(const struct cli *cli, const char *option, const char *text);
