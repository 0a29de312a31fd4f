// A sleeper has a key for each exact name of its filter, and for the literal prefix of each
// pattern. The name of each new event is looked up whole, and at each length that such a prefix
// has. Only hashes are compared, because waking a subscription in vain does no harm.
//
// The sleepers pass exactly the blocks that each of them would pass on its own. So all wake up if a
// block is not at hand, for example because it has holes. They then read a few at a time, each up
// to the newest chunk at its turn. If all read at once, each would be behind again after its wait
// for a reading thread, and they would never get back to sleep.

#include "server/session/sleepers.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/chunk.h"
#include "proto/model/event.h"
#include "server/session/session.h"
#include "server/session/subscription.h"

enum {
    WAITS_BEFORE_SLEEP = 4, // a busy subscription stays awake, which costs less
    BUCKETS_FIRST = 64,
    IDLE_READS_MAX = 4,
};

struct sleep_key {
    struct list_node link; // of its bucket
    struct subscription *subscription;
    uint64_t hash;
    size_t prefix_length; // 0 for an exact name
};

void sleepers_deinit(struct sleepers *sleepers)
{
    assert(sleepers->keys_count == 0);
    free(sleepers->buckets);
    version_vector_deinit(&sleepers->passed);
}

// --- Keys --------------------------------------------------------------------------------------

static uint64_t hash_key(const struct service *service, struct bytes text, bool is_exact)
{
    return hash64_keyed(text, service->filters.seed + is_exact);
}

static struct list_node *bucket_of(const struct sleepers *sleepers, uint64_t hash)
{
    return &sleepers->buckets[hash & (sleepers->buckets_count - 1)];
}

static size_t count_keys(const struct subscription *subscription)
{
    return filter_globs_count(subscription->filter->filter);
}

// Returns false without memory, or if a pattern has no prefix.
static bool make_keys(struct subscription *subscription)
{
    size_t count = count_keys(subscription);
    struct sleep_key *keys = count > 0 ? malloc(count * sizeof *keys) : NULL;
    for (size_t i = 0; keys && i < count; i++) {
        bool is_exact;
        struct bytes text = glob_prefix(filter_glob(subscription->filter->filter, i), &is_exact);
        if (text.length == 0) {
            free(keys);
            return false;
        }
        if (!is_exact && text.length >= SLEEP_PREFIX_LENGTHS) {
            text.length = SLEEP_PREFIX_LENGTHS - 1;
        }
        keys[i] = (struct sleep_key){
            .subscription = subscription,
            .hash = hash_key(subscription->session->service, text, is_exact),
            .prefix_length = is_exact ? 0 : text.length,
        };
        list_init(&keys[i].link);
    }
    subscription->sleeper.keys = keys;
    return keys != NULL;
}

// Returns false without memory.
static bool reserve_buckets(struct sleepers *sleepers, size_t keys_count)
{
    static_assert((size_t)BUCKETS_FIRST >= PATTERNS_MAX, "one doubling makes room for a filter");
    struct list_node *old = sleepers->buckets;
    size_t old_count = sleepers->buckets_count;
    if (keys_count <= old_count) {
        return true;
    }
    size_t count = old ? 2 * old_count : BUCKETS_FIRST;
    struct list_node *buckets = malloc(count * sizeof *buckets);
    if (!buckets) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        list_init(&buckets[i]);
    }
    sleepers->buckets = buckets;
    sleepers->buckets_count = count;
    for (size_t i = 0; old && i < old_count; i++) {
        LIST_FOR_EACH(&old[i], link)
        {
            const struct sleep_key *key = container_of(link, struct sleep_key, link);
            list_remove(link);
            list_append(bucket_of(sleepers, key->hash), link);
        }
    }
    free(old);
    return true;
}

static void link_key(struct sleepers *sleepers, struct sleep_key *key)
{
    size_t length = key->prefix_length;
    list_append(bucket_of(sleepers, key->hash), &key->link);
    sleepers->keys_count++;
    if (length > 0 && sleepers->prefix_counts[length]++ == 0) {
        sleepers->prefix_lengths[length / 64] |= (uint64_t)1 << length % 64;
    }
}

static void unlink_key(struct sleepers *sleepers, struct sleep_key *key)
{
    size_t length = key->prefix_length;
    list_remove(&key->link);
    sleepers->keys_count--;
    if (length > 0 && --sleepers->prefix_counts[length] == 0) {
        sleepers->prefix_lengths[length / 64] &= ~((uint64_t)1 << length % 64);
    }
}

