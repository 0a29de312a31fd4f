// While other connections use up the budget, a client is not read from once 64 KiB of replies wait.
// Above the allowance, transactions, commands other than writes, and replies that need another read
// or list pending entries fail with OOM. The entries of a failed claim stay with their new
// consumer. XREADGROUP with > does not fail: it takes one entry of each key, and leaves out further
// keys.
#include "server/frontend/resp/budget.h"

void budget_charge(struct resp *resp, size_t held_bytes)
{
    struct resp_shared *shared = resp->settings->shared;
    size_t excess = held_bytes > RESP_ALLOWANCE_BYTES ? held_bytes - RESP_ALLOWANCE_BYTES : 0;
    if (shared != NULL && excess != resp->budget_bytes) {
        // A difference below zero wraps around, and so does the sum.
        atomic_fetch_add_explicit(&shared->used_bytes, excess - resp->budget_bytes,
                                  memory_order_relaxed);
        resp->budget_bytes = excess;
    }
}

static bool is_used_up_without(const struct resp *resp, size_t bytes)
{
    struct resp_shared *shared = resp->settings->shared;
    return shared != NULL &&
           atomic_load_explicit(&shared->used_bytes, memory_order_relaxed) - bytes >=
               shared->budget_bytes;
}

bool budget_is_taken(const struct resp *resp)
{
    return is_used_up_without(resp, resp->budget_bytes);
}

bool budget_is_exceeded(const struct resp *resp, size_t bytes)
{
    return bytes > RESP_ALLOWANCE_BYTES && budget_is_taken(resp);
}

bool budget_is_burdened_by(const struct resp *resp)
{
    return resp->budget_bytes > 0 && is_used_up_without(resp, 0);
}

int budget_fail(struct resp_call *call)
{
    return resp_fail(call,
                     "OOM other Redis clients use up the node's memory for commands and replies: "
                     "try again, send or ask for less at a time, or raise max_memory_mb");
}
