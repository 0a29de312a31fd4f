// The search for a seed that finds a planted bug.
#pragma once

#include <stdint.h>

#include "tests/simulation/options.h"

// Tries seeds from `first` on, in clusters of `nodes` machines (0: of several sizes), and prints
// the first one that fails with the bug and passes without it. Returns the exit status.
int seeds_find(const char *name, uint64_t first, unsigned nodes);

// Prints how many of these seeds find the bug that is planted, or else each bug of numbered events.
// Returns the exit status: 1 if a bug is not found.
int seeds_print_rates(uint64_t first, uint64_t last, unsigned nodes, enum run_kind kind);
