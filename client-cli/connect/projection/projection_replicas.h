// Keeps the subscribers of PostgreSQL's publications in step with a rebuild. In SQLite, these
// functions find nothing.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Fills projection->truncated. `candidates` has the tables that can keep their rows until the end.
enum run_outcome replicas_plan(struct projection *projection, const struct buffer *candidates);

// Sets whether the table is in projection->truncated.
enum run_outcome replicas_find_truncated(struct projection *projection, const char *table,
                                         bool *is_found_out);

// Appends a harm for each publication whose subscribers would keep the old rows. If the tables are
// not kept, call it after `setup`.
enum run_outcome replicas_check_removal(struct projection *projection, struct buffer *harms);

// Empties the tables of projection->truncated. Their readers then wait for the commit.
enum run_outcome replicas_truncate(struct projection *projection);
