// What chance alone would hardly ever put together: sequences of faults that aim at one promise
// of the cluster, over and over during the phase of faults. A seed has one of them or none.
#pragma once

#include "tests/simulation/harness/world.h"

struct scenario;

struct scenario *scenario_new(struct world *world);
void scenario_free(struct scenario *scenario);
void scenario_start(struct scenario *scenario);
// Before everything is healed.
void scenario_end(struct scenario *scenario);

// Whether every machine is a running member, and the operator has nothing to do.
bool scenario_are_all_well(const struct world *world);
void scenario_mend_paths(struct world *world);
