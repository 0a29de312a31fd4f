// Each loop keeps a reference to the patterns of the policies, so it takes a lock only after one
// has changed.

#include "server/session/produce/transient.h"

#include "proto/model/reading/filter.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

void transient_take_policies(struct node *node, struct filter *kept)
{
    pthread_mutex_lock(&node->why_lock);
    struct filter *previous = node->transient.kept;
    node->transient.kept = kept;
    atomic_fetch_add(&node->transient.version, 1);
    pthread_mutex_unlock(&node->why_lock);
    filter_unref(previous);
}

static void adopt_policies(struct service *service)
{
    struct node *node = service->node;
    filter_unref(service->kept);
    pthread_mutex_lock(&node->why_lock);
    service->kept = node->transient.kept ? filter_ref(node->transient.kept) : NULL;
    service->kept_version = atomic_load(&node->transient.version);
    pthread_mutex_unlock(&node->why_lock);
}

bool transient_mark_init(struct transient_mark *mark, struct service *service, struct bytes name)
{
    const struct transient_rules *rules = &service->node->transient;
    if (atomic_load(&rules->version) != service->kept_version) {
        adopt_policies(service);
    }
    if (service->kept && filter_matches(service->kept, name)) {
        return false;
    }
    bool is_short = atomic_load_explicit(&rules->is_space_low, memory_order_relaxed);
    mark->attribute =
        ttl_encode(is_short ? TRANSIENT_SHORT_TTL_MS : TRANSIENT_TTL_MS_MAX, mark->room);
    return true;
}
