// The command that answers HTTP requests with the replies of workers.
#pragma once

#include "client-cli/common/command.h"

extern const struct command command_serve;
