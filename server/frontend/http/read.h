// The parameters of GET /events that other requests have too. The functions return
// HTTP_ANSWERED if a parameter is wrong, or ERR_MEMORY.
#pragma once

#include "server/frontend/http/http.h"

// Reads namespace, attr, order and not-before. The views point into the target.
int http_read_selection(struct http *http, struct http_target *target,
                        struct request_subscribe *subscribe) MUST_CHECK;

// Reads `data`, which every request that returns events takes. *embeds_json_out says whether data
// that is JSON is to be written as a value.
int http_read_data_form(struct http *http, struct http_target *target,
                        bool *embeds_json_out) MUST_CHECK;

// Reads from, since and last. A start cursor is encoded into `cursor`, which the caller frees.
// *dots_out is the rule for the patterns of a reader with this start.
int http_read_start(struct http *http, struct http_target *target, struct buffer *cursor,
                    struct request_subscribe *subscribe, enum dot_rule *dots_out) MUST_CHECK;
