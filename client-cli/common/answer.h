// Waits for the answer to a request, and describes a failure instead of printing it.
#pragma once

#include "client/weir.h"
#include "proto/base/err.h"

enum { ANSWER_TIMEOUT_MS = 30000 }; // for a node that may be behind a cut line

// `err` and `ticket` come from the request's call. Returns 0 if there is a result, which may be a
// refusal. Otherwise returns WEIR_WOKEN, or an error with a reason.
int answer_await(struct weir *weir, int err, uint64_t ticket, int64_t timeout_ms,
                 const struct weir_result **result_out, struct reason *reason) MUST_CHECK;

// The same, but a refusal is an error too.
int answer_await_success(struct weir *weir, int err, uint64_t ticket, int64_t timeout_ms,
                         const struct weir_result **result_out, struct reason *reason) MUST_CHECK;
