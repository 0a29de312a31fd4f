// The further requests of a route that takes several steps. They wait while the session is full.
#pragma once

#include "server/frontend/http/http.h"

// Submits the request; its reply goes to the route's `take`. A request that waits keeps only the
// fields that are on the wire. False: there was no memory, and the route has ended.
bool http_submit_next(struct http *http, const struct request *request);

// Tries again to submit the request that waits, if there is any. The route may end.
void http_submit_postponed(struct http *http);
