// How far a connector has come, and how that is stored in weir. Databases store it in a row.
#pragma once

#include "client-cli/common/link_name.h"
#include "client-cli/connect/run.h"

// Zero-initialised is that of a first run.
struct connect_position {
    uint64_t version;    // each write adds 1
    uint64_t definition; // a hash of everything that must not change between runs
    uint32_t owner;      // of the bookmark; chosen at the first run
    bool has_unique_ids; // for a broker; likewise, and false if the position does not say
    char cluster[WEIR_UUID_TEXT_SIZE]; // in which it was written
    // Owned, and only set by a database's `load`: the cursor of the last batch that had events.
    char *applied;
    // Owned UTF-8: a resume cursor, or a source's own text. NULL with a version: it was removed.
    char *cursor;
    char *receipt;    // owned UTF-8: what a broker has confirmed, in its sink's words; may be NULL
    bool is_deferred; // the cursor is that of the marker in deferred_position.h
    bool has_marker;  // that marker exists, even if it is void
};

void connect_position_deinit(struct connect_position *position);

// Replaces *position with the newest of POSITION_FOLDER/NAME, read linearizably. If that event was
// removed and *position has its version, *position stays.
enum run_outcome connect_position_load(struct connect_run *run,
                                       struct connect_position *position) MUST_CHECK;

// Stores the position and `count` plain events (may be 0) in one transaction, which expects the
// version before next->version. Trims old positions. `id_out` (may be NULL) gets the id of the
// position's event. RUN_MISFIT: one of the drafts was refused, and nothing is stored.
enum run_outcome connect_position_store(struct connect_run *run,
                                        const struct connect_position *next,
                                        const struct weir_draft *drafts, size_t count,
                                        struct weir_id *id_out) MUST_CHECK;
