// Makes and frees the indexer's state.

#include <stdlib.h>

#include "proto/base/limits.h"
#include "storage/indexer/indexer_state.h"

struct indexer *indexer_new(void)
{
    struct indexer *indexer = calloc(1, sizeof *indexer);
    if (indexer == NULL) {
        return NULL;
    }
    pthread_mutex_init(&indexer->lock, NULL);
    pthread_mutex_init(&indexer->old.lock, NULL);
    store_condition_init(&indexer->changed);
    read_list_init(&indexer->waiting);
    return indexer;
}

void indexer_close(struct store *store)
{
    struct indexer *indexer = store->indexer;
    if (indexer == NULL) {
        return;
    }
    index_rebuild_drop(store);
    index_rebuild_delete_old(store);
    index_close(store->index);
    version_vector_deinit(&indexer->vector);
    version_vector_deinit(&indexer->unreadable.counters);
    buffer_deinit(&indexer->listing.next);
    buffer_deinit(&indexer->chunk);
    buffer_deinit(&indexer->scratch);
    buffer_deinit(&indexer->doubled);
    strand_finder_deinit(&indexer->survey.finder);
    pthread_mutex_destroy(&indexer->lock);
    pthread_mutex_destroy(&indexer->old.lock);
    pthread_cond_destroy(&indexer->changed);
    free(indexer);
}

// Counts the arrivals above the index's watermark, as far as they can be read.
void indexer_count_behind(struct store *store)
{
    struct disk_iterator *arrivals;
    uint8_t key[ARRIVAL_KEY_LENGTH];
    uint64_t events = 0;
    if (disk_iterator_open(store->log, LOG_ARRIVALS, DISK_READ_POINT, &arrivals) != 0) {
        return;
    }
    store_be64(key, index_ordinal(store->index) + 1);
    for (disk_iterator_seek(arrivals, bytes_of(key, sizeof key)); disk_iterator_is_valid(arrivals);
         disk_iterator_next(arrivals)) {
        struct bytes value = disk_iterator_value(arrivals);
        events += value.length == ARRIVAL_VALUE_LENGTH ? arrival_decode(value.data).count : 0;
    }
    disk_iterator_close(arrivals);
    atomic_store(&store->index_behind, events);
    atomic_store(&store->indexer->is_catching_up, events > INDEX_BEHIND_EVENTS_MAX);
}
