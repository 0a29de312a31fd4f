// Carries a cursor file into a cluster that was restored from a backup of the file's cluster.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/consume/cursor_file.h"

// Moves the file and its `cursor` if the nodes belong to such a cluster, and otherwise changes
// nothing. A cursor that is ahead of the backup is refused, unless `accepts_loss`. Returns 0, or
// prints the cause and returns the exit status.
int restored_cursor_carry(const struct cli *cli, struct cursor_file *file, struct buffer *cursor,
                          bool accepts_loss) MUST_CHECK;
