// Options whose value is a moment.
#pragma once

#include <argp.h>
#include <stdint.h>

// UTC milliseconds.
uint64_t moment_now_ms(void);

// The value of an option, or ends the program with a usage error.
uint64_t moment_of_option(const char *text, const char *option, struct argp_state *state);
