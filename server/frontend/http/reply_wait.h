// POST ?reply: after the event is stored, the request waits for its reply and answers with that.
#pragma once

#include "server/frontend/http/produce_options.h"

// If the request has the parameter `reply`, checks it and the client's right to read the replies,
// and sets http->reply_wait. Call it before the produce is submitted. HTTP_ANSWERED, ERR_MEMORY.
int http_reply_wait_prepare(struct http *http, const struct produce_options *options,
                            struct instant now) MUST_CHECK;

// The event is stored under this id: replaces the request's route with one that waits for the
// reply. `is_repeat`: an earlier request stored the event.
void http_reply_wait_begin(struct http *http, struct event_id id, bool is_repeat);

// Frees http->reply_wait, if there is any.
void http_reply_wait_end(struct http *http);
