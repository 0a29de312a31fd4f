// Answers steps about the newest event of one name from the cache (newest.h): the search for the
// last or latest event, the read of that event, and a client's lookups of version and length.
#pragma once

#include "storage/read.h"
#include "storage/read/newest.h"

// Whether the step is of such a kind. This is a cheap test.
bool read_may_be_newest(const struct store *store, const struct read *read);

// Finds an entry that answers such a step exactly as the log would at this moment, which must
// include the read's `upper`. It does not change the read, and never reads the disk.
bool read_find_newest(struct store *store, const struct read *read, struct log_moment moment,
                      struct newest *newest_out);

// Runs the step with that entry. Returns 0, ERR_MEMORY, or STREAM_NEEDS_READER and leaves the read
// unchanged.
int read_step_newest(struct read *read, const struct newest *newest) MUST_CHECK;

// Caches what such a step has found in the log.
void read_note_newest(struct store *store, const struct read *read);
