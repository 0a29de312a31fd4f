// Error replies. Clients decide by the first word of an error, so those words are Redis's.

#include <stdarg.h>
#include <stdio.h>

#include "server/frontend/resp/resp.h"

enum { ERROR_BYTES_MAX = 1024 };

int resp_fail(struct resp_call *call, const char *format, ...)
{
    char text[ERROR_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    buffer_deinit(&call->reply.buffer);
    call->reply.failure = 0;
    resp_write_error(&call->reply, bytes_of_text(text));
    return RESP_DONE;
}

static const char *prefix_of(uint32_t code)
{
    switch (code) {
    case WIRE_DENIED:
        return "NOPERM";
    case WIRE_DISK_FULL:
        return "OOM";
    case WIRE_TIMEOUT:
    case WIRE_SHUTTING_DOWN:
    case WIRE_BUSY:
    case WIRE_NOT_MEMBER:
    case WIRE_NO_LEADER:
        return "TRYAGAIN";
    default:
        return "ERR";
    }
}

int resp_fail_with(struct resp_call *call, const struct reply *error)
{
    struct bytes text = error->error.text;
    return resp_fail(call, "%s %.*s", prefix_of(error->error.code), (int)text.length,
                     text.length > 0 ? (const char *)text.data : "");
}

int resp_fail_syntax(struct resp_call *call)
{
    return resp_fail(call, "ERR syntax error");
}

int resp_fail_integer(struct resp_call *call)
{
    return resp_fail(call, "ERR value is not an integer or out of range");
}

int resp_fail_arity(struct resp_call *call, const char *name)
{
    return resp_fail(call, "ERR wrong number of arguments for '%s' command", name);
}
