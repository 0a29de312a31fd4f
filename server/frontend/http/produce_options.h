// The parameters and headers of a POST of events: the format of its body, and the namespace and
// attributes that its events get.
#pragma once

#include "proto/model/events/event.h"
#include "server/frontend/http/http.h"

enum body_format {
    BODY_EVENT,        // the body is the data of one event
    BODY_EVENT_LINES,  // application/x-ndjson: each line describes an event
    BODY_LINES,        // ?split=lines
    BODY_ARRAY,        // ?split=array
    BODY_CLOUD_EVENTS, // ?split=cloudevents, in structured or batch mode
    BODY_PARTS,        // of a transaction; not for http_body_read
};

// Zero-initialised is valid. Its views point into the request, and into its own buffers.
struct produce_options {
    enum body_format format;
    bool has_split;
    bool is_gzip;
    bool is_final;      // the last event gets the attribute final=true
    struct buffer name; // empty if the request names no namespace
    struct event_id parent;
    struct attribute attributes[ATTRIBUTES_MAX];
    size_t attributes_count;
    uint8_t named_headers[ATTRIBUTES_MAX]; // the indexes of the attributes that ?header= asks for
    size_t named_headers_count;
    struct buffer text; // holds the attributes that come from headers
    uint64_t ttl_ms;    // 0 if not given
    uint64_t replicas;  // 0 if not given
    uint64_t due_ms;    // of timers; at most one of these two is not 0
    uint64_t delay_ms;
    struct buffer cursor;
    struct request_after after;
    struct last_id last_id;
    struct produce_tag tag;
    bool is_local;                      // the key is
    const struct http_parameter *reply; // NULL if not given
    struct bytes subscription;          // whose job the events answer; empty if not given
};

static inline bool produce_options_set_timers(const struct produce_options *options)
{
    return options->due_ms != 0 || options->delay_ms != 0;
}

// Takes all remaining parameters, and refuses unknown ones. HTTP_ANSWERED, ERR_MEMORY.
int produce_options_read(struct produce_options *options, struct http *http,
                         struct http_request *request) MUST_CHECK;
// The same for a transaction, which has only `after`, `last_id` and `is_gzip`.
int produce_options_read_for_parts(struct produce_options *options, struct http *http,
                                   struct http_request *request) MUST_CHECK;
void produce_options_deinit(struct produce_options *options);

// Returns whether the body may exceed the data of one event, because it is split or packed.
bool produce_options_allow_long_body(struct http_request *request);
