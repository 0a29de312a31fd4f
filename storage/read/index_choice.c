#include "storage/read/index_choice.h"

#include "proto/base/planted.h"
#include "storage/indexer/indexer.h"

enum {
    SMALL_EVENT_BYTES = 256,
    SCAN_BYTES_PER_NS = 2,
    COUNTERS_PER_HIT = IS_CHECKED ? 2 : 128, // a scan of so many costs as much as one hit
    FEW_HITS_MAX = 4096,
};

int index_open_with_passed(struct store *store, const struct filter *filter, struct index_scan scan,
                           struct index_cursor **cursor_out, struct version_vector *watermark_out,
                           struct buffer *passed_out)
{
    // What is passed over or added late between the two looks would be missing in both.
    for (;;) {
        uint64_t before;
        uint64_t after;
        if (!store_has_index(store)) {
            return INDEX_SCAN;
        }
        int result = damage_unindexed(&store->damage, passed_out, &before);
        if (result == 0) {
            result = index_cursor_open(store->index, filter, scan, cursor_out, watermark_out);
        }
        if (result < 0 && result != ERR_MEMORY) {
            store_lose_index(store, result);
            return INDEX_SCAN;
        }
        if (result != 0) {
            return result;
        }
        result = damage_unindexed(&store->damage, passed_out, &after);
        if (result == 0 && before == after) {
            return 0;
        }
        index_cursor_close(*cursor_out);
        *cursor_out = NULL;
        if (result != 0) {
            return result;
        }
    }
}

struct index_scan index_scan_between(struct store *store, const struct version_vector *lower,
                                     const struct version_vector *upper)
{
    pthread_mutex_lock(&store->published.lock);
    const struct totals totals = store->published.totals;
    pthread_mutex_unlock(&store->published.lock);
    uint64_t small_bytes = totals.events * SMALL_EVENT_BYTES;
    uint64_t more_bytes = totals.bytes > small_bytes ? totals.bytes - small_bytes : 0;
    return (struct index_scan){
        .counters = version_vector_distance(lower, upper) + 1,
        .chunk_ns = more_bytes / (totals.chunks + 1) / SCAN_BYTES_PER_NS,
    };
}

bool index_has_few_hits(struct index_cursor *cursor, const struct version_vector *lower,
                        const struct version_vector *upper)
{
    uint64_t affordable = version_vector_distance(lower, upper) / COUNTERS_PER_HIT;
    for (uint64_t count = 0; count < affordable && count < FEW_HITS_MAX; count++) {
        struct index_hit hit;
        int result = index_cursor_previous(cursor, &hit);
        if (result != 0) {
            return result == INDEX_END;
        }
        if (hit.first <= version_vector_get(lower, hit.actor)) {
            return true;
        }
    }
    return false;
}
