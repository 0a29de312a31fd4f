// The options of weir-server as a table; config_read_flags (config.h) reads them.
#pragma once

#include <argp.h>

extern const struct argp config_flags_argp;
