// The rows with which a node answers ACCESS_LIST and ACCESS_LOGINS. Each row is an event of access,
// after its length in 4 bytes.
#pragma once

#include "proto/model/access/access_event.h"

// Takes a row off the front of *rest, into which the views point. ERR_INVALID or ERR_VERSION.
int access_rows_take(struct bytes *rest, struct access_event *event_out) MUST_CHECK;

// Returns the source's fixed keys as a JSON key set. For a source without fixed keys, returns the
// set in `rows`, which may be empty.
struct bytes access_rows_keys(struct bytes rows, const struct access_event *source);
