// A member loses its disk and is retired, while a copy of its strand goes on after the seal. In
// SCENARIO_FORCED, members that are cut off have that copy; in SCENARIO_AHEAD, a backup has it.
#pragma once

#include "tests/simulation/harness/world.h"

struct sealed_off *sealed_off_new(struct world *world);
void sealed_off_free(struct sealed_off *sealed);

// Does nothing in a run with another scenario. The operator goes on after the faults have ended.
void sealed_off_start(struct sealed_off *sealed);
