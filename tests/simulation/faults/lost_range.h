// SCENARIO_LOST: every copy of some chunks is damaged, and the operator gives their range up.
#pragma once

#include "tests/simulation/harness/world.h"

struct lost_range *lost_range_new(struct world *world);
void lost_range_free(struct lost_range *range);

// Does nothing in a run with another scenario. The operator goes on after the faults have ended.
void lost_range_start(struct lost_range *range);
