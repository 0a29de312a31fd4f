// `weir link list`: the positions that a cluster holds.
#pragma once

#include "client-cli/common/command.h"

// Prints the links that copy into the cluster, or only `name` (may be NULL). Unless `stale_ms` is
// 0, it fails if no link exists, or if a link is stuck or stale. Returns the exit status.
int link_list(const struct cli *cli, const char *name, uint64_t stale_ms, enum format format);
