// The search for a seed that finds a planted bug.
#pragma once

#include <stdint.h>

// Tries seeds from `first` on, in clusters of `nodes` machines (0: of several sizes), and prints
// the first one that fails with the bug and passes without it. Returns the exit status.
int seeds_find(const char *name, uint64_t first, unsigned nodes);
