// The policy that removes the replies of `weir serve`, and the warnings if nothing expires.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/serve/options.h"

// For --expire: finds or sets a policy that removes the replies in time. Returns 0, or says why it
// cannot and returns the exit status.
int expiry_ensure_policy(const struct cli *cli, const struct gateway_options *options);

// Without --expire: asks for the policies of the replies, and does not wait. The caller gives the
// result to expiry_warn.
void expiry_ask(const struct cli *cli, const struct gateway_options *options, struct weir *weir);

// Says which events stay for ever. `listed` is NULL or has an error if the policies are unknown.
void expiry_warn(const struct cli *cli, const struct gateway_options *options,
                 const struct weir_result *listed);
