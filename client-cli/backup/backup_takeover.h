// Handing a backup over to a restored cluster, and deleting the generations that this holds.
#pragma once

#include "client-cli/backup/backup_follower_state.h"

// For a node of another cluster than the location's owner. Refuses it, or with --take-over asks,
// and puts the first object of a new generation. Sets `ending`, which is ENDING_AGAIN if the
// location must be read again. Returns an exit status that is never 0.
int backup_takeover_meet(struct follower *follower, const struct backup_chain *newest,
                         const struct backup_source *source);

// Says that `owner` has taken the location over, and sets ENDING_TAKEN. Returns the exit status.
int backup_takeover_yield(struct follower *follower, const struct uuid *owner);

// Asks, and deletes a held generation (backup_lineage.h). Returns the exit status.
int backup_takeover_delete(const struct cli *cli, const struct backup_plan *plan,
                           uint64_t generation);