// --- Sleeping and waking -----------------------------------------------------------------------

// Merges `other` into the vector, and adds the rise to *sum. ERR_MEMORY.
static int raise_and_count(struct version_vector *vector, const struct version_vector *other,
                           uint64_t *sum)
{
    for (uint32_t i = 0; i < other->count; i++) {
        const struct version_entry *entry = &other->entries[i];
        uint64_t before = version_vector_get(vector, entry->actor);
        if (entry->counter <= before) {
            continue;
        }
        if (version_vector_set(vector, entry->actor, entry->counter)) {
            return ERR_MEMORY;
        }
        *sum += entry->counter - before;
    }
    return 0;
}

// The first sleeper sets the common position.
static bool is_at_common_position(const struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    struct sleepers *sleepers = &service->sleepers;
    if (sleepers->keys_count == 0) {
        sleepers->ordinal_next = service->ordinal + 1;
        sleepers->counted = 0;
        if (version_vector_copy(&sleepers->passed, store_port_served(service->port))) {
            return false;
        }
    }
    return subscription->ordinal_next == sleepers->ordinal_next &&
           version_vector_includes(&subscription->cursor, &sleepers->passed);
}

void subscription_try_sleep(struct subscription *subscription)
{
    struct sleepers *sleepers = &subscription->session->service->sleepers;
    struct sleeper *sleeper = &subscription->sleeper;
    assert(subscription->state == SUBSCRIPTION_LIVE && !sleeper->is_asleep);
    if (sleeper->waits < WAITS_BEFORE_SLEEP) {
        sleeper->waits++;
        return;
    }
    bool needs_every_block = subscription->end != END_NEVER || subscription->ahead.count > 0 ||
                             subscription->wants_marks;
    if (needs_every_block || !is_at_common_position(subscription)) {
        return;
    }
    size_t count = count_keys(subscription);
    if ((!sleeper->keys && !make_keys(subscription)) ||
        !reserve_buckets(sleepers, sleepers->keys_count + count)) {
        sleeper->waits = 0;
        return;
    }
    for (size_t i = 0; i < count; i++) {
        link_key(sleepers, &sleeper->keys[i]);
    }
    uint64_t untold = subscription->passed - subscription->passed_told;
    uint64_t left = untold < PROGRESS_EVENTS ? PROGRESS_EVENTS - untold : PROGRESS_EVENTS;
    sleeper->by_progress = (struct tree_node){
        .high = sleepers->counted + left,
        .low = ++sleepers->sleeps,
    };
    tree_insert(&sleepers->by_progress, &sleeper->by_progress);
    list_remove(&subscription->wait_link);
    sleeper->is_asleep = true;
    sleeper->is_idle = true;
    if (subscription->filter->references == 1) { // its only user has passed all live blocks
        shared_filter_drop_results(subscription->filter);
    }
}

void subscription_wake(struct subscription *subscription)
{
    struct sleeper *sleeper = &subscription->sleeper;
    if (!sleeper->is_asleep) {
        return;
    }
    struct service *service = subscription->session->service;
    struct sleepers *sleepers = &service->sleepers;
    for (size_t i = 0; i < count_keys(subscription); i++) {
        unlink_key(sleepers, &sleeper->keys[i]);
    }
    tree_remove(&sleepers->by_progress, &sleeper->by_progress);
    sleeper->is_asleep = false;
    list_append(&service->live, &subscription->wait_link);
    // Without memory it stays behind, and passes those chunks on its own.
    if (raise_and_count(&subscription->cursor, &sleepers->passed, &subscription->passed) == 0) {
        subscription->ordinal_next = sleepers->ordinal_next;
    }
    subscription->is_progress_due |=
        subscription->passed - subscription->passed_told >= PROGRESS_EVENTS;
}

static void wake_up_to(struct sleepers *sleepers, uint64_t counted)
{
    struct tree_node *node;
    while ((node = sleepers->by_progress.first) != NULL && node->high <= counted) {
        subscription_wake(container_of(node, struct subscription, sleeper.by_progress));
    }
}

void sleepers_wake_all(struct service *service)
{
    wake_up_to(&service->sleepers, UINT64_MAX);
}

// --- Catching up -------------------------------------------------------------------------------

