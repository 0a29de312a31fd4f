// The parts of a lookup of ROW_VERSION that trimming needs: see struct row_lookup.
#pragma once

#include "storage/index/rows.h"

struct remaining;

// Fills `trimmed`, `window` and `absent` after row_reader_find. With `counts_removals`, the floor
// also passes the events that other removals have taken. Errors of the log set the reason, and the
// others are those of row_reader_find.
int lookup_read_trimmed(struct row_reader *reader, struct remaining *remaining,
                        struct row_lookup *lookup, struct reason *reason) MUST_CHECK;

// Fills `runs`. Errors of row_reader_find.
int lookup_read_runs(struct row_reader *reader, struct row_lookup *lookup) MUST_CHECK;
