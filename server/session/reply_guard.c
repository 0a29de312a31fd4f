// Filters are immutable and counted, so they are compiled and matched outside of the lock. The
// token's rights are checked under it, but only for a reply that would be refused.

#include "server/session/reply_guard.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/subscriptions/job_reply.h"
#include "proto/model/subscriptions/subscription_rights.h"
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
    struct buffer encoded = {0};
    struct reason ignored;
    if (subscription_definition_encode(definition, &encoded) ||
        filter_new_with(definition->entries, definition->entries_count, &conditions, &filter,
                        &ignored)) {
        buffer_deinit(&encoded);
        reply_guard_withdraw(entry);
        return;
    }
    struct guarded_filter before = *entry;
    pthread_mutex_lock(&guard->lock);
    if (!entry->guard) {
        hash_table_insert(&guard->filters, &entry->by_name, hash64_keyed(name, guard->seed));
    }
    entry->guard = guard;
    entry->name = name;
    entry->filter = filter;
    entry->definition = encoded;
    entry->is_numbered = definition->is_numbered;
    pthread_mutex_unlock(&guard->lock);
    filter_unref(before.filter);
    buffer_deinit(&before.definition);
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
    buffer_deinit(&entry->definition);
    *entry = (struct guarded_filter){0};
}

// --- Any loop ----------------------------------------------------------------------------------

// Call it under the lock. NULL: the subscription is not known.
static const struct guarded_filter *find_entry(struct reply_guard *guard, struct bytes name)
{
    for (struct hash_node *node = hash_table_find(&guard->filters, hash64_keyed(name, guard->seed));
         node; node = hash_table_find_next(node)) {
        const struct guarded_filter *entry = container_of(node, struct guarded_filter, by_name);
        if (bytes_equal(entry->name, name)) {
            return entry;
        }
    }
    return NULL;
}

// Returns a reference to the subscription's filter. NULL: the subscription is not known, or it
// wants numbered events and `are_numbered` is false.
static struct filter *find_filter(struct reply_guard *guard, struct bytes name, bool are_numbered)
{
    pthread_mutex_lock(&guard->lock);
    const struct guarded_filter *entry = find_entry(guard, name);
    struct filter *found =
        entry && (are_numbered || !entry->is_numbered) ? filter_ref(entry->filter) : NULL;
    pthread_mutex_unlock(&guard->lock);
    return found;
}

// Call it under the lock, and use the definition only there.
static bool find_definition(void *guard, struct bytes name,
                            struct subscription_definition *definition_out)
{
    const struct guarded_filter *entry = find_entry(guard, name);
    struct bytes encoded = entry ? buffer_bytes(&entry->definition) : (struct bytes){0};
    return entry && subscription_definition_decode(&encoded, definition_out) == 0;
}

static bool may_consume(struct reply_guard *guard, const struct rights *rights, struct bytes name)
{
    if (!rights) {
        return true;
    }
    const struct subscription_finder others = {find_definition, guard};
    struct subscription_definition definition;
    pthread_mutex_lock(&guard->lock);
    bool is_covered = find_definition(guard, name, &definition) &&
                      subscription_rights_cover(&rights->consume, name, &definition, others);
    pthread_mutex_unlock(&guard->lock);
    return is_covered;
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
    bool is_loop = filter && find_delivered(filter, events, &reply) &&
                   may_consume(guard, session->rights, subscription);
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
