// Connecting as an administrator.
#pragma once

#include "client-cli/common/command.h"

// A paragraph for the --help of the commands that need an administrator.
#define ADMINISTRATOR_HELP                                                                         \
    "This needs the token of an administrator, or the node's own machine and its user or root."

// Without a token or certificate, the user of a node is an administrator at its socket: goes on
// there if clients need a token, or `always`. *access_out: "on" or "off", as far as the node says;
// else NULL. Returns 0, or says why not and returns the exit status.
int administrator_open(const struct cli *cli, bool always, const char **access_out,
                       struct weir **weir_out);
// The same for a command about one node: tries only this address. NULL tries them all.
int administrator_open_at(const struct cli *cli, const char *address, bool always,
                          struct weir **weir_out);
