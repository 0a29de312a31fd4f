// The read that turns a start at an id or a time into a cursor.
#pragma once

#include "proto/model/requests/request.h"
#include "storage/store.h"

// Makes `read` one that finds what lies before an id or a time, as far as `upper` goes. ERR_MEMORY.
int start_read(struct read *read, enum start_kind kind, struct event_id id, uint64_t time_ms,
               const struct version_vector *upper) MUST_CHECK;
