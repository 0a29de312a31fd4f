// Reads the start and the options of a durable subscription from parameters, in the words of
// `weir subscriptions create`. HTTP_ANSWERED if one is wrong; ERR_MEMORY.
#pragma once

#include "server/frontend/http/http.h"

// Zero-initialised is valid. The caller frees `cursor`, into which the start may point.
struct http_definition_text {
    struct buffer cursor;
    enum dot_rule dots; // for the patterns of a subscription with this start
    bool has_start;     // a parameter has said where to start
};

int http_start_read(struct http *http, struct http_target *target,
                    struct http_definition_text *text, struct request_start *start_out) MUST_CHECK;

// The views point into the target.
int http_definition_read(struct http *http, struct http_target *target,
                         struct subscription_definition *definition_out) MUST_CHECK;

// Reads the options that can change in place. The result may be empty.
int http_tuning_read(struct http *http, struct http_target *target,
                     struct tuning *tuning_out) MUST_CHECK;

// Adds `paused` and `rate` to the tuning. A subscription cannot be created with these.
int http_pacing_read(struct http *http, struct http_target *target,
                     struct tuning *tuning) MUST_CHECK;
