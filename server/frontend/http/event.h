// The data of one event as an answer, for routes other than GET /event/ID.
#pragma once

#include "proto/model/events/slice.h"
#include "server/frontend/http/http.h"

// Ends the request's route, and answers as ?raw does, but with this status. `event` is the first of
// `slice`. Takes the reference to the block that holds both.
void http_event_answer_raw(struct http *http, unsigned status, struct block *block,
                           const struct slice *slice, const struct event *event);

// Adds a header whose value is percent-encoded, except for plain ASCII. ERR_MEMORY.
int http_add_encoded_header(struct http *http, const char *name, struct bytes text) MUST_CHECK;

// Calls http_begin with the headers and the content type of the event, whose id is the first of
// `slice`. ERR_MEMORY, ERR_CORRUPT.
int http_begin_raw(struct http *http, unsigned status, const struct slice *slice,
                   const struct event *event) MUST_CHECK;
