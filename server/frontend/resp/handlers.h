// The handlers that the table in commands.c names.
#pragma once

#include "server/frontend/resp/resp.h"

// connection_commands.c
extern const struct resp_handler RESP_PING;
