// Runs `setup`, and with --drop first drops the tables. Both need an open transaction.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Creates the tables, and records that `setup` has made them. Without --drop, none may exist.
// RUN_STOP if --drop would harm something outside `tables`.
enum run_outcome projection_create_tables(struct projection *projection);

// Drops the tables and views without any checks.
enum run_outcome projection_drop_tables(struct projection *projection);
