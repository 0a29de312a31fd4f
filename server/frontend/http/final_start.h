// The start of a fresh read with until-final. It subscribes at the empty cursor, to be told of
// earlier removals. If the node only says that events may be gone, a read from number 1 decides.
// Unless that finds a gap, the read begins again as an ordinary fresh read.
#pragma once

#include "server/frontend/http/http.h"

struct http_final_start;

// Copies the request. Returns NULL without memory. Release the result with free().
struct http_final_start *http_final_start_new(const struct request *request);

// Returns true if it has consumed the item, and false if the item belongs to the answer.
bool http_final_start_take(struct http_final_start *start, struct http *http,
                           const struct session_item *item);
