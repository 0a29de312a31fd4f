// Posts the events of a durable subscription to a URL, signed as Standard Webhooks specify.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/connect/options.h"

// Returns the exit status.
int webhook_main(const struct cli *cli, const struct connect_options *options);
