// The lock is held only to find or exchange a filter. Filters are immutable and counted, so they
// are compiled and matched outside of it.

#include "server/session/reply_guard.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/access/rights.h"
#include "proto/model/subscriptions/job_reply.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum { NAME_SHOWN_MAX = 60 };

struct reply_guard {
    pthread_mutex_t lock;
    struct hash_table filters; // under the lock
    uint64_t seed;
};

struct reply_guard *reply_guard_new(uint64_t seed)
{
    struct reply_guard *guard = calloc(1, sizeof *guard);
    if (guard) {
        pthread_mutex_init(&guard->lock, NULL);
        guard->seed = seed;
    }
    return guard;
}

void reply_guard_free(struct reply_guard *guard)
{
    if (!guard) {
        return;
    }
    assert(guard->filters.count == 0);
    hash_table_deinit(&guard->filters, NULL);
    pthread_mutex_destroy(&guard->lock);
    free(guard);
}

// --- The first loop ----------------------------------------------------------------------------

void reply_guard_publish(struct reply_guard *guard, struct guarded_filter *entry, struct bytes name,
                         const struct subscription_definition *definition)
{
    assert(!entry->guard || (entry->guard == guard && bytes_equal(entry->name, name)));
    const struct filter_conditions conditions = {.attributes = definition->attributes,
                                                 .attributes_count = definition->attributes_count};
    struct filter *filter;
    struct reason ignored;
    if (filter_new_with(definition->entries, definition->entries_count, &conditions, &filter,
                        &ignored)) {
        reply_guard_withdraw(entry);
        return;
    }
    struct filter *before = entry->filter;
    pthread_mutex_lock(&guard->lock);
    if (!entry->guard) {
        hash_table_insert(&guard->filters, &entry->by_name, hash64_keyed(name, guard->seed));
    }
    entry->guard = guard;
    entry->name = name;
    entry->filter = filter;
    entry->is_numbered = definition->is_numbered;
    pthread_mutex_unlock(&guard->lock);
    filter_unref(before);
}

void reply_guard_withdraw(struct guarded_filter *entry)
{
    struct reply_guard *guard = entry->guard;
    if (!guard) {
        return;
    }
    pthread_mutex_lock(&guard->lock);
    hash_table_remove(&guard->filters, &entry->by_name);
    pthread_mutex_unlock(&guard->lock);
    filter_unref(entry->filter);
    *entry = (struct guarded_filter){0};
}

// --- Any loop ----------------------------------------------------------------------------------

// Returns a reference to the subscription's filter. NULL: the subscription is not known, or it
// wants numbered events and `are_numbered` is false.
static struct filter *find_filter(struct reply_guard *guard, struct bytes name, bool are_numbered)
{
    const uint64_t hash = hash64_keyed(name, guard->seed);
    struct filter *found = NULL;
    pthread_mutex_lock(&guard->lock);
    for (struct hash_node *node = hash_table_find(&guard->filters, hash); node && !found;
         node = hash_table_find_next(node)) {
        const struct guarded_filter *entry = container_of(node, struct guarded_filter, by_name);
        if (bytes_equal(entry->name, name) && (are_numbered || !entry->is_numbered)) {
            found = filter_ref(entry->filter);
        }
    }
    pthread_mutex_unlock(&guard->lock);
    return found;
}

// Whether the glob names the parked events of a subscription that the rights cover.
static bool covers_parked(struct reply_guard *guard, const struct rights_list *consume,
                          const struct glob *glob)
{
    const size_t prefix = sizeof PARKED_NAMESPACE - 1;
    bool is_exact;
    const struct bytes space = glob_prefix(glob, &is_exact);
    if (!is_exact || !namespace_is_parked(space)) {
        return false;
    }
    struct filter *parking =
        find_filter(guard, bytes_of(space.data + prefix, space.length - prefix), true);
    bool is_covered = parking != NULL;
    for (size_t i = 0; is_covered && i < filter_globs_count(parking); i++) {
        is_covered = rights_cover_glob(consume, filter_glob(parking, i));
    }
    filter_unref(parking);
    return is_covered;
}

static bool may_consume(struct reply_guard *guard, const struct rights *rights,
                        const struct filter *filter)
{
    for (size_t i = 0; rights && i < filter_globs_count(filter); i++) {
        const struct glob *glob = filter_glob(filter, i);
        if (!rights_cover_glob(&rights->consume, glob) &&
            !covers_parked(guard, &rights->consume, glob)) {
            return false;
        }
    }
    return true;
}

static bool find_delivered(const struct filter *filter, struct bytes events,
                           struct event *event_out)
{
    while (events.length > 0 && event_next(&events, event_out) == 0) {
        if (job_reply_is_delivered(filter, event_out)) {
            return true;
        }
    }
    return false;
}

static int shown_length(struct bytes name)
{
    return name.length < NAME_SHOWN_MAX ? (int)name.length : NAME_SHOWN_MAX;
}

int reply_guard_check(const struct session *session, struct bytes subscription, struct bytes events,
                      bool are_numbered, struct reason *reason)
{
    struct reply_guard *guard = session->service->node->reply_guard;
    struct filter *filter = find_filter(guard, subscription, are_numbered);
    struct event reply;
    bool is_loop = filter && may_consume(guard, session->rights, filter) &&
                   find_delivered(filter, events, &reply);
    filter_unref(filter);
    if (!is_loop) {
        return 0;
    }
    return reason_set(reason, ERR_INVALID,
                      "subscription %.*s would receive its own reply in %.*s, and answer it for "
                      "ever: narrow its patterns, or reply elsewhere",
                      shown_length(subscription), (const char *)subscription.data,
                      shown_length(reply.name), (const char *)reply.name.data);
}
