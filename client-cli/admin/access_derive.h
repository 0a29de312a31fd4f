// `weir access derive`: signs a derived token. It needs no node.
#pragma once

#include "client-cli/common/command.h"

// Prints a token with the lists and the expiry of `action`, whose maker is the command's own token.
// Returns the exit status.
int access_derive(const struct cli *cli, const struct weir_access_action *action,
                  enum format format);
