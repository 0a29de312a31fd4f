// The parts of a lookup of ROW_VERSION that trimming needs: see struct row_lookup.
#pragma once

#include "storage/index/rows.h"

struct store;

// Fills `trimmed` after row_reader_find. With `counts_removals`, it adds the vectors of the
// namespace's other removals to `removed`. Errors are those of the log, and set the reason.
int lookup_read_trimmed(struct store *store, struct row_lookup *lookup,
                        struct version_vector *removed, struct reason *reason) MUST_CHECK;

// Raises the floor of `trimmed` above the events inside `removed`. Errors of row_reader_find.
int lookup_pass_removed(struct row_reader *reader, struct row_lookup *lookup,
                        const struct version_vector *removed) MUST_CHECK;

// Fills `runs`. Errors of row_reader_find.
int lookup_read_runs(struct row_reader *reader, struct row_lookup *lookup) MUST_CHECK;
