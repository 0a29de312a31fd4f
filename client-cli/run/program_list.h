// `weir run list`: the newest version of each program, and its last state on each host.
#pragma once

#include "client-cli/run/serve.h"

// Lists the named programs, or all if there are no names. If the options have trusted keys, only
// versions that they signed count. Returns the exit status.
int list_programs(const struct cli *cli, const struct serve_options *options, enum format format);
