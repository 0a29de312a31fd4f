// The text of a cursor together with the removals that its reader has accounted for, as libweir has
// it: "@1042.1,998.2", and then '~' and those bytes in base64url.
#pragma once

#include "proto/model/events/version_vector.h"

#define RESUME_CURSOR_SEPARATOR '~'

// Appends the text. It is a plain cursor if `accounted` is empty. ERR_MEMORY.
int resume_cursor_format(const struct version_vector *cursor, struct bytes accounted,
                         struct buffer *out) MUST_CHECK;

// Reads such a text, or a plain cursor. The accounted removals are appended to `accounted`, unless
// that is NULL. ERR_INVALID with a reason, ERR_MEMORY.
int resume_cursor_parse(struct bytes text, struct version_vector *cursor, struct buffer *accounted,
                        struct reason *reason) MUST_CHECK;

// Cuts the cursor of a former cluster to the seals of the restore, which are a plain cursor.
// Appends the result, and a NUL that does not count. *was_covered_out: the position is unchanged,
// so all events that its reader has passed were restored. ERR_INVALID, ERR_MEMORY.
int resume_cursor_cut(struct bytes text, struct bytes seals, struct buffer *out,
                      bool *was_covered_out) MUST_CHECK;

// Why the cursor of another cluster is refused.
#define RESUME_CURSOR_FOREIGN "the cursor is of another cluster, and means nothing in this one"
#define RESUME_CURSOR_UNCOVERED                                                                    \
    "the cursor is of another cluster, and ahead of the backup from which this one was restored: " \
    "its reader may have seen events that are lost"
