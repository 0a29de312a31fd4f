// The two commands that run connectors.
#pragma once

#include "client-cli/common/command.h"

extern const struct command command_connect;
extern const struct command command_project;