bool subscription_may_catch_up(struct subscription *subscription)
{
    struct sleepers *sleepers = &subscription->session->service->sleepers;
    struct sleeper *sleeper = &subscription->sleeper;
    if (!sleeper->is_idle || sleepers->reads_count < IDLE_READS_MAX) {
        list_remove(&sleeper->behind_link);
        return true;
    }
    if (list_is_empty(&sleeper->behind_link)) {
        list_append(&sleepers->behind, &sleeper->behind_link);
    }
    return false;
}

void subscription_note_catch_up(struct subscription *subscription)
{
    struct sleeper *sleeper = &subscription->sleeper;
    assert(!sleeper->has_a_read);
    sleeper->has_a_read = sleeper->is_idle && subscription->is_reading;
    subscription->session->service->sleepers.reads_count += sleeper->has_a_read;
    sleeper->is_idle = true;
}

void subscription_note_read_done(struct subscription *subscription)
{
    subscription->session->service->sleepers.reads_count -= subscription->sleeper.has_a_read;
    subscription->sleeper.has_a_read = false;
}

struct subscription *sleepers_take_next_reader(struct sleepers *sleepers)
{
    struct list_node *link = list_first(&sleepers->behind);
    if (!link || sleepers->reads_count >= IDLE_READS_MAX) {
        return NULL;
    }
    list_remove(link);
    return container_of(link, struct subscription, sleeper.behind_link);
}

// --- New blocks --------------------------------------------------------------------------------

// Waking unlinks all keys of a subscription, so the walk goes on from a key that has stayed. If
// that key is gone too, it begins again.
static void wake_by_hash(struct sleepers *sleepers, uint64_t hash)
{
    struct list_node *bucket = bucket_of(sleepers, hash);
    struct list_node *stayed = bucket;
    while (stayed->next != bucket) {
        const struct sleep_key *key = container_of(stayed->next, struct sleep_key, link);
        if (key->hash != hash) {
            stayed = stayed->next;
            continue;
        }
        key->subscription->sleeper.waits = 0;
        key->subscription->sleeper.is_idle = false;
        subscription_wake(key->subscription);
        stayed = list_is_empty(stayed) ? bucket : stayed;
    }
}

static void wake_by_name(struct service *service, struct bytes name)
{
    struct sleepers *sleepers = &service->sleepers;
    wake_by_hash(sleepers, hash_key(service, name, true));
    for (size_t word = 0; word < SLEEP_PREFIX_LENGTHS / 64 && word * 64 <= name.length; word++) {
        for (uint64_t left = sleepers->prefix_lengths[word]; left != 0; left &= left - 1) {
            size_t length = word * 64 + (unsigned)__builtin_ctzll(left);
            if (length > name.length) {
                return;
            }
            wake_by_hash(sleepers, hash_key(service, bytes_of(name.data, length), false));
        }
    }
}

static int wake_by_block(struct service *service, const struct block *block)
{
    struct bytes rest = block_bytes(block);
    while (rest.length > 0 && service->sleepers.keys_count > 0) {
        struct chunk_header header;
        struct bytes body;
        struct bytes previous = {0};
        chunk_header_load(rest.data, &header);
        size_t length = CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
        int err = chunk_body(&header, bytes_of(rest.data, length), &service->selection.body, &body);
        if (err) {
            return err;
        }
        for (unsigned i = 0; i < header.count; i++) {
            struct event event;
            event_next_trusted(&body, &event);
            if (!bytes_equal(event.name, previous)) {
                wake_by_name(service, event.name);
            }
            previous = event.name;
        }
        rest = bytes_of(rest.data + length, rest.length - length);
    }
    return 0;
}

void sleepers_pass_blocks(struct service *service)
{
    struct sleepers *sleepers = &service->sleepers;
    while (sleepers->keys_count > 0 && sleepers->ordinal_next <= service->ordinal) {
        const struct live_block *next =
            live_blocks_find(&service->live_blocks, sleepers->ordinal_next);
        if (!next || next->ordinal_first != sleepers->ordinal_next ||
            wake_by_block(service, next->block) != 0 ||
            raise_and_count(&sleepers->passed, &next->last, &sleepers->counted) != 0) {
            sleepers_wake_all(service);
            return;
        }
        sleepers->ordinal_next = next->ordinal_last + 1;
    }
    wake_up_to(sleepers, sleepers->counted);
}
