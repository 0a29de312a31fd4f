// Bounds the memory that all Redis connections of a node hold for commands and replies. Each
// connection has a free allowance. The bytes above it count against one budget.
#pragma once

#include "server/frontend/resp/resp.h"

enum { RESP_ALLOWANCE_BYTES = 256 * 1024 };

// Records that the connection now holds so many bytes. Call it with 0 before the connection ends.
void budget_charge(struct resp *resp, size_t held_bytes);

// Whether the other connections have used up the budget, so that this one must keep to its
// allowance. Its own bytes do not count: a lone client can always have the largest reply.
bool budget_is_taken(const struct resp *resp);

// Whether so many bytes are above the allowance while the budget is taken.
bool budget_is_exceeded(const struct resp *resp, size_t bytes);

// Whether the budget is used up, and this connection has a share in that.
bool budget_is_burdened_by(const struct resp *resp);

// Answers the call with OOM, because the budget is exceeded. Returns RESP_DONE.
int budget_fail(struct resp_call *call);
