// The memory of a call, and its place in the connection's queue.
#pragma once

#include "server/frontend/resp/resp.h"

// A request's id has the tag in these low bits. Above them is the call's serial, or 0 for the
// listener.
enum { CALL_TAG_BITS = 24 };

// Copies a command that resp_parse has accepted. Returns NULL if there is no memory.
struct resp_call *call_new(struct resp *resp, struct bytes bytes, uint32_t words_count,
                           const struct resp_command *command);

// Also removes the call from its list.
void call_free(struct resp_call *call);

static inline uint64_t call_request_id(const struct resp_call *call, uint32_t tag)
{
    return (uint64_t)call->serial << CALL_TAG_BITS | tag;
}

static inline struct resp_call *call_of(const struct list_node *link)
{
    return container_of(link, struct resp_call, link);
}

static inline struct resp_call *first_call(const struct resp *resp)
{
    return list_is_empty(&resp->calls) ? NULL : call_of(resp->calls.next);
}

static inline struct resp_call *call_after(const struct resp_call *call)
{
    return call->link.next == &call->resp->calls ? NULL : call_of(call->link.next);
}
