// The loops only note their wishes here. server/cluster/issuer_keys.c fetches, and fills the sets.

#include "server/session/access/fetched_keys.h"

#include "server/session/letter.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

static struct fetched_set *find_set(struct fetched_keys *fetched, const struct uuid *source)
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
        node->fetched_keys ? find_set(node->fetched_keys, source) : NULL;
    return set && stored.counter <= set->counter ? buffer_bytes(&set->keys) : (struct bytes){0};
}

bool fetched_keys_want(struct service *service, const struct uuid *source)
{
    struct fetched_keys *fetched = service->node->fetched_keys;
    if (!fetched) {
        return false;
    }
    pthread_mutex_lock(&fetched->lock);
    struct fetched_set *set = find_set(fetched, source);
    bool is_new = set && !set->is_fetching && !set->is_wished;
    bool is_soon = set && (set->is_fetching || instant_reached(set->wish_at, service->now));
    if (is_new) {
        set->is_wished = true;
    }
    pthread_mutex_unlock(&fetched->lock);
    if (is_new) {
        mailbox_wake(service->node);
    }
    return is_soon;
}
