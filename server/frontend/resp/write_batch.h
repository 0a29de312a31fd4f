// Collects entries, trims and deletions into one numbered request, whose steps the leader applies
// atomically.
#pragma once

#include "proto/model/numbered/step.h"
#include "server/frontend/resp/resp.h"

// A zeroed batch is empty.
struct write_batch {
    struct buffer events;
    struct buffer steps;
    uint32_t events_count;
    uint32_t steps_count;
    bool is_audited; // see request_numbered
};

void write_batch_deinit(struct write_batch *batch);

// Checks a key before it goes into a batch. Returns false after answering the call with an error.
bool write_key_check(struct resp_call *call, struct bytes key);

// Adds a step whose key was checked. ERR_MEMORY.
int write_batch_add_step(struct write_batch *batch, const struct step *step) MUST_CHECK;

// Submits the batch, and keeps it. A batch without steps appends its events to their one namespace.
// The results are those of resp_submit.
int write_batch_submit(const struct write_batch *batch, struct resp_call *call,
                       uint32_t tag) MUST_CHECK;

// Writes the error of a step and returns true, or returns false if the step has not failed.
bool write_step_error(struct resp_reply *reply, enum step_outcome outcome);

// Ends a call whose write has taken effect. Returns RESP_DONE, or RESP_CLOSE if there was no memory
// for the reply, because an error would tell the client that nothing was stored.
int write_finish(struct resp_call *call);

// Answers a REPLY_ERROR to a batch; with UNKNOWN if it may have been stored. Returns RESP_CLOSE if
// the session accepts no further writes, else RESP_DONE.
int write_batch_fail(struct resp_call *call, const struct session_item *item);

// The same for the numbered requests of MeiliES and EventflowDB, whose clients take every error to
// mean that nothing was stored. If the request may have been stored, it closes without a reply.
int write_fail_with(struct resp_call *call, const struct session_item *item);

// Other failures make the session refuse all later writes, so that none overtakes the failed one.
bool write_error_concerns_only_the_request(uint32_t code);
