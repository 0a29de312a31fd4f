// Guards the links and archives of a cluster against an import that brings removed events back.
#pragma once

#include "client-cli/import/import_target.h"
#include "proto/model/events/version_vector.h"

// Set the first member, and leave the others zero. It outlives connections.
struct import_undo {
    const struct import_target *target;
    bool is_from_backup;          // the export is of a cluster that was restored from the target
    bool has_warned;              // of the links and archives that have no bookmark
    struct version_vector issued; // the ids that the target has had
    struct weir *weir;     // the connection at which `readers` is still to be loaded, or NULL
    struct buffer readers; // of struct undo_reader
};

void import_undo_deinit(struct import_undo *undo);

// After import_target_read, on each connection. Returns 0, or the exit status after saying why.
int import_undo_begin(struct import_undo *undo, struct weir *weir);

// Takes a line of the export that is not an event.
void import_undo_note_mark(struct import_undo *undo, struct bytes line);

// Call it before the last draft of the target's `copies` is stored. Warns if the target may have
// had that event. ERR_INVALID with a reason: it has had the event, and a link or an archive would
// copy it again, which is not allowed.
int import_undo_check(struct import_undo *undo, const char *name, struct weir_id old,
                      struct reason *reason) MUST_CHECK;
