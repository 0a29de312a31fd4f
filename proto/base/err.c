// One table, indexed by the code without its sign, holds names and texts, so that a code cannot
// exist without them. Reasons often quote what a client sent, and end in logs and terminals: they
// are cleaned of control characters and malformed UTF-8 once, here, rather than by every caller.

#include "proto/base/err.h"

#include <assert.h>
#include <stdarg.h>

#include "proto/base/message.h"
#include "proto/base/utf8.h"

static const struct {
    const char *name;
    const char *text;
} ERRORS[] = {
    [-ERR_NONE] = {"none", "no error"},
    [-ERR_MEMORY] = {"memory", "out of memory, or a buffer is full"},
    [-ERR_IO] = {"io", "the operating system or the disk reported an error"},
    [-ERR_CORRUPT] = {"corrupt", "the data is damaged"},
    [-ERR_INVALID] = {"invalid", "the input is not valid"},
    [-ERR_LIMIT] = {"limit", "the input exceeds a limit"},
    [-ERR_FULL] = {"full", "the disk is full: no new events are accepted until there is space"},
    [-ERR_LOCKED] = {"locked", "another process is using it"},
    [-ERR_VERSION] = {"version", "unknown format or protocol version"},
    [-ERR_FOREIGN] = {"foreign", "it belongs to another program, node or cluster"},
    [-ERR_NOT_FOUND] = {"not found", "not found"},
    [-ERR_TIMEOUT] = {"timeout", "timed out"},
    [-ERR_CLOSED] = {"closed", "the connection was closed"},
    [-ERR_UNKNOWN] = {"unknown", "the outcome is unknown: it may or may not have happened"},
    [-ERR_BUSY] = {"busy", "busy: try again later"},
    [-ERR_DENIED] = {"denied", "not permitted"},
    [-ERR_CONNECT] = {"connect", "cannot connect"},
    [-ERR_UNSUPPORTED] = {"unsupported", "not supported by this node or this version"},
};

_Static_assert(sizeof ERRORS / sizeof ERRORS[0] == ERR_COUNT, "every code has a name and a text");

const char *err_name(int err)
{
    return err <= 0 && err > -ERR_COUNT ? ERRORS[-err].name : "unknown code";
}

const char *err_text(int err)
{
    return err <= 0 && err > -ERR_COUNT ? ERRORS[-err].text : "unknown error code";
}

void reason_clear(struct reason *reason)
{
    reason->text[0] = '\0';
}

int reason_set(struct reason *reason, int err, const char *format, ...)
{
    assert(format);
    if (reason) {
        va_list arguments;
        va_start(arguments, format);
        message_format_list(reason->text, sizeof reason->text, format, arguments);
        va_end(arguments);
        utf8_clean(reason->text);
    }
    return err;
}
