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

// Estimates the length of a gzip body without unpacking it.
size_t http_body_unpacked_length(struct http *http, const struct produce_options *options,
                                 struct bytes packed);

// HTTP_ANSWERED if the body is malformed or too large; ERR_MEMORY.
int http_body_read(struct http_body *body, struct http *http, const struct produce_options *options,
                   const struct http_request *request) MUST_CHECK;
