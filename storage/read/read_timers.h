// Answers the questions about timers in a step of READ_ROWS.
//
// The functions set the read's reason for errors of the log, and only for those. An error without a
// reason is the index's, or ERR_MEMORY.
#pragma once

#include "storage/index/rows.h"
#include "storage/store_state.h"

// Answers `read->rows.timers`.
int read_timers(struct store *store, struct row_reader *reader, struct read *read) MUST_CHECK;

// Answers a lookup of the kind ROW_TIMER.
int read_timer_lookup(struct store *store, struct row_reader *reader, struct read *read,
                      struct row_lookup *lookup) MUST_CHECK;
