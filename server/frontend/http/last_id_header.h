// The header Weir-Last-Id: the answer to a write has it, and the client's next request sends it
// back.
#pragma once

#include "server/frontend/http/http.h"

// Leaves *last_id_out unchanged if the header is absent or empty. HTTP_ANSWERED: it is malformed.
int http_last_id_read(struct http *http, const struct http_head *head,
                      struct last_id *last_id_out) MUST_CHECK;

// Lets a read wait for the header's event. SESSION_SATURATED: it waits. HTTP_ANSWERED, as above.
int http_last_id_await(struct http *http, const struct http_request *request) MUST_CHECK;

// Adds the header for `count` events from `first` on, unless they are unknown or none.
void http_last_id_add(struct http *http, struct event_id first, uint32_t count);
