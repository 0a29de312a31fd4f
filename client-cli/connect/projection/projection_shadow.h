// Temporary tables that take the place of a projection's tables during a rebuild in PostgreSQL.
// They begin and end in its transaction. Without shadows, these functions do nothing.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Finds the tables that can have a shadow, and says why the others cannot. *are_all_out: no table
// is left out, and no shadow needs its real table's sequence.
enum run_outcome shadows_plan(struct projection *projection, bool *are_all_out);

// Creates the planned shadows as copies of the tables, and moves their rows there.
enum run_outcome shadows_copy_tables(struct projection *projection);

// Creates the planned shadows by running a plain `setup`. The real tables are not touched.
enum run_outcome shadows_run_setup(struct projection *projection);

// Prepares an event's statement so that it reaches the shadows.
enum run_outcome shadows_prepare(struct projection *projection, struct projection_step *step);

// Removes old versions of rows, if that is due. Call it outside savepoints.
enum run_outcome shadows_compact(struct projection *projection);

// Lets the names of the tables mean the real ones again.
enum run_outcome shadows_rename(struct projection *projection);

// Inserts the rows into the real tables, and drops the shadows. Prepare the statements again.
enum run_outcome shadows_finish(struct projection *projection);

void shadows_forget(struct projection *projection);
