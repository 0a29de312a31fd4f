// Runs `setup`, and with --drop first drops the tables. It needs an open transaction.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Creates the tables, and records that `setup` has made them. Without --drop, none may exist.
// RUN_STOP if --drop would harm something outside `tables`.
enum run_outcome projection_create_tables(struct projection *projection);
