// The policy that removes the replies of `weir serve`.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/serve/options.h"

// For --expire: finds or sets a policy that removes the replies in time. Refuses if their own
// policy removes them earlier. Returns 0, or says why it cannot and returns the exit status.
int expiry_ensure_policy(const struct cli *cli, const struct gateway_options *options);
