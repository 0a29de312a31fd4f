// The text of a cursor together with the removals that its reader has accounted for, as libweir and
// the command line have it: "@1042.1,998.2", and then '~' and those bytes in base64url.
#pragma once

#include "proto/model/version_vector.h"

#define RESUME_CURSOR_SEPARATOR '~'

// Appends the text. It is a plain cursor if `accounted` is empty. ERR_MEMORY.
int resume_cursor_format(const struct version_vector *cursor, struct bytes accounted,
                         struct buffer *out) MUST_CHECK;

// Reads such a text, or a plain cursor. The accounted removals are appended to `accounted`, unless
// that is NULL. ERR_INVALID with a reason, ERR_MEMORY.
int resume_cursor_parse(struct bytes text, struct version_vector *cursor, struct buffer *accounted,
                        struct reason *reason) MUST_CHECK;
