// Temporary tables that take the place of a projection's tables during a rebuild in PostgreSQL.
// They begin and end in its transaction. Without shadows, these functions do nothing.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Finds the tables that can have a shadow, and says why the others cannot.
enum run_outcome shadows_plan(struct projection *projection);

// Appends a line with the full name of each table that has a planned shadow.
enum run_outcome shadows_list_tables(struct projection *projection, struct buffer *lines);

// Creates the planned shadows. New tables hand over the rows that `setup` has put there.
enum run_outcome shadows_create(struct projection *projection);

// Runs statements so that they reach the shadows.
enum run_outcome shadows_execute(struct projection *projection, const char *sql);

// Prepares an event's statement so that it reaches the shadows.
enum run_outcome shadows_prepare(struct projection *projection, struct projection_step *step);

// Removes old versions of rows, if that is due. Call it outside savepoints.
enum run_outcome shadows_compact(struct projection *projection);

// Inserts the rows into the real tables, and drops the shadows. Prepare the statements again.
enum run_outcome shadows_finish(struct projection *projection);

void shadows_forget(struct projection *projection);
