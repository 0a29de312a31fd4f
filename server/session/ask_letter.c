// Makes the letter for a client's request, and names the reasons for which it cannot be sent.

#include "proto/model/rights.h"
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

struct letter *letter_of_client(const struct session *session, enum letter_kind kind,
                                const struct request *request)
{
    static const struct rights everything = {.is_admin = true};
    const struct rights *held = session->is_admin ? &everything : session->rights;
    struct request own = *request;
    struct buffer rights = {0};
    uint8_t holder[16];
    if (held && rights_encode(held, &rights)) {
        return NULL;
    }
    if (own.kind == REQUEST_ATTACH) {
        narrow_definition(session, &own.attach.definition);
        own.attach.rights = buffer_bytes(&rights);
    } else if (own.kind == REQUEST_SUBSCRIPTIONS) {
        narrow_definition(session, &own.subscriptions.definition);
        own.subscriptions.rights = buffer_bytes(&rights);
    } else if (own.kind == REQUEST_SETTLE) {
        own.settle.rights = buffer_bytes(&rights);
    } else if (own.kind == REQUEST_PENDING) {
        own.pending.rights = buffer_bytes(&rights);
    } else if (own.kind == REQUEST_TAKE) {
        own.take.rights = buffer_bytes(&rights);
        own.take.client = bytes_of_text(session->client);
    }
    if (own.kind == REQUEST_TAKE && !own.take.is_named && own.take.holder.length == 0) {
        const struct node_env *env = &session->service->env;
        env->random(env->context, holder, sizeof holder);
        own.take.holder = bytes_of(holder, sizeof holder);
    }
    struct letter *letter = letter_of(kind, &own);
    buffer_deinit(&rights);
    return letter;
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

const char *ask_wait_text(int result)
{
    return result == ERR_CLOSED ? TEXT_NODE_STOPPING : TEXT_AFTER_LATE;
}
