// One member of a healthy cluster is in one condition for 15 to 40 s. Meanwhile probes measure how
// long clients wait at the other members.
#pragma once

#include "tests/simulation/checks/check_gaps.h"

// Waits until every member takes numbered produces. The run's clients must have started. Returns
// false after a violation.
bool sick_member_await_cluster(struct world *world);

// Brings the condition about, heals it, and judges the gaps.
void sick_member_run(struct world *world, struct gaps *gaps_out);
