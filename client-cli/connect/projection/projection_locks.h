// Takes the exclusive locks of a rebuild in PostgreSQL without holding up other readers for long.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

typedef enum run_outcome locking_step(struct projection *projection);

// Runs the step inside the open transaction. `tables` has a line for each table that it locks.
// While it cannot get its locks, its changes are taken back and it is repeated, until a signal
// comes. Other failures are returned. In SQLite it runs once.
enum run_outcome locks_run_step(struct projection *projection, const struct buffer *tables,
                                locking_step *step);
