// Opens the index for a read of the log, and helps to choose between the index and a scan.
#pragma once

#include "storage/store_state.h"

// A cursor of the index, with the chunks that the index passed over (struct damaged_chunk, sorted
// by first and actor): what they hold is not among its hits. Outcomes of index_cursor_open.
int index_open_with_passed(struct store *store, const struct filter *filter, struct index_scan scan,
                           struct index_cursor **cursor_out, struct version_vector *watermark_out,
                           struct buffer *passed_out) MUST_CHECK;

// Estimates the chunks of a strand that begin in (lower, upper]: it has no more than it has
// counters, and no more than arrived at this node between its first and its last one.
uint64_t index_chunks_between(struct disk_iterator *strands, uint64_t lower,
                              struct version_entry upper);

// Estimates the events between two bounds from above. Only across a tick does it read the log.
uint64_t index_events_between(struct store *store, const struct version_vector *lower,
                              const struct version_vector *upper);

// Describes the scan of the log between two bounds.
struct index_scan index_scan_between(struct store *store, const struct version_vector *lower,
                                     const struct version_vector *upper);

// Estimates whether the hits between the bounds cost less than a scan. It moves the cursor, which
// must be new, down from the newest hit.
bool index_has_few_hits(struct index_cursor *cursor, const struct version_vector *lower,
                        const struct version_vector *upper);
