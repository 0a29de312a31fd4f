// Asks the service about a key: its length, and the numbers that a range of ids covers.
#pragma once

#include "server/frontend/resp/resp.h"

#define TEXT_PLAIN_ONLY                                                                            \
    "WRONGTYPE this namespace has only plain events: read it with weir consume or HTTP"

// Submits a VERSION for the ids from `start` to `end`, both inclusive. It needs the right to
// consume. The entries then have the numbers from `from_number` to `until_number` - 1. The results
// are those of resp_submit.
int key_state_submit(struct resp_call *call, uint32_t tag, struct bytes key,
                     struct event_number start, struct event_number end) MUST_CHECK;

// Returns the state in the answer. Returns NULL after answering the call with an error, also if the
// namespace has only plain events.
const struct reply_version *key_state_take(struct resp_call *call, const struct session_item *item);
