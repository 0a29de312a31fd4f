// Runs a call's handler, and waits for other nodes before and after it if the command needs that.
// Only calls.c needs this header. The functions return as those of a handler.
#pragma once

#include "server/frontend/resp/resp.h"

int cluster_wait_run(struct resp_call *call);
int cluster_wait_take(struct resp_call *call, uint32_t tag, const struct session_item *item);
int cluster_wait_expire(struct resp_call *call);

// Whether the call would now wait for a barrier before its handler.
bool call_needs_barrier(const struct resp_call *call);
