// Events that are copied from another cluster: which ids they get, and what is kept of the old.
#pragma once

#include "client-cli/produce/bare_copies.h"
#include "client-cli/produce/identity_table.h"
#include "client-cli/produce/import_history.h"
#include "proto/base/bytes.h"
#include "proto/base/limits.h"
#include "proto/base/tree.h"
#include "proto/model/events/version_vector.h"

// Zero-initialised is empty.
struct copies {
    struct tree runs;       // of ids that follow each other, before and after
    struct buffer awaiting; // old ids (struct weir_id) of what has no result yet, oldest first
    size_t settled;         // bytes of it that have one
    uint64_t highest;       // counter of the last copy that was acknowledged
    uint64_t incomplete;    // events without room for all attributes that say where they are from
    uint64_t unmarked;      // of them, those that a later import can only compare by content
    uint64_t orphans;       // events whose parent has no known copy, so that they have none

    // For an import, which stores nothing twice:
    const char *cluster;              // where the events are from; NULL: this is not an import
    struct identity_table identities; // of the target's events, and of those that were sent
    struct tree crowded;              // counts of the crowded events among them, by content
    struct bare_copies bare;          // in the target
    struct tree last_numbered;        // the target's last numbered copy in each namespace
    struct import_history history;    // of the events that were imported, also if they are gone
    bool stores_removed;              // the history does not keep an event from being stored
    bool allows_duplicates;           // a bare copy does not keep an event from being stored
    uint64_t removed;                 // events that were skipped because of the history
    uint64_t erased;                  // events that were skipped because the source has erased them
    uint64_t erased_present;          // such events that the target has, which count as present
    uint64_t expired;                 // events that were skipped because they are due
    uint64_t present;                 // events that were skipped because the target has them
    uint64_t doubtful;                // events that were skipped because it may have them
    uint64_t doubled;                 // events that were sent, and that the target has twice
    bool is_whole;                    // the last line said that nothing is missing behind it

    // Of the last draft:
    bool is_for_leader; // set by the caller: the leader needs room for its attributes
    uint64_t number;    // set by the caller: the number that the copy must get; 0: none or any
    bool is_expired;    // set by the caller: its time to live has passed
    bool is_erased;     // set by the caller: `weir rm` has taken it at the source
    struct event_identity identity;
    bool is_incomplete;
    bool is_unmarked;
    bool is_orphan;
    bool was_removed; // the history lists it, and `stores_removed` brings it back
    struct weir_attribute attributes[ATTRIBUTES_MAX];
    char parent[WEIR_ID_TEXT_SIZE];
    char id[WEIR_ID_TEXT_SIZE];
};

void copies_deinit(struct copies *copies);

// Starts over at the first line, on a new connection. Events without a result count as not stored
// until copies_note_stored reports them.
void copies_restart(struct copies *copies);

// For an import that goes on with a cluster that was restored from `cluster`. Keeps only the
// options, and the new ids of the events that the seals cover, which may be parents.
void copies_follow_restore(struct copies *copies, const struct version_vector *seals);

// For an import: notes an event that the target has. Call it once for each, before the first draft,
// and afterwards for the events stored since. *is_from_source_out: it is a copy from `cluster`.
// ERR_MEMORY, ERR_IO and ERR_CORRUPT with a reason.
int copies_note_stored(struct copies *copies, const struct weir_event *event,
                       bool *is_from_source_out, struct reason *reason) MUST_CHECK;

// Positive outcomes of copies_prepare: call it again after more results have come; or, for an
// import, do not store this event.
enum { COPIES_WAIT = 1, COPIES_SKIP = 2 };

// The draft is a copy of the event with this id and timestamp (empty: not known). Gives it the new
// id of its parent and the attributes that say where it is from; valid until the next call.
// ERR_MEMORY; ERR_INVALID with a reason: an import cannot identify the event.
int copies_prepare(struct copies *copies, struct weir_id old, struct weir_bytes timestamp,
                   struct weir_draft *draft, struct reason *reason) MUST_CHECK;

// The last draft, of this event, was handed over. ERR_MEMORY; ERR_IO with a reason.
int copies_sent(struct copies *copies, struct weir_id old, struct reason *reason) MUST_CHECK;

// The result of the next events. ERR_MEMORY.
int copies_stored(struct copies *copies, const struct weir_produced *produced) MUST_CHECK;
