// The members stand in sites with slow lines between them (layout.h), and some import events.
// Meanwhile probes measure how long clients wait at the well-connected majority.
#pragma once

#include "tests/simulation/checks/check_gaps.h"

// Runs the layout until every member has the imports, heals it, and judges the gaps and the causes.
// The cluster must have a leader. The account is also written after a violation.
void sites_run(struct world *world, struct gaps *gaps_out, struct account *account);
