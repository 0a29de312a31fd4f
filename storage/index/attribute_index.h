// The index of attributes: which events have a key with a value, by a 32-bit hash of both. It
// shares the disk of the index of names, but has a watermark of its own, and never skips a chunk.
// If it is behind, the indexer fetches the missing chunks from the log, and reads scan them.
// These functions are for the indexing thread; reads come through index_cursor_open.
#pragma once

#include "storage/index/index.h"

// Starts the attribute index, which is idle until then. No reader may be running. If its stored
// state is missing, damaged or for other `unindexed` keys (see store_config), it begins again.
// ERR_MEMORY.
int index_attributes_open(struct index *index, const char *const *unindexed) MUST_CHECK;
// The same for a second index, with the keys of the first.
int index_attributes_open_like(struct index *index, const struct index *first) MUST_CHECK;

// Whether index_attributes_write has work. No chunks should be fetched until it is done.
bool index_attributes_want_write(const struct index *index);
// Writes a segment or the head, or deletes some outdated keys. ERR_IO, ERR_CORRUPT, ERR_MEMORY.
int index_attributes_write(struct index *index) MUST_CHECK;
// Writes the tail, however short it is, and then the head if it may. The same errors.
int index_attributes_write_all(struct index *index) MUST_CHECK;

// Finds an actor of which the index of names has more. It sets *reached to that actor and the
// counter that the attributes have reached: the lowest such id above *reached. False: none.
bool index_attributes_find_lag(const struct index *index, struct event_id *reached);

// Adds a chunk with its plain body, or an empty range, if it is the next one of its actor and there
// is room. index_add does this too. ERR_MEMORY.
int index_attributes_add(struct index *index, const struct chunk_header *header,
                         struct bytes body) MUST_CHECK;

// Passes a range that was given up. ERR_MEMORY.
int index_attributes_pass(struct index *index, uint16_t actor, uint64_t last) MUST_CHECK;

// Returns the counter up to which the attributes of an actor's events are indexed.
uint64_t index_attributes_reached(const struct index *index, uint16_t actor);
