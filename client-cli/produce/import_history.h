// The ids of the source's events that imports have stored in the target, whether or not it still
// has them. The target keeps them as import records (proto/model/events/import_record.h).
#pragma once

#include "client/weir.h"
#include "proto/base/bytes.h"
#include "proto/base/tree.h"

// Zero-initialised is empty.
struct import_history {
    struct tree recorded; // runs of ids, by actor
    struct tree unsaved;  // runs of ids that no record has yet, by actor
};

void import_history_deinit(struct import_history *history);

// Takes a number and the space after it off the front of a record's data. False: there is none.
bool import_history_take_number(struct bytes *rest, uint64_t *number_out);

// Takes in a record of the target. Ignores the records of other sources than `cluster`, and stops
// at malformed data. ERR_MEMORY.
int import_history_read(struct import_history *history, const char *cluster,
                        const struct weir_event *record) MUST_CHECK;

// Whether a record lists this id.
bool import_history_has(struct import_history *history, struct weir_id id);

// Notes an id for the next record. ERR_MEMORY.
int import_history_add(struct import_history *history, struct weir_id id) MUST_CHECK;

static inline bool import_history_is_saved(const struct import_history *history)
{
    return history->unsaved.first == NULL;
}

// Moves unsaved ids, of which there must be some, into the data of a record. It has at most
// `length_max` bytes, but at least one run. ERR_MEMORY.
int import_history_write(struct import_history *history, const char *cluster, size_t length_max,
                         struct buffer *out) MUST_CHECK;
