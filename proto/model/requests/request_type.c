// One row per kind of request; CONTRIBUTING.md says what else a new one needs.

#include "proto/model/requests/request_type.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

#define AT(field) offsetof(struct request, field)
#define AFTER(member) AT(member.after)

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
        .route = ROUTE_CLUSTER,
    },
    [REQUEST_ATTACH] = {
        .name = "attach", .elements = 3, .reply = REPLY_ATTACHED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_ATTACH,
        .after_offset = AFTER(attach),
        .route = ROUTE_CONSUMER, .subscription_offset = AT(attach.name),
        .rights_offset = AT(attach.rights), .client_offset = AT(attach.client),
        .definition_offset = AT(attach.definition), .views = {AT(attach.start.cursor)},
    },
    [REQUEST_ACK] = {
        .name = "ack", .elements = 4, .reply = REPLY_ACKED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_ACK,
        .is_served_early = true,
        .route = ROUTE_CONSUMER, .views = {AT(ack.ranges)},
    },
    [REQUEST_NACK] = {
        .name = "nack", .elements = 5, .reply = REPLY_ACKED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_ACK,
        .is_served_early = true,
        .route = ROUTE_CONSUMER, .views = {AT(nack.ranges), AT(nack.reason)},
    },
    [REQUEST_SUBSCRIPTIONS] = {
        .name = "subscriptions", .elements = 5, .reply = REPLY_SUBSCRIPTIONS,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(subscriptions),
        .route = ROUTE_SUBSCRIPTIONS, .subscription_offset = AT(subscriptions.name),
        .rights_offset = AT(subscriptions.rights),
        .definition_offset = AT(subscriptions.definition),
        .views = {AT(subscriptions.after_name), AT(subscriptions.start.cursor),
                  AT(subscriptions.first_key), AT(subscriptions.last_key),
                  AT(subscriptions.reason), AT(subscriptions.skips.reason)},
    },
    [REQUEST_EXTEND] = {
        .name = "extend", .elements = 4, .reply = REPLY_ACKED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_ACK,
        .is_served_early = true,
        .route = ROUTE_CONSUMER, .views = {AT(extend.ranges)},
    },
    [REQUEST_ACCESS] = {
        .name = "access", .elements = 4, .reply = REPLY_ACCESS,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_FIRST_LOOP,
        .route = ROUTE_ACCESS, .views = {AT(access.name), AT(access.rights)},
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
        .route = ROUTE_RETENTION, .views = {AT(remove.name)},
    },
    [REQUEST_RETENTION] = {
        .name = "retention", .elements = 7, .reply = REPLY_RETENTION,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_FIRST_LOOP,
        .route = ROUTE_RETENTION,
        .views = {AT(retention.policy.glob), AT(retention.policy.done_by)},
    },
    [REQUEST_TAKE] = {
        .name = "take", .elements = 8, .reply = REPLY_TAKEN,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(take),
        .route = ROUTE_LEASES, .subscription_offset = AT(take.name),
        .rights_offset = AT(take.rights), .client_offset = AT(take.client),
        .views = {AT(take.holder)},
    },
    [REQUEST_SETTLE] = {
        .name = "settle", .elements = 7, .reply = REPLY_SETTLED,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(settle),
        .route = ROUTE_LEASES, .subscription_offset = AT(settle.name),
        .rights_offset = AT(settle.rights), .views = {AT(settle.leases), AT(settle.reason)},
    },
    [REQUEST_PENDING] = {
        .name = "pending", .elements = 11, .reply = REPLY_PENDING,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(pending),
        .route = ROUTE_LEASES, .subscription_offset = AT(pending.name),
        .rights_offset = AT(pending.rights), .views = {AT(pending.holder), AT(pending.ids)},
    },
    [REQUEST_PARKED] = {
        .name = "parked", .elements = 4, .reply = REPLY_REMOVED,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_FIRST_LOOP,
        .after_offset = AFTER(parked),
        .route = ROUTE_PARKED, .views = {AT(parked.name), AT(parked.ids)},
    },
    [REQUEST_ERASE] = {
        .name = "erase", .elements = 2, .reply = REPLY_REMOVED,
        .permission = PERMISSION_ADMINISTRATOR, .handler = HANDLER_FIRST_LOOP,
        .route = ROUTE_RETENTION,
    },
    [REQUEST_TIMERS] = {
        .name = "timers", .elements = 6, .reply = REPLY_TIMERS,
        .permission = PERMISSION_CLIENT, .handler = HANDLER_QUERY,
        .after_offset = AFTER(timers),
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

static struct bytes view_at(const struct request *request, size_t offset)
{
    struct bytes view = {0};
    if (offset != 0) {
        memcpy(&view, (const char *)request + offset, sizeof view);
    }
    return view;
}

struct bytes request_subscription_of(const struct request *request)
{
    return view_at(request, request_type_of(request->kind)->subscription_offset);
}

struct bytes request_rights_of(const struct request *request)
{
    return view_at(request, request_type_of(request->kind)->rights_offset);
}

// --- Copies ------------------------------------------------------------------------------------

// One walk over the views both measures and copies them, so that the two cannot disagree.
struct copying {
    const struct request *source;
    struct request *copy; // NULL: only measure
    uint8_t *data;
    size_t length;
};

static void copy_view(struct copying *copying, size_t offset)
{
    struct bytes view = view_at(copying->source, offset);
    if (copying->copy && view.length > 0) {
        view.data = memcpy(copying->data + copying->length, view.data, view.length);
        memcpy((char *)copying->copy + offset, &view, sizeof view);
    }
    copying->length += view.length;
}

static void copy_definition(struct copying *copying, size_t offset)
{
    const char *base = (const char *)copying->source;
    const struct subscription_definition *definition = (const void *)(base + offset);
    copy_view(copying, (size_t)((const char *)&definition->key_attribute - base));
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        copy_view(copying, (size_t)((const char *)&definition->entries[i].text - base));
    }
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        copy_view(copying, (size_t)((const char *)&definition->attributes[i].name - base));
        copy_view(copying, (size_t)((const char *)&definition->attributes[i].value - base));
    }
}

static size_t copy_views(struct copying copying)
{
    const struct request_type *type = request_type_of(copying.source->kind);
    assert(type->route != ROUTE_NONE);
    if (type->after_offset != 0) {
        copy_view(&copying, type->after_offset + offsetof(struct request_after, cursor));
    }
    copy_view(&copying, type->subscription_offset);
    copy_view(&copying, type->rights_offset);
    copy_view(&copying, type->client_offset);
    for (size_t i = 0; i < REQUEST_VIEWS_MAX && type->views[i] != 0; i++) {
        copy_view(&copying, type->views[i]);
    }
    if (type->definition_offset != 0) {
        copy_definition(&copying, type->definition_offset);
    }
    return copying.length;
}

size_t request_views_length(const struct request *request)
{
    return copy_views((struct copying){.source = request});
}

void request_copy(const struct request *request, uint8_t *data, struct request *copy_out)
{
    *copy_out = *request;
    (void)copy_views((struct copying){.source = request, .copy = copy_out, .data = data});
}
