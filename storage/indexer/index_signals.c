// The calls through which other threads wake the indexer, ask for its state, and tell it that the
// index is lost.

#include "proto/base/limits.h"
#include "storage/indexer/indexer_state.h"
#include "storage/store_state.h"

enum { WAKE_BYTES = 32 * KIB };

void store_signal_index(struct store *store)
{
    pthread_mutex_lock(&store->indexer->lock);
    store->indexer->has_news = true;
    pthread_mutex_unlock(&store->indexer->lock);
    pthread_cond_signal(&store->indexer->changed);
}

void indexer_ask_for_flush(struct store *store)
{
    if (!indexer_is_broken(store)) { // a broken indexer retries at its own pace
        atomic_store(&store->indexer->is_flush_asked, true);
        store_signal_index(store);
    }
}

// Waking the indexer for every small commit takes a processor from the next one. Readers see only
// what is flushed, so an indexer that will wake for its next flush anyway can sleep until then.
void store_note_commit(struct store *store, size_t bytes)
{
    pthread_mutex_lock(&store->indexer->lock);
    store->indexer->unseen_bytes += bytes;
    bool must_wake = !store->indexer->wakes_by_itself || store->indexer->unseen_bytes >= WAKE_BYTES;
    store->indexer->has_news |= must_wake;
    pthread_mutex_unlock(&store->indexer->lock);
    if (must_wake) {
        pthread_cond_signal(&store->indexer->changed);
    }
}

bool store_has_index(const struct store *store)
{
    return atomic_load(&store->indexer->lost) == 0;
}

void store_lose_index(struct store *store, int error)
{
    int whole = 0;
    if (error == ERR_CLOSED) {
        return; // the reader's cursor was of an earlier index
    }
    if (atomic_compare_exchange_strong(&store->indexer->lost, &whole, error)) {
        store_signal_index(store);
    }
}

void indexer_interrupt(struct store *store)
{
    pthread_mutex_lock(&store->indexer->lock);
    store->indexer->interrupted = true;
    pthread_mutex_unlock(&store->indexer->lock);
    pthread_cond_broadcast(&store->indexer->changed);
}

bool indexer_is_broken(const struct store *store)
{
    return atomic_load(&store->indexer->is_broken);
}

// The second half of the reserve is for the log alone, or for others.
bool indexer_has_room_for_part(struct store *store)
{
    struct disk *disk = store->config.is_read_only ? store->index_disk : store->log;
    return disk_free_bytes(disk) >= store->config.reserve_bytes / 2;
}

bool indexer_lacks_room(const struct store *store)
{
    return atomic_load(&store->indexer->lacks_room);
}

uint64_t indexer_system_names(const struct store *store)
{
    return atomic_load(&store->indexer->system_names);
}

bool store_is_congested(const struct store *store)
{
    return atomic_load(&store->index_behind) > INDEX_BEHIND_EVENTS_MAX && !store_lacks_index(store);
}

bool store_lacks_index(const struct store *store)
{
    return atomic_load(&store->indexer->is_broken) ||
           (atomic_load(&store->indexer->is_catching_up) &&
            atomic_load(&store->index_behind) > INDEX_BEHIND_EVENTS_MAX);
}
