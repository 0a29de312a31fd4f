// The requests with which senders test a URL before they post events to it.
#pragma once

#include "server/frontend/http/http.h"

// Returns whether a POST to the request's path stores events.
bool http_path_takes_events(const struct http_request *request);

// Returns whether the rights of the request's token cover producing to the namespace, or to any
// namespace if `name` is empty.
bool http_may_produce(const struct http *http, struct bytes name);

// Answers the webhook handshake of CloudEvents, and returns HTTP_ANSWERED. Returns 0 for any other
// request.
int http_handshake_answer(struct http *http, const struct http_request *request) MUST_CHECK;

// Answers a HEAD that comes from a sender, and returns HTTP_ANSWERED: its token may produce to the
// namespace but not read it, or its URL has a parameter that only POST takes. Returns 0 for any
// other request, or ERR_MEMORY. The request must have passed the gate, and its `rest` must be set.
int http_sender_head_answer(struct http *http, struct http_request *request) MUST_CHECK;
