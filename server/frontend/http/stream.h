// The answer to a read: what a subscription brings, as NDJSON, server-sent events, one JSON
// document or raw data. It is written as it is sent, a piece at a time, so a client that does not
// read costs no more than what its subscription delivered last.
#pragma once

#include "server/frontend/http/http.h"

enum http_format {
    HTTP_NDJSON,
    HTTP_SSE,
    HTTP_JSON,
    HTTP_RAW, // only the data (raw.h)
};

struct http_stream_options {
    enum http_format format;
    bool is_followed;   // it goes on with new events
    bool ends_at_final; // with is_followed: the first final event is the last
    bool has_cursors;   // each event has the key "cursor"
    bool embeds_json;   // data that is JSON is written as a value
    bool continues_on_gone;
    bool depends_on_dots; // so every cursor has to state the rule
    enum dot_rule dots;
    uint64_t heartbeat_ms;
    uint64_t limit;    // events; 0: none
    struct bytes end;  // the cursor that it ends with, as text; empty: what the node has
    struct bytes blob; // HTTP_RAW: as for http_raw_init
};

// For the request that is being answered, kept until its end (routes.h). ERR_MEMORY.
int http_stream_new(struct http *http, const struct http_stream_options *options) MUST_CHECK;

// Makes the new stream start as final_start.h says. The caller submits the request. ERR_MEMORY.
int http_stream_check_beginning(struct http *http, const struct request *request) MUST_CHECK;

// Makes the new stream serve the blob of its options (blob_search.h), and submits its first
// request. Returns as session_submit does, or ERR_MEMORY.
int http_stream_ask_blob(struct http *http, const struct request *request) MUST_CHECK;

// Makes the new stream read the namespace backwards (backwards.h), and submits its first request.
// Such a stream has no cursors. Returns as session_submit does, or ERR_MEMORY.
int http_stream_ask_backwards(struct http *http, struct bytes name, uint64_t from,
                              const struct request_after *after, struct instant now) MUST_CHECK;
