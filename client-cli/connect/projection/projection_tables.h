// Checks, claims and empties a projection's tables.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// RUN_STOP if a projection without a position may not use the tables. Changes nothing.
enum run_outcome projection_tables_check(struct projection *projection);

// The remaining functions need an open transaction.

// Readies the tables for a first run or a rebuild. `is_same_file`: the position was stored with
// this file. RUN_CONFLICT: the user has agreed to a loss, and the transaction must begin again.
enum run_outcome projection_tables_start(struct projection *projection, bool is_same_file);

// Completes the tables at the end of a rebuild.
enum run_outcome projection_tables_finish(struct projection *projection);

// Takes the tables as they are for a changed file.
enum run_outcome projection_tables_accept(struct projection *projection);
