// The configuration of a node inside an application.
#pragma once

#include "proto/base/err.h"

struct config;
struct weir_server_options;

// Fills `config` from the settings and the file, and checks the files that it names.
// ERR_INVALID. ERR_DENIED: root would write into another user's directory.
int embedded_config_load(struct config *config, const struct weir_server_options *options,
                         struct reason *reason) MUST_CHECK;
