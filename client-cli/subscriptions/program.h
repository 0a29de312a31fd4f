// Whether a program can be started, before anything depends on it.
#pragma once

#include "client/weir.h"

// Looks it up as execvp would, with the interpreter that a script names. False: `reason` says what
// is wrong. What only the kernel knows shows when it starts.
bool program_check(const char *name, struct weir_reason *reason);

// Whether this errno of a start means that the program cannot run for any event.
bool program_is_unusable(int error);

// Whether this errno of a start may pass soon: the program is being replaced, or the machine is
// short of processes, descriptors, memory or disk space.
bool program_may_start_later(int error);
