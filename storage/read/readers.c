#include "storage/read/readers.h"

#include <stdlib.h>

struct readers *readers_new(uint64_t seed)
{
    struct readers *readers = calloc(1, sizeof *readers);
    struct empty_prefixes *empty_prefixes = readers ? empty_prefixes_new(seed) : NULL;
    struct kept_counts *kept_counts = empty_prefixes ? kept_counts_new(seed) : NULL;
    struct stream_cache *streams = kept_counts ? stream_cache_new() : NULL;
    if (streams == NULL) {
        kept_counts_free(kept_counts);
        empty_prefixes_free(empty_prefixes);
        free(readers);
        return NULL;
    }
    readers->empty_prefixes = empty_prefixes;
    readers->kept_counts = kept_counts;
    readers->streams = streams;
    pthread_mutex_init(&readers->lock, NULL);
    store_condition_init(&readers->changed);
    read_list_init(&readers->waiting);
    return readers;
}

void readers_free(struct readers *readers)
{
    if (readers == NULL) {
        return;
    }
    empty_prefixes_free(readers->empty_prefixes);
    kept_counts_free(readers->kept_counts);
    stream_cache_free(readers->streams);
    pthread_mutex_destroy(&readers->lock);
    pthread_cond_destroy(&readers->changed);
    free(readers);
}

uint64_t readers_bytes_max(const struct store *store)
{
    enum { BYTES_DEFAULT = 16 << 20 };
    return store->config.latest_bytes_max > 0 ? store->config.latest_bytes_max : BYTES_DEFAULT;
}

void readers_fit_streams(struct store *store)
{
    uint64_t bytes_max = readers_bytes_max(store);
    uint64_t taken = atomic_load(&store->readers->latest_bytes);
    stream_cache_shrink(store->readers->streams, taken < bytes_max ? bytes_max - taken : 0);
}

void readers_add(struct readers *readers, struct read *read)
{
    pthread_mutex_lock(&readers->lock);
    read_list_add(&readers->waiting, read);
    pthread_mutex_unlock(&readers->lock);
    pthread_cond_signal(&readers->changed);
}

struct read *readers_take(struct readers *readers)
{
    pthread_mutex_lock(&readers->lock);
    struct read *read = read_list_take(&readers->waiting);
    pthread_mutex_unlock(&readers->lock);
    return read;
}

void readers_interrupt(struct readers *readers)
{
    pthread_mutex_lock(&readers->lock);
    readers->interrupted = true;
    pthread_mutex_unlock(&readers->lock);
    pthread_cond_broadcast(&readers->changed);
}

void store_wait_read(struct store *store)
{
    struct readers *readers = store->readers;
    pthread_mutex_lock(&readers->lock);
    while (readers->waiting.first == NULL && !readers->interrupted) {
        pthread_cond_wait(&readers->changed, &readers->lock);
    }
    pthread_mutex_unlock(&readers->lock);
}
