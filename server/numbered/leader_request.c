// Moves requests between the leader's lists. A chain remembers the serial of its first failed
// request, so the requests before that one still get their verdicts.

#include <stdarg.h>
#include <stdio.h>

#include "server/numbered/leader_state.h"

void request_move(struct leader *leader, struct leader_request *request, struct list_node *list)
{
    row_cache_unref(&leader->cache, request->version_row);
    row_cache_unref(&leader->cache, request->producer_row);
    row_cache_unref(&leader->cache, request->older_row);
    leader_steps_release(&leader->cache, request);
    request->version_row = NULL;
    request->producer_row = NULL;
    request->older_row = NULL;
    list_remove(&request->link);
    list_append(list, &request->link);
}

void request_fail(struct leader *leader, struct leader_request *request, enum wire_error error,
                  const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(request->reason.text, sizeof request->reason.text, format, arguments);
    va_end(arguments);
    request->error = error;
    request->verdict = (struct produce_verdict){0};
    request->head = (struct event_id){0};
    struct leader_chain *chain = request->chain;
    if (chain && (chain->failed_at == 0 || chain->failed_at > request->serial)) {
        chain->failed_at = request->serial;
    }
    request_move(leader, request, &leader->finished);
}

void request_fail_for_memory(struct leader *leader, struct leader_request *request)
{
    request_fail(leader, request, WIRE_BUSY,
                 "nothing was stored: the leader is out of memory; try again later");
}

void request_fail_for_read(struct leader *leader, struct leader_request *request,
                           const struct read *read)
{
    // A leader that awaits a repair hands over if it can, and the request then goes to its
    // successor.
    enum wire_error damaged = leader->series.can_be_replaced ? WIRE_NO_LEADER : WIRE_CORRUPT;
    bool may_pass = read->result == ERR_BUSY && leader->series.can_be_replaced; // it is full
    enum wire_error other = read->result == ERR_BUSY ? WIRE_DISK_FULL : WIRE_INTERNAL;
    request_fail(leader, request, read->result == ERR_CORRUPT || may_pass ? damaged : other,
                 "nothing was stored: the leader cannot read its index: %s",
                 read->reason.text[0] != '\0' ? read->reason.text : err_text(read->result));
}

bool request_fail_if_chain_broken(struct leader *leader, struct leader_request *request)
{
    const struct leader_chain *chain = request->chain;
    if (!chain || chain->failed_at == 0 || chain->failed_at > request->serial) {
        return false;
    }
    request_fail(leader, request, WIRE_NO_LEADER,
                 "nothing was stored: an earlier request on this connection failed; connect again "
                 "and send them in order");
    return true;
}
