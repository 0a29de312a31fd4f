// A strict check of the line ends and chunks of a request. http-parser skips the bytes where it
// expects a line end without looking at them, so a proxy could see other requests than the node.
#pragma once

#include "proto/base/bytes.h"

enum http_framing_state {
    FRAMING_START, // empty lines may precede the request line
    FRAMING_HEAD_LINE,
    FRAMING_HEAD_LINE_START,
    FRAMING_PLAIN_BODY,
    FRAMING_SIZE_START,
    FRAMING_SIZE,
    FRAMING_AFTER_SIZE,
    FRAMING_EXTENSION,
    FRAMING_DATA,
    FRAMING_AFTER_DATA,
    FRAMING_TRAILERS,
};

// Zero-initialised before the first byte of a request.
struct http_framing {
    enum http_framing_state state;
    bool is_after_cr;
    uint64_t chunk_left;
};

// Checks the next bytes of one request, which the parser has accepted. `is_chunked` must be right
// once these bytes include the end of the head. Returns a description of the fault, or NULL if
// there is no fault.
const char *http_framing_check(struct http_framing *framing, struct bytes bytes,
                               bool is_chunked) MUST_CHECK;
