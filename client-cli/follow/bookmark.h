// The bookmark of an archive: a durable subscription that nobody consumes. Its position is the
// archive's last cursor, so it shows the lag, and `retention set --done-by` can wait for it.
#pragma once

#include "client-cli/common/option_values.h"
#include "proto/base/bytes.h"
#include "proto/base/err.h"

struct bookmark {
    const char *name; // NULL: none, and moving it does nothing
    const struct patterns *patterns;
    const char *archive_id;
    const char *key; // of a backup, which has no archive id; otherwise NULL
    bool has_failed; // the last move
};

// Resets the subscription to the cursor, or creates it there. Waits for a limited time. Fails with
// an error of libweir and a reason; ERR_INVALID: the subscription is not this archive's;
// ERR_BUSY: the node has not reached the cursor.
int bookmark_move(struct bookmark *bookmark, struct weir *weir, const char *cursor,
                  struct reason *reason) MUST_CHECK;

// Moves this archive's bookmark to the beginning, unless the node has reached it. Version 1.0.0
// moves it to a position that is ahead, and a policy then removes new events. Errors of libweir.
int bookmark_take_back(struct bookmark *bookmark, struct weir *weir,
                       struct reason *reason) MUST_CHECK;

// Fails as a move would, but changes nothing.
int bookmark_check(const struct bookmark *bookmark, struct weir *weir,
                   struct reason *reason) MUST_CHECK;

// Finds out whether this archive's bookmark exists, and has reached the cursor. Errors of libweir.
int bookmark_covers(const struct bookmark *bookmark, struct weir *weir, struct bytes cursor,
                    bool *covers_out, struct reason *reason) MUST_CHECK;
