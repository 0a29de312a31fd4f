// One row per kind of request; CONTRIBUTING.md says what else a new one needs.

#include "proto/model/request_type.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

#define AFTER(member) offsetof(struct request, member.after)

// clang-format off
const struct request_type REQUEST_TYPES[REQUEST_KIND_MAX + 1] = {
    [REQUEST_HELLO] = {
        .name = "hello", .elements = 4, .reply = REPLY_HELLO,
        .permission = PERMISSION_ANYBODY, .handler = HANDLER_NONE,
        .is_served_early = true,
    },
    [REQUEST_PING] = {
        .name = "ping", .elements = 0, .reply = REPLY_PONG,
        .permission = PERMISSION_ANYBODY, .handler = HANDLER_IMMEDIATE,
        .is_served_early = true,
    },
    [REQUEST_PRODUCE] = {
        .name = "produce", .elements = 3, .reply = REPLY_PRODUCED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_PRODUCE,
        .after_offset = AFTER(produce), .is_served_early = true,
    },
    [REQUEST_SUBSCRIBE] = {
        .name = "subscribe", .elements = 2, .reply = REPLY_SUBSCRIBED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_SUBSCRIBE,
        .after_offset = AFTER(subscribe),
    },
    [REQUEST_CREDIT] = {
        .name = "credit", .elements = 1,
        .permission = PERMISSION_ANYBODY, .handler = HANDLER_FLOW_CONTROL,
        .is_served_early = true,
    },
    [REQUEST_STOP] = {
        .name = "stop", .elements = 0,
        .permission = PERMISSION_ANYBODY, .handler = HANDLER_FLOW_CONTROL,
        .is_served_early = true,
    },
    [REQUEST_GET] = {
        .name = "get", .elements = 2, .reply = REPLY_EVENTS,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_QUERY,
        .after_offset = AFTER(get),
    },
    [REQUEST_LAST] = {
        .name = "last", .elements = 3, .reply = REPLY_EVENTS,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_QUERY,
        .after_offset = AFTER(last),
    },
    [REQUEST_NEIGHBOR] = {
        .name = "neighbor", .elements = 4, .reply = REPLY_EVENTS,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_QUERY,
        .after_offset = AFTER(neighbor),
    },
    [REQUEST_NAMESPACES] = {
        .name = "namespaces", .elements = 4, .reply = REPLY_NAMESPACES,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_QUERY,
        .after_offset = AFTER(namespaces),
    },
    [REQUEST_STATUS] = {
        .name = "status", .elements = 0, .reply = REPLY_STATUS,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_IMMEDIATE,
        .is_served_early = true, .is_diagnostic = true,
    },
    [REQUEST_CLUSTER] = {
        .name = "cluster", .elements = 5, .reply = REPLY_CLUSTER,
        .permission = PERMISSION_UNRESTRICTED, .handler = HANDLER_FIRST_LOOP,
        .is_served_early = true, .is_diagnostic = true,
    },
    [REQUEST_ATTACH] = {
        .name = "attach", .elements = 3, .reply = REPLY_ATTACHED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_ATTACH,
        .after_offset = AFTER(attach),
    },
    [REQUEST_ACK] = {
        .name = "ack", .elements = 4, .reply = REPLY_ACKED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_ACK,
        .is_served_early = true,
    },
    [REQUEST_NACK] = {
        .name = "nack", .elements = 5, .reply = REPLY_ACKED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_ACK,
        .is_served_early = true,
    },
    [REQUEST_SUBSCRIPTIONS] = {
        .name = "subscriptions", .elements = 5, .reply = REPLY_SUBSCRIPTIONS,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(subscriptions),
    },
    [REQUEST_EXTEND] = {
        .name = "extend", .elements = 4, .reply = REPLY_ACKED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_ACK,
        .is_served_early = true,
    },
    [REQUEST_ACCESS] = {
        .name = "access", .elements = 4, .reply = REPLY_ACCESS,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_FIRST_LOOP,
    },
    [REQUEST_STRAND] = {
        .name = "strand", .elements = 2, .reply = REPLY_STRAND,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_QUERY,
    },
    [REQUEST_NUMBERED] = {
        .name = "numbered", .elements = 5, .reply = REPLY_NUMBERED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_NUMBERED,
        .after_offset = AFTER(numbered),
    },
    [REQUEST_BARRIER] = {
        .name = "barrier", .elements = 0, .reply = REPLY_BARRIER,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_NUMBERED,
    },
    [REQUEST_VERSION] = {
        .name = "version", .elements = 3, .reply = REPLY_VERSION,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_QUERY,
        .after_offset = AFTER(version),
    },
    [REQUEST_PAGE] = {
        .name = "page", .elements = 4, .reply = REPLY_EVENTS,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_QUERY,
        .after_offset = AFTER(page),
    },
    [REQUEST_REMOVE] = {
        .name = "remove", .elements = 7, .reply = REPLY_REMOVED,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(remove),
    },
    [REQUEST_RETENTION] = {
        .name = "retention", .elements = 7, .reply = REPLY_RETENTION,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_FIRST_LOOP,
    },
    [REQUEST_TAKE] = {
        .name = "take", .elements = 8, .reply = REPLY_TAKEN,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(take),
    },
    [REQUEST_SETTLE] = {
        .name = "settle", .elements = 7, .reply = REPLY_SETTLED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(settle),
    },
    [REQUEST_PENDING] = {
        .name = "pending", .elements = 11, .reply = REPLY_PENDING,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(pending),
    },
    [REQUEST_ERASE] = {
        .name = "erase", .elements = 2, .reply = REPLY_REMOVED,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_FIRST_LOOP,
    },
};
// clang-format on

struct request_after request_after_of(const struct request *request)
{
    struct request_after after = {0};
    size_t offset = request_type_of(request->kind)->after_offset;
    if (offset != 0) {
        memcpy(&after, (const char *)request + offset, sizeof after);
    }
    return after;
}

void request_set_after(struct request *request, struct request_after after)
{
    size_t offset = request_type_of(request->kind)->after_offset;
    assert(offset != 0);
    memcpy((char *)request + offset, &after, sizeof after);
}
