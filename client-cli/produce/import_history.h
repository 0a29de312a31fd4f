// The ids of the source's events that imports have stored in the target, whether or not it still
// has them. The target keeps them as import records (proto/model/events/import_record.h).
#pragma once

#include "client/weir.h"
#include "proto/base/bytes.h"
#include "proto/base/tree.h"

// Zero-initialised is empty.
struct import_history {
    struct tree recorded; // runs of ids, by actor
    struct tree by_right; // runs of ids that count only within a right, by that and the actor
    struct tree unsaved;  // runs of ids that no record has yet, by actor
};

void import_history_deinit(struct import_history *history);

// Takes a number and the space after it off the front of a record's data. False: there is none.
bool import_history_take_number(struct bytes *rest, uint64_t *number_out);

// Takes in a record of the target. Ignores the records of other sources than `cluster`, and stops
// at malformed data. Unless it `is_trusted`, it counts only within its writer's rights. ERR_MEMORY.
int import_history_read(struct import_history *history, const char *cluster,
                        const struct weir_event *record, bool is_trusted) MUST_CHECK;

// Whether a record that counts for this namespace lists the id.
bool import_history_has(struct import_history *history, struct weir_id id, struct bytes name);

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
