// Finds out whether a queued plain produce is stored already: by another member, which may have got
// an earlier attempt, or under its local key. The commit looks for this node's own attempts.
#pragma once

#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"

struct produce_draft;
struct queued_produce;
struct session;

// The outcomes of both steps. They make the append of a produce that they find APPEND_FOUND.
enum earlier_copy_outcome { EARLIER_COPY_DONE, EARLIER_COPY_WAITING, EARLIER_COPY_REFUSED };

// Whether the request needs a search.
bool earlier_copy_is_possible(const struct session *session, const struct request_produce *request);

// Begins the search. `resume` is called when a step may get further. ERR_MEMORY; call
// earlier_copy_end then too.
int earlier_copy_begin(struct queued_produce *queued, const struct request_produce *request,
                       const struct produce_draft *draft,
                       void (*resume)(struct session *session)) MUST_CHECK;

// The first step: waits for the members' answers. It never refuses.
enum earlier_copy_outcome earlier_copy_await_members(struct queued_produce *queued);

// The last step, just before the produce goes to the store. A refusal sets both outputs.
enum earlier_copy_outcome earlier_copy_settle(struct queued_produce *queued,
                                              enum wire_error *error_out, struct reason *reason);

// The produce is published, or is not stored. It does nothing without a search.
void earlier_copy_end(struct queued_produce *queued);
