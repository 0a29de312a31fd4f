// Some clusters begin with FORMAT_RELEASED (options.upgrades), and get FORMAT_NEWEST while faults
// go on.
#pragma once

#include "tests/simulation/checks/history.h"
#include "tests/simulation/harness/world.h"

struct machine;

uint32_t upgrade_first_format(const struct world *world);
// Plans the command for some time in the phase of faults.
void upgrade_start(struct world *world);
// Repeats it if it may have been lost with the only disk that had it.
void upgrade_end(struct world *world);

// Returns the format that the strand's last chunk may need, which this machine is the first to
// store. A chunk of a series was made when its slot was proposed, and the format may have risen
// since.
uint32_t upgrade_format_of_new(const struct machine *machine, const struct history_strand *strand);

// A machine has stored this chunk: its format must be at least that of the chunk's owner back then.
void upgrade_check_chunk(const struct machine *machine, const struct history_chunk *chunk,
                         uint16_t actor);

// When the cluster is at rest, every member has the newest format.
void upgrade_check_done(struct world *world);
