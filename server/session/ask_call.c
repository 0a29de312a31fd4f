// Makes the call for a client's request, and names the reasons for which it cannot be sent.

#include "proto/model/access/rights.h"
#include "proto/model/requests/request_type.h"
#include "proto/model/subscriptions/follower.h"
#include "server/session/access/access.h"
#include "server/session/ask.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

// A subscription that names nothing wants everything that its creator may read.
static void narrow_definition(const struct session *session,
                              struct subscription_definition *definition)
{
    if (session->rights && definition->entries_count == 0) {
        definition->entries_count =
            rights_to_filter(&session->rights->consume, definition->entries);
    }
}

// The right to monitor covers the state of every follower, but nothing else of its subscription.
static bool is_unrestricted(const struct session *session, const struct request *request)
{
    return session->is_admin || (request->kind == REQUEST_SUBSCRIPTIONS &&
                                 request->subscriptions.which == SUBSCRIPTIONS_FOLLOWER &&
                                 session->rights && session->rights->may_monitor);
}

struct call *ask_call_new(const struct session *session, const struct request *request)
{
    static const struct rights everything = {.is_admin = true};
    const struct rights *held = is_unrestricted(session, request) ? &everything : session->rights;
    const struct request_type *type = request_type_of(request->kind);
    struct request own = *request;
    struct bytes *rights = request_field(&own, type->rights_offset);
    struct bytes *client = request_field(&own, type->client_offset);
    struct subscription_definition *definition = request_field(&own, type->definition_offset);
    struct buffer encoded = {0};
    uint8_t holder[16];
    if (rights && held && rights_encode(held, &encoded)) {
        return NULL;
    }
    if (rights) {
        *rights = buffer_bytes(&encoded);
    }
    if (client) {
        *client = bytes_of_text(session->client);
    }
    if (definition) {
        narrow_definition(session, definition);
    }
    if (own.kind == REQUEST_TAKE && !own.take.is_named && own.take.holder.length == 0) {
        const struct node_env *env = &session->service->env;
        env->random(env->context, holder, sizeof holder);
        own.take.holder = bytes_of(holder, sizeof holder);
    }
    uint8_t reason[FOLLOWER_REASON_BYTES_MAX]; // a long one must not travel to the coordinator
    uint8_t skip_reason[FOLLOWER_REASON_BYTES_MAX];
    if (request_is_about_follower(&own)) {
        struct request_skips *skips = &own.subscriptions.skips;
        skips->reason = follower_clean_reason(skips->reason, skip_reason);
        own.subscriptions.reason = follower_clean_reason(own.subscriptions.reason, reason);
    }
    struct call *call = call_from(&own);
    buffer_deinit(&encoded);
    return call;
}

enum wire_error ask_closed_error(const struct service *service)
{
    return service->node->mailbox ? WIRE_SHUTTING_DOWN : WIRE_UNSUPPORTED;
}

const char *ask_closed_text(const struct service *service)
{
    return service->node->mailbox ? TEXT_NODE_STOPPING : "this node runs without a cluster";
}

enum wire_error ask_wait_error(int result)
{
    return result == ERR_CLOSED ? WIRE_SHUTTING_DOWN : WIRE_TIMEOUT;
}

const char *ask_wait_text(const struct session *session, int result)
{
    return result == ERR_CLOSED ? TEXT_NODE_STOPPING : session_late_text(session, TEXT_AFTER_LATE);
}
