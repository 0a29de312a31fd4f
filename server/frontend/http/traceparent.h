// The setting http_traceparent: events keep the W3C trace context of the request that brought them.
#pragma once

#include "server/frontend/http/http.h"

// If the setting is on and the request has a valid traceparent header, adds it as an attribute to
// each of the encoded events that has room and no such attribute. `other_bytes` is the size of the
// rest of the request. Without memory, or in a request of over 8 MiB, the events stay as they are.
void http_traceparent_add(const struct http *http, const struct http_head *head,
                          struct buffer *events, size_t other_bytes);
