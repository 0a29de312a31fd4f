// Turns the body of a POST into encoded events: unpacks it, and splits it as the options say.
#pragma once

#include "server/frontend/http/produce_options.h"

// Zero-initialised is valid. The caller frees `events`, also after a failure.
struct http_body {
    struct buffer events;
    uint32_t count;
    // The format that the sender may have meant, if the body was stored whole. Else BODY_EVENT.
    enum body_format resembles;
};

// Returns SESSION_SATURATED if it is known, without reading the body, that the node has no room for
// its events now; otherwise 0. `request` is the request to come, without events.
int http_body_check_room(struct http *http, const struct produce_options *options,
                         struct bytes body, const struct request *request) MUST_CHECK;

// Appends the content of a gzip body. HTTP_ANSWERED if it is malformed or too large; ERR_MEMORY.
int http_body_unpack(struct http *http, const struct produce_options *options, struct bytes packed,
                     struct buffer *out) MUST_CHECK;

// HTTP_ANSWERED if the body is malformed or too large; ERR_MEMORY.
int http_body_read(struct http_body *body, struct http *http, const struct produce_options *options,
                   const struct http_request *request) MUST_CHECK;
