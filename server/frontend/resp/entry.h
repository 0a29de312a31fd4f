// A stream entry is a numbered event as Redis clients see it: an id, and a list of fields.
#pragma once

#include "proto/model/events/slice.h"
#include "proto/model/numbered/numbered.h"
#include "server/frontend/resp/reply.h"

struct session_item;

struct entry {
    struct event_number id;
    struct event_id event_id;
    struct event event; // points into the item's block
};

// A position in the slices of an item.
struct entry_walk {
    struct bytes rest;  // the slices after the current one
    struct slice slice; // the rest of the current slice
};

// Begins before the item's first event. The item need not have a block.
struct entry_walk entry_walk_of(const struct session_item *item);

// Takes the next entry, and skips plain events. Returns false at the end.
bool entry_next(struct entry_walk *walk, struct entry *entry_out);

// Writes [id, [name, value, ...]]. An event that does not hold fields has the field `data`,
// followed by its attributes.
void entry_write(struct resp_reply *reply, const struct entry *entry);

// Completes the reply of XREAD or XREADGROUP, which holds the entries of so many keys.
void entry_finish_keys(struct resp_reply *reply, uint64_t keys_count);
