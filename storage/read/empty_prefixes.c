// A direct-mapped table: a name replaces the one that had its slot.

#include "storage/read/empty_prefixes.h"

#include <pthread.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/base/planted.h"

enum {
    ENTRIES_COUNT = IS_CHECKED ? 4 : 4096,
    PREFIX_ACTORS_MAX = 32, // bounds the table's memory to a few megabytes
};

struct empty_prefix {
    struct hash128 name_hash;
    struct version_vector prefix;
};

struct empty_prefixes {
    pthread_mutex_t lock;
    uint64_t seed;
    struct empty_prefix entries[ENTRIES_COUNT];
};

struct empty_prefixes *empty_prefixes_new(uint64_t seed)
{
    struct empty_prefixes *prefixes = calloc(1, sizeof *prefixes);
    if (prefixes) {
        pthread_mutex_init(&prefixes->lock, NULL);
        prefixes->seed = seed;
    }
    return prefixes;
}

void empty_prefixes_free(struct empty_prefixes *prefixes)
{
    if (!prefixes) {
        return;
    }
    for (size_t i = 0; i < ENTRIES_COUNT; i++) {
        version_vector_deinit(&prefixes->entries[i].prefix);
    }
    pthread_mutex_destroy(&prefixes->lock);
    free(prefixes);
}

static struct empty_prefix *entry_of(struct empty_prefixes *prefixes, const struct hash128 *hash)
{
    return &prefixes->entries[load_be64(hash->bytes) % ENTRIES_COUNT];
}

void empty_prefixes_add(struct empty_prefixes *prefixes, struct bytes name,
                        const struct version_vector *held, uint64_t counter)
{
    if (held->count > PREFIX_ACTORS_MAX) {
        return;
    }
    const struct hash128 hash = hash128_keyed(name, prefixes->seed);
    struct empty_prefix *entry = entry_of(prefixes, &hash);
    pthread_mutex_lock(&prefixes->lock);
    if (!hash128_equal(&entry->name_hash, &hash)) {
        entry->name_hash = hash;
        version_vector_clear(&entry->prefix);
    }
    (void)!version_vector_merge_up_to(&entry->prefix, held, counter); // a partial merge is valid
    pthread_mutex_unlock(&prefixes->lock);
}

bool empty_prefixes_raise(struct empty_prefixes *prefixes, struct bytes name,
                          struct version_vector *prefix)
{
    const struct hash128 hash = hash128_keyed(name, prefixes->seed);
    const struct empty_prefix *entry = entry_of(prefixes, &hash);
    pthread_mutex_lock(&prefixes->lock);
    bool rises =
        hash128_equal(&entry->name_hash, &hash) && !version_vector_includes(prefix, &entry->prefix);
    if (rises) {
        (void)!version_vector_merge(prefix, &entry->prefix);
    }
    pthread_mutex_unlock(&prefixes->lock);
    return rises;
}
