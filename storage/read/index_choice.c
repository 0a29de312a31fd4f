#include "storage/read/index_choice.h"

#include <sys/param.h>

#include "proto/base/planted.h"
#include "proto/model/cluster/tick.h"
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

uint64_t index_chunks_between(struct disk_iterator *strands, uint64_t lower,
                              struct version_entry upper)
{
    struct chunk_place first;
    struct chunk_place last;
    uint64_t counters = upper.counter - lower;
    if (strand_find_from(strands, upper.actor, lower + 1, &first) != 0 ||
        strand_find(strands, upper.actor, upper.counter, &last) != 0 ||
        last.record.ordinal < first.record.ordinal) {
        return counters;
    }
    uint64_t arrivals = last.record.ordinal - first.record.ordinal + 1;
    return arrivals < counters ? arrivals : counters;
}

// tick_events_between would miss the events before the last tick, and a long scan would look short.
uint64_t index_events_between(struct store *store, const struct version_vector *lower,
                              const struct version_vector *upper)
{
    struct disk_iterator *strands = NULL;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < upper->count; i++) {
        const struct version_entry last = upper->entries[i];
        const uint64_t before = MIN(version_vector_get(lower, last.actor), last.counter);
        uint64_t events = last.counter - before;
        if (before > 0 && tick_of(before) != tick_of(last.counter) &&
            (strands ||
             disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands) == 0)) {
            uint64_t chunks =
                index_chunks_between(strands, before, last) + 1; // with that of `before`
            events = chunks < events / CHUNK_EVENTS_MAX ? chunks * CHUNK_EVENTS_MAX : events;
        }
        sum = MIN(sum + events, COUNTER_MAX);
    }
    disk_iterator_close(strands);
    return sum;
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
        .counters = index_events_between(store, lower, upper) + 1,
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
