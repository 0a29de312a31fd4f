// What happens to machines that are well: clean stops, disks that others fill for a while, members
// that leave and come back as new ones, slow ways between a node and its clients.
#pragma once

#include <stdbool.h>

struct machine;
struct world;
struct upkeep;

struct upkeep *upkeep_new(struct world *world);
void upkeep_free(struct upkeep *upkeep);
void upkeep_start(struct upkeep *upkeep);
void upkeep_end(struct upkeep *upkeep); // all is taken back; a member that leaves goes on

// Whether nobody is leaving.
bool upkeep_is_idle(const struct upkeep *upkeep);

// Checks that others hold the events of a machine that has left, and starts it with an empty disk.
void upkeep_replace_left(struct machine *machine);
