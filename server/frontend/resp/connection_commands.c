// Commands about the connection itself.

#include "server/frontend/resp/handlers.h"

static int run_ping(struct resp_call *call)
{
    if (call->args_count > 2) {
        return resp_fail_arity(call, "ping");
    }
    if (call->args_count == 2) {
        resp_write_bulk(&call->reply, call->args[1]);
    } else {
        resp_write_simple(&call->reply, bytes_of_text("PONG"));
    }
    return RESP_DONE;
}

const struct resp_handler RESP_PING = {.run = run_ping};
