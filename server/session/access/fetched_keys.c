// The loops only note their requests here. server/cluster/issuer_keys.c fetches, and fills the
// sets.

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

struct bytes access_stored_keys(const struct access_fold *fold, const struct uuid *keys_id,
                                struct event_id *id_out)
{
    const struct access_entry *entry = access_fold_find(fold, keys_id);
    struct access_event event;
    struct login_terms terms;
    *id_out = entry ? entry->latest : (struct event_id){0};
    if (!entry || access_event_decode(buffer_bytes(&entry->data), &event) != 0 ||
        access_terms_of(event.rights, &terms) != 0) {
        return (struct bytes){0};
    }
    return terms.keys;
}

struct bytes fetched_keys_in_use(const struct node *node, const struct access_fold *fold,
                                 const struct uuid *source, const struct login_terms *terms)
{
    if (terms->keys.length > 0 || terms->issuer.length == 0) {
        return terms->keys;
    }
    const struct uuid keys_id = access_keys_id(source, terms);
    struct event_id id;
    const struct bytes stored = access_stored_keys(fold, &keys_id, &id);
    const struct fetched_set *set =
        node->fetched_keys ? fetched_keys_set_of(node->fetched_keys, source) : NULL;
    return set && set->keys.length > 0 ? buffer_bytes(&set->keys) : stored;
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
        set && (is_outdated || set->is_fetching || instant_reached(set->request_at, service->now));
    bool is_new = set && !is_outdated && !set->is_fetching && !set->is_requested;
    if (is_new) {
        set->is_requested = true;
    }
    pthread_mutex_unlock(&fetched->lock);
    if (is_new) {
        fetched_keys_notify(fetched);
    }
    return is_soon;
}
