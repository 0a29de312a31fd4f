// The limit is one subscription for each 4 KiB of max_memory_mb, of which the readers' budget is an
// eighth. Kept subscriptions count too, because they keep their memory. No loop can end
// those of another, so they may take only half of the places.

#include "server/session/subscription_limit.h"

#include <assert.h>

#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum {
    MEMORY_BYTES_EACH = 4096,
    READER_SHARES = 8,
};

static size_t subscriptions_max(const struct node *node)
{
    size_t memory = node->step_budget.bytes_max * READER_SHARES;
    return (memory > MEMORY_BYTES_MIN ? memory : MEMORY_BYTES_MIN) / MEMORY_BYTES_EACH;
}

bool subscription_limit_refuses(struct session *session, const struct request *request)
{
    const struct node *node = session->service->node;
    size_t count = atomic_load_explicit(&node->client_subscriptions, memory_order_relaxed);
    if (session->is_inside || count < subscriptions_max(node)) {
        return false;
    }
    // A worker takes BUSY for a full subscription, and would not try another node.
    enum wire_error code = request->kind == REQUEST_ATTACH ? WIRE_REFUSED : WIRE_BUSY;
    session_answer_error(session, request->id, code,
                         "this node has %zu open reads and workers, the most that its memory "
                         "allows: try again later, use another node, or raise max_memory_mb",
                         subscriptions_max(node));
    return true;
}

bool subscription_limit_allows_keeping(const struct session *session)
{
    const struct node *node = session->service->node;
    size_t count = atomic_load_explicit(&node->client_subscriptions, memory_order_relaxed);
    return count <= subscriptions_max(node) / 2;
}

void subscription_limit_add(const struct session *session)
{
    struct service *service = session->service;
    if (!session->is_inside) {
        atomic_fetch_add_explicit(&service->node->client_subscriptions, 1, memory_order_relaxed);
    }
}

void subscription_limit_remove(const struct session *session)
{
    struct service *service = session->service;
    if (!session->is_inside) {
        size_t before = atomic_fetch_sub_explicit(&service->node->client_subscriptions, 1,
                                                  memory_order_relaxed);
        assert(before > 0);
    }
}
