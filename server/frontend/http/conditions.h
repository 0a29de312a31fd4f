// The conditions of a POST (?expect, ?key-header, Idempotency-Key, Producer-*), and the answers to
// a request that does not meet them.
#pragma once

#include "server/frontend/http/http.h"

struct http_conditions {
    struct produce_conditions asked; // its producer points into `producer`
    struct buffer producer;
    struct buffer name; // the namespace, for messages
};

// Whether http_conditions_read takes care of this header.
bool http_is_condition_header(struct bytes name);

// Sets *conditions_out to NULL if the request is a plain produce. HTTP_ANSWERED, ERR_MEMORY.
int http_conditions_read(struct http *http, struct http_request *request,
                         struct http_conditions **conditions_out) MUST_CHECK;
// The same for a transaction, which can only have a key. *conditions_out is never NULL.
int http_conditions_read_key(struct http *http, const struct http_head *head,
                             struct http_conditions **conditions_out) MUST_CHECK;
void http_conditions_free(struct http_conditions *conditions); // NULL is fine

// Answers with an error of the service. It mentions ?once=no if that would avoid the error.
void http_conditions_answer_error(struct http *http, const struct http_conditions *conditions,
                                  enum wire_error code, struct bytes text);

// Formats the members that the problem of a conflict has, each after a comma.
enum { HTTP_CONFLICT_MEMBERS_SIZE = 64 };
void http_conflict_format(enum expect_kind expect, uint64_t expected, uint64_t version,
                          char out[HTTP_CONFLICT_MEMBERS_SIZE]);

// Answers a conflict, a stale epoch or a gap, and returns HTTP_ANSWERED. If the events are stored,
// it adds the producer's headers to the coming answer, and returns 0.
int http_conditions_take_verdict(struct http *http, const struct http_conditions *conditions,
                                 const struct produce_verdict *verdict) MUST_CHECK;
