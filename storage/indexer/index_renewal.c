// The index is derived from the log, so nothing that happens to it stops anybody: whoever finds it
// damaged says so and goes on through the log, and the indexing thread empties it and begins again.
// What damages an index again and again must not keep the disk busy: from the second time on the
// thread rests before, longer each time.
#include "proto/base/limits.h"
#include "storage/index/attribute_index.h"
#include "storage/index/rows.h"
#include "storage/indexer/indexer_state.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

enum {
    REST_SECONDS_MAX = 600,
    WAITED_FOR_S = 2, // readers of namespaces do not wait for a longer rest
};

void store_step_census(struct store *store)
{
    index_rebuild_delete_old(store);
    if (gone_serial(store->gone) > 0 && !store->config.is_read_only) {
        atomic_store(&store->indexer->rebuild.is_look_due, true);
        atomic_store(&store->indexer->survey.is_census, true);
        atomic_store(&store->indexer->survey.is_look_due, true);
        store_signal_index(store);
    }
    int result = store_has_index(store) ? index_count_names(store->index) : 0;
    if (result != 0 && result != ERR_MEMORY) {
        store_lose_index(store, result);
    }
}

static void say_built_again(struct store *store, const char *why)
{
    struct reason text;
    reason_set(&text, 0, "the index is being rebuilt: %s", why);
    if (store->config.warn != NULL) {
        store->config.warn(store->config.warn_context, text.text);
    }
}

static void say_absent(struct store *store, const char *why)
{
    struct reason text;
    reason_set(&text, 0,
               "the index is missing and cannot be created: reads search the log, which is slower; "
               "trying again later (%s)",
               why);
    if (store->config.warn != NULL) {
        store->config.warn(store->config.warn_context, text.text);
    }
}

// Empties the index; if that is not possible now, its turn comes again.
static void index_begin_again(struct store *store, const char *why)
{
    struct reason why_not;
    uint64_t events = index_events(store->index);
    int result = index_reset(store->index, &why_not);
    if (result == 0) {
        say_built_again(store, why);
        atomic_fetch_add(&store->index_behind, events);
        atomic_store(&store->indexer->is_catching_up, true);
    } else if (!atomic_load(&store->indexer->is_broken)) {
        say_absent(store, why_not.text);
    }
    pthread_mutex_lock(&store->published.lock);
    store->indexer->emptied_ordinal = store->published.ordinal;
    pthread_mutex_unlock(&store->published.lock);
    store->indexer->unflushed_events = 0;
    version_vector_clear(&store->indexer->unreadable.counters); // they may have been given up
    atomic_store(&store->indexer->lacks_room, false);
    atomic_store(&store->indexer->is_broken, result != 0);
    atomic_store(&store->indexer->lost, result);
    indexer_flushed(store);
}

bool indexer_renew(struct store *store)
{
    unsigned losses = store->indexer->losses;
    int lost = atomic_load(&store->indexer->lost);
    if (lost == INDEX_KNOWS_LOST) {
        index_begin_again(store, "some events were given up as lost");
        return true;
    }
    if (losses > 0 && !store->indexer->has_rested) {
        store->indexer->rest_s = losses < 10 ? 1U << losses : REST_SECONDS_MAX;
        store->indexer->has_rested = true;
        if (store->indexer->rest_s > WAITED_FOR_S) {
            atomic_store(&store->indexer->is_broken, true);
            indexer_flushed(store);
        }
        return false;
    }
    store->indexer->losses++;
    store->indexer->has_rested = false;
    index_begin_again(store, err_text(lost));
    return true;
}

// Whether the log has just what the index knows: the index's vector at its ordinal.
static bool index_is_of_log(struct store *store)
{
    struct disk_iterator *strands;
    uint64_t ordinal = index_ordinal(store->index);
    const struct version_vector *vector = &store->published.vector;
    bool is_same = ordinal <= store->published.ordinal &&
                   version_vector_covers(vector, index_newest_row(store->index));
    if (!is_same || disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands) != 0) {
        return is_same;
    }
    for (uint32_t i = 0; i < vector->count && is_same; i++) {
        uint16_t actor = vector->entries[i].actor;
        uint64_t reached = index_reached(store->index, actor);
        struct chunk_place place;
        is_same = reached <= vector->entries[i].counter;
        if (is_same && reached > 0 && strand_find(strands, actor, reached, &place) == 0) {
            is_same = place.record.is_hollow || place.record.is_empty ||
                      (place.record.last == reached && place.record.ordinal <= ordinal);
        }
        if (is_same && strand_find_from(strands, actor, reached + 1, &place) == 0) {
            is_same = place.record.is_hollow || place.record.ordinal > ordinal;
        }
    }
    disk_iterator_close(strands);
    return is_same;
}

int store_open_index(struct store *store, bool is_other_log)
{
    struct reason why;
    int result = index_open(store->index_disk, store->config.index_bytes_max, store->config.seed,
                            &store->index, &why);
    if (result == 0) {
        result = index_attributes_open(store->index, store->config.unindexed_attributes);
    }
    if (result != 0) {
        return result;
    }
    index_report_names(store->index, store->numbered_names);
    index_report_doubled_keys(store->index, &store->indexer->doubled);
    if (index_has_failed(store->index)) {
        atomic_store(&store->indexer->lost, ERR_IO);
        atomic_store(&store->indexer->is_broken, true);
        say_absent(store, why.text);
        return 0;
    }
    if (why.text[0] != '\0') {
        say_built_again(store, why.text);
    }
    if (is_other_log || !index_is_of_log(store)) {
        index_begin_again(store, "it belongs to another log");
    }
    result = store_has_index(store) ? indexer_load_passed(store) : 0;
    if (result != 0 && result != ERR_MEMORY) {
        index_begin_again(store, err_text(result));
        result = 0;
    }
    return result;
}
