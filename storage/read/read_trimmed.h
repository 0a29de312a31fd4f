// The parts of a lookup of ROW_VERSION that trimming needs: see struct row_lookup.
#pragma once

#include "storage/index/rows.h"

struct remaining;
struct store;

// The removals of a namespace that are not the leader's trims.
struct other_removals {
    struct version_vector prefix; // all of the namespace's events up to here are gone
    bool leave_holes;             // some take single events, or those that have expired
};

// Fills `trimmed` after row_reader_find. With `counts_removals`, it adds the namespace's other
// removals to `others`. Errors are those of the log, and set the reason.
int lookup_read_trimmed(struct store *store, struct row_lookup *lookup,
                        struct other_removals *others, struct reason *reason) MUST_CHECK;

// Raises the floor of `trimmed` above the prefix, or above all events if none remains. Errors of
// row_reader_find.
int lookup_pass_removed(struct row_reader *reader, struct remaining *remaining,
                        struct row_lookup *lookup, const struct other_removals *others) MUST_CHECK;

// Fills `runs`. Errors of row_reader_find.
int lookup_read_runs(struct row_reader *reader, struct row_lookup *lookup) MUST_CHECK;
