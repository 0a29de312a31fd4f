// The loops only note their wishes here. server/cluster/issuer_keys.c fetches, and fills the sets.

#include "server/session/access/fetched_keys.h"

#include "server/session/node.h"
#include "server/session/service_state.h"

struct fetched_set *fetched_keys_set_of(struct fetched_keys *fetched, const struct uuid *source)
{
    LIST_FOR_EACH(&fetched->sets, link)
    {
        struct fetched_set *set = container_of(link, struct fetched_set, link);
        if (uuid_equal(&set->source, source)) {
            return set;
        }
    }
    return NULL;
}

struct bytes fetched_keys_find(const struct node *node, const struct uuid *source,
                               struct event_id stored)
{
    const struct fetched_set *set =
        node->fetched_keys ? fetched_keys_set_of(node->fetched_keys, source) : NULL;
    return set && stored.counter <= set->counter ? buffer_bytes(&set->keys) : (struct bytes){0};
}

void fetched_keys_notify(void *fetched_keys)
{
    struct fetched_keys *fetched = fetched_keys;
    atomic_store(&fetched->has_news, true);
    service_wake(fetched->first_loop);
}

bool fetched_keys_want(struct service *service, const struct uuid *source)
{
    struct fetched_keys *fetched = service->node->fetched_keys;
    if (!fetched) {
        return false;
    }
    pthread_mutex_lock(&fetched->lock);
    struct fetched_set *set = fetched->is_closed ? NULL : fetched_keys_set_of(fetched, source);
    // A fetch may have ended since this loop adopted the access that lacks the key.
    bool is_outdated = service->access_version != atomic_load(&service->node->access_version);
    bool is_soon =
        set && (is_outdated || set->is_fetching || instant_reached(set->wish_at, service->now));
    bool is_new = set && !is_outdated && !set->is_fetching && !set->is_wished;
    if (is_new) {
        set->is_wished = true;
    }
    pthread_mutex_unlock(&fetched->lock);
    if (is_new) {
        fetched_keys_notify(fetched);
    }
    return is_soon;
}
