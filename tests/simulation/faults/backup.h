// A backup of a machine that is up, as `weir backup` makes it, and the directory that
// `weir restore` makes of it.
#pragma once

#include "tests/simulation/harness/machine.h"

struct backup {
    struct buffer stream; // as `weir restore` sends it
    uint32_t *held;       // by actor: how many chunks of its strand
    uint32_t held_count;
};

void backup_take(struct machine *machine, struct backup *backup_out);
void backup_deinit(struct backup *backup);
uint32_t backup_holds(const struct backup *backup, uint16_t actor);

// The machine is down and has an empty disk. `joins`: the cluster that the backup is from.
void backup_restore(const struct backup *backup, struct machine *machine, bool joins);
