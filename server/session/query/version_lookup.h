// Answers a VERSION request from one read of the index's rows. query.c runs the read.
#pragma once

#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "storage/row_lookup.h"

struct read;
struct session;

// Zero-initialised is empty.
struct version_lookup {
    struct buffer name;
    struct buffer producer;
    struct row_lookup rows[4];      // of the namespace, the producer and the range
    const struct row_lookup *range; // two of `rows`, or NULL
    struct trimmed trimmed;         // if the request asks for the length
};

// Initialises `read` for the request. `lookup` must stay until the read is back. ERR_INVALID,
// ERR_LIMIT and ERR_DENIED come with a reason; ERR_MEMORY.
int version_lookup_prepare(struct version_lookup *lookup, struct read *read,
                           const struct session *session, const struct request_version *request,
                           struct reason *reason) MUST_CHECK;
void version_lookup_deinit(struct version_lookup *lookup);

// Whether the session has the right to see the answer.
bool version_lookup_is_allowed(const struct version_lookup *lookup, const struct session *session);

// Call this only after the read has succeeded.
void version_lookup_answer(const struct version_lookup *lookup, struct reply_version *answer_out);
