// The queue of a connection's calls, as connection.c drives it.
#pragma once

#include "server/frontend/resp/resp.h"

// Copies a parsed command into a new call, and starts that if it may. Small appends wait for
// calls_start, so that they can be joined. `command` is NULL if the name is unknown. RESP_AGAIN:
// the command is not taken, and must be offered again later. ERR_MEMORY.
int calls_add(struct resp *resp, struct bytes bytes, uint32_t words_count,
              const struct resp_command *command) MUST_CHECK;

// Starts the calls that may start. It is due after the last calls_add of a feed.
void calls_start(struct resp *resp);

// Starts calls, hands them the session's items, and moves finished replies to resp->answers.
void calls_advance(struct resp *resp);

// Charges the memory that the connection holds now to the node's budget.
void calls_charge(struct resp *resp);

// Returns the oldest call if it is running, else NULL.
struct resp_call *calls_running_first(const struct resp *resp);

// Tells the oldest call that its deadline is reached.
void calls_expire_first(struct resp *resp);

// Ends all calls without answers, and the listener.
void calls_drop(struct resp *resp);
