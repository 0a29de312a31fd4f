// The calls of the other parts of the log to the indexer, which follows the log and writes the
// index.
#pragma once

#include "storage/store_state.h"

struct indexer *indexer_new(void); // NULL: no memory
// Closes the index, and frees store->indexer, which may be NULL.
void indexer_close(struct store *store);
// Ends store_wait_index.
void indexer_interrupt(struct store *store);

// Opens the index, or begins to build it again. `is_other_log`: the log has lost something.
// ERR_MEMORY.
int store_open_index(struct store *store, bool is_other_log) MUST_CHECK;
// Counts the events that the indexer has still to read. Call it at a start.
void indexer_count_behind(struct store *store);

// A page of namespaces, and rows, are exact: they wait until the index holds all that was visible
// when they were asked for (`ordinal_min`). If this returns true, the indexer keeps the read,
// and puts it back into the readers' queue later.
bool indexer_holds_read(struct store *store, struct read *read);

// Whether the index cannot be built now, and whether a full disk is the cause.
bool indexer_is_broken(const struct store *store);
bool indexer_lacks_room(const struct store *store);
// The number of system namespaces in the index.
uint64_t indexer_system_names(const struct store *store);

// The index gave this error, in any thread: what it said before holds, it says nothing more, and is
// built again. INDEX_KNOWS_LOST: events that it may know were given up.
enum { INDEX_KNOWS_LOST = 1 };
void store_lose_index(struct store *store, int error);
// Whether it can be asked.
bool store_has_index(const struct store *store);
void store_signal_index(struct store *store);
// Makes the indexer show all events to readers soon, instead of within a second.
void indexer_ask_for_flush(struct store *store);
// Begins a survey for emptied names early, if the log's count of swept events has risen much.
void indexer_note_swept(struct store *store, uint64_t swept_events);
void store_note_commit(struct store *store, size_t bytes); // wakes the indexer only if needed
