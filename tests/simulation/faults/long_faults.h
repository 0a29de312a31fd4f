// Faults that last for seconds or minutes. A run has at most one, after the other faults have been
// healed, so that the service that must go on meanwhile can be checked.
#pragma once

#include "tests/simulation/harness/world.h"

// Lets time pass with the run's fault, and heals it. The clients must be running.
void long_faults_run(struct world *world);
