// Symfony Messenger counts its delayed messages in a sorted set before each read, and fails at an
// error. weir has no sorted sets, so the count is always zero.

#include "server/frontend/resp/handlers.h"

static int run_zcount(struct resp_call *call)
{
    resp_write_integer(&call->reply, 0);
    return RESP_DONE;
}

const struct resp_handler RESP_ZCOUNT = {.run = run_zcount};
