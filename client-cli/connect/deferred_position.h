// The progress of a connector to a broker while a full disk keeps weir from storing its position.
// It is the cursor of the subscription process.NAME.sent, which exists only for that time.
#pragma once

#include "client-cli/connect/sink.h"

// As connect_position_load, but the cursor is the deferred one if that continues the stored
// position. `definition` is that of this process.
enum run_outcome deferred_position_load(struct connect_run *run, const struct sink *sink,
                                        uint64_t definition,
                                        struct connect_position *position) MUST_CHECK;

// Stores `next`, whose events the broker has confirmed. If the disk is full and only the cursor has
// changed, it defers the position instead: `next` keeps the previous version, and gets
// `is_deferred`.
enum run_outcome deferred_position_store(struct connect_run *run, const struct sink *sink,
                                         const struct connect_position *previous,
                                         struct connect_position *next) MUST_CHECK;

// Whether the position has this cursor. A deferred one may lack accounted removals.
bool deferred_position_matches(const struct connect_position *position, const char *cursor);

// Whether it is time for run_reconnect, without which no store can find that there is space again.
bool deferred_position_needs_connection(const struct connect_run *run);
