// Resets the sequences, types and domains that `setup` has made. These outlive its tables.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Describes those that `setup` has made or will make, for the record. It leaves out one that was
// there before, as CREATE SEQUENCE IF NOT EXISTS allows.
enum run_outcome objects_list_own(struct projection *projection, struct buffer *lines);

// Drops those of `own` that `setup` could not create again. Call it after dropping the tables.
enum run_outcome objects_drop(struct projection *projection, const struct buffer *own);

// Restarts the sequences of `own` that exist, unless another table takes its defaults from them.
enum run_outcome objects_restart(struct projection *projection, const struct buffer *own);
