// What the operator should know about names with leading dots before the upgrade to FORMAT_DOTS.
#pragma once

#include "client-cli/common/command.h"

// Unless the cluster has that format already, prints to standard error the namespaces that new
// patterns will match too, and the policies that go on taking /.links. Returns 0, or prints an
// error and returns the exit status.
int cluster_dots_tell(const struct cli *cli);
