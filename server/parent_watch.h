// Stops weir-server when its parent process ends: the flag --parent.
#pragma once

#include "proto/base/err.h"

struct config;

// Starts a thread that sends this process SIGTERM once config->parent has ended. Does nothing
// without that flag. SIGTERM must be blocked, and the config must last as long as the process.
// ERR_INVALID: that process is not the parent, or no longer. ERR_IO.
int parent_watch_start(const struct config *config, struct reason *reason) MUST_CHECK;
