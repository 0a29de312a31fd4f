// Asking before something is done that cannot be undone.
#pragma once

#include <stdbool.h>

#include "client-cli/common/command.h"

// Whether there is a terminal to ask on.
bool confirm_can_ask(void);

// Asks on a terminal; elsewhere `is_sure` (--yes) must say it. 0: yes. Else the exit status, after
// saying why.
int confirm(const struct cli *cli, const char *question, bool is_sure);
