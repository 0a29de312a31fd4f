// The HTTP server of `weir serve`.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/serve/options.h"

// Serves until a signal comes or the replies cannot be read, and then finishes the requests that
// have begun. Prints its errors, and returns the exit status.
int gateway_run(const struct cli *cli, const struct gateway_options *options);
