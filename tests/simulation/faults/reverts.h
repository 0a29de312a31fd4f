// Disks of voters go back to snapshots, after the other faults of a run have been healed, and the
// operator does what the manual says. Only numbered clients may be in such a run.
#pragma once

#include "tests/simulation/harness/world.h"

// One voter goes back and does not know it. If that forks the series, the alarm and the recovery
// are checked, and `world->series.is_forked` says that nothing else can be checked any more.
void reverts_run_unnoticed(struct world *world);

// All machines go back, or all but one lose their disks. They start with --last-member.
void reverts_run_last_member(struct world *world);
