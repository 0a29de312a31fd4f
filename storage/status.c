// Collects the numbers that the parts of a store keep about themselves.

#include "storage/indexer/indexer.h"
#include "storage/key_tally.h"
#include "storage/read/readers.h"
#include "storage/removal/sweep.h"
#include "storage/store_state.h"

void store_status(struct store *store, struct store_status *status_out)
{
    struct store_status status = {0};
    pthread_mutex_lock(&store->published.lock);
    status.events = store->published.totals.events;
    uint64_t system_events = store->published.totals.system_events;
    status.user_events = status.events > system_events ? status.events - system_events : 0;
    status.bytes = store->published.totals.bytes;
    status.chunks = store->published.totals.chunks;
    status.commits = store->published.commits;
    status.counter_next = version_vector_get(&store->published.vector, store->config.actor) + 1;
    pthread_mutex_unlock(&store->published.lock);
    pthread_mutex_lock(&store->damage.lock);
    status.corrupt_chunks = store->damage.found;
    status.damaged_chunks = store->damage.open;
    status.repaired_chunks = store->damage.repaired;
    status.last_corruption = store->damage.last;
    pthread_mutex_unlock(&store->damage.lock);
    sweep_status(store, &status);
    scrub_status(store, &status);
    // Between the two counts, so that 0 means that the namespaces include all counted events.
    status.index_behind = atomic_load(&store->index_behind);
    uint64_t names = index_namespaces_count(store->index);
    uint64_t emptied = index_emptied_count(store->index);
    status.namespaces = names > emptied ? names - emptied : 0;
    uint64_t system_names = indexer_system_names(store);
    status.user_namespaces =
        status.namespaces > system_names ? status.namespaces - system_names : 0;
    status.disk_free_bytes = disk_free_bytes(store->log);
    status.reserve_bytes = store->config.reserve_bytes;
    latency_add(&status.syncs, &store->syncs);
    (void)disk_is_damaged(store->log, &status.damaged_file);
    *status_out = status;
}

uint64_t store_ordinal(struct store *store)
{
    pthread_mutex_lock(&store->published.lock);
    uint64_t ordinal = store->published.ordinal;
    pthread_mutex_unlock(&store->published.lock);
    return ordinal;
}

struct store_usage store_measure_usage(struct store *store)
{
    return (struct store_usage){
        .log_bytes = disk_used_bytes(store->log),
        .index_bytes = disk_used_bytes(store->index_disk),
        .memory_bytes =
            disk_memory_bytes(store->log) + index_disk_memory_bytes(store->index) +
            recent_bytes(&store->recent) + index_memory_bytes(store->index) +
            key_tally_memory_bytes(store->keys) + stream_cache_bytes(store->readers->streams) +
            stream_news_bytes(store->readers->news) + stream_news_bytes(store->readers->arrivals) +
            atomic_load(&store->appended_bytes),
    };
}
