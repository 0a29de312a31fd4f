// Whether a program can be started, before anything depends on it.
#pragma once

#include "client/weir.h"

// Looks it up as execvp would, with the interpreter that a script names. False: `reason` says what
// is wrong. What only the kernel knows shows when it starts.
bool program_check(const char *name, struct weir_reason *reason);
