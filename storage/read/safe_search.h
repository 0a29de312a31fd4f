// Finds the safe points of a canonical read: the places at which it has returned all of its events
// of each produce or slot, or none.
#pragma once

#include "proto/model/events/chunk.h"

struct read;
struct safe_search;
struct store;

// Call it before each step. ERR_MEMORY.
int safe_search_begin_step(struct store *store, struct safe_search *search,
                           const struct read *read) MUST_CHECK;

// Notes that the read returns so many events of this chunk.
void safe_search_note(struct safe_search *search, const struct chunk_header *header,
                      unsigned events);

// Returns true if the step must end here, at a safe point. No further event is below `next`.
bool safe_search_stops_before(struct safe_search *search, struct event_id next);
