// The index only grows, so it keeps postings, names and rows of events that were swept. When half
// of its events are stale, or most of its names, the indexing thread builds a second index from the
// log, between its other steps, and then replaces the first. Readers use the first index until
// then. The stale part must be large beside the log, so each swept event pays a constant share.
//
// The second index is only an improvement. If anything goes wrong, it is dropped, and a later look
// begins again. The second index writes all that it has, so readers need not wait after the change.

#include <assert.h>

#include "proto/base/limits.h"
#include "storage/index/attribute_index.h"
#include "storage/indexer/indexer_state.h"
#include "storage/store_state.h"

enum {
    STALE_EVENTS_MIN = 1 << 20,
    // With many attributes, an event takes hundreds of bytes of the index instead of a few.
    LARGE_INDEX_BYTES = 8 * MIB,
    LARGE_INDEX_DIVISOR = 128, // of the minimum of stale events
    EMPTIED_NAMES_MIN = 1 << 15,
    EMPTIED_PER_LIVE_NAME = 3,
    EVENTS_PER_NAME = 16, // adding a name costs as much as adding so many events
    CHUNKS_PER_STEP = 64,
    LOCK_WAIT_MS = 100,
    HAS_CAUGHT_UP = 1,
};

void index_rebuild_drop(struct store *store)
{
    index_close(store->indexer->rebuild.index);
    disk_drop_spare(store->indexer->rebuild.disk);
    store->indexer->rebuild.index = NULL;
    store->indexer->rebuild.disk = NULL;
}

void index_rebuild_delete_old(struct store *store)
{
    pthread_mutex_lock(&store->indexer->old.lock);
    disk_drop_spare(store->indexer->old.disk);
    store->indexer->old.disk = NULL;
    pthread_mutex_unlock(&store->indexer->old.lock);
}

// Deleting large files can take seconds, and lookups wait for this thread. So the census does it.
static void leave_old_files(struct store *store)
{
    pthread_mutex_lock(&store->indexer->old.lock);
    assert(!store->indexer->old.disk);
    store->indexer->old.disk = store->indexer->rebuild.disk;
    pthread_mutex_unlock(&store->indexer->old.lock);
    store->indexer->rebuild.disk = NULL;
}

static void give_up(struct store *store, const char *why)
{
    struct reason text;
    reason_set(&text, 0, "cannot shrink the index (%s): trying again later", why);
    if (!store->indexer->rebuild.has_failed && store->config.warn != NULL) {
        store->config.warn(store->config.warn_context, text.text);
    }
    store->indexer->rebuild.has_failed = true;
    index_rebuild_drop(store);
}

static bool is_worthwhile(struct store *store)
{
    struct store_status status;
    store_status(store, &status);
    uint64_t indexed = index_events(store->index);
    uint64_t stale = indexed > status.events ? indexed - status.events : 0;
    uint64_t stale_min =
        store->config.index_stale_min ? store->config.index_stale_min : STALE_EVENTS_MIN;
    uint64_t used = disk_used_bytes(store->index_disk);
    uint64_t room = store->config.reserve_bytes / 2 + used / 2;
    uint64_t cost = status.events + store->indexer->rebuild.stubs;
    uint64_t emptied = index_emptied_count(store->index);
    bool is_large = used >= LARGE_INDEX_BYTES && stale > stale_min / LARGE_INDEX_DIVISOR;
    bool has_stale_events = (stale >= stale_min || is_large) && stale >= cost;
    bool has_stale_names =
        emptied >= (stale_min < EMPTIED_NAMES_MIN ? stale_min : EMPTIED_NAMES_MIN) &&
        emptied >= EMPTIED_PER_LIVE_NAME * status.namespaces &&
        emptied * EVENTS_PER_NAME >= cost + status.chunks;
    return (has_stale_events || has_stale_names) && status.damaged_chunks == 0 &&
           status.disk_free_bytes >= room;
}

static void begin_second(struct store *store)
{
    struct reason why;
    store->indexer->rebuild.stubs = 0;
    index_rebuild_delete_old(store); // it has the same place
    if (disk_open_spare(store->index_disk, &store->indexer->rebuild.disk, &why)) {
        give_up(store, why.text);
    } else if (index_open(store->indexer->rebuild.disk, store->config.index_bytes_max / 2,
                          store->config.seed, &store->indexer->rebuild.index, &why) ||
               index_attributes_open_like(store->indexer->rebuild.index, store->index)) {
        give_up(store, err_text(ERR_MEMORY));
    } else if (index_has_failed(store->indexer->rebuild.index)) {
        give_up(store, why.text);
    }
}

// Passes the lost ranges in front of a chunk. Any other gap is damage.
static int pass_lost(struct store *store, const struct chunk_header *header)
{
    struct index *index = store->indexer->rebuild.index;
    struct disk_iterator *strands = NULL;
    int result = 0;
    while (result == 0 && !index_has_reached(index, header->actor, header->prev)) {
        struct chunk_place place;
        if (!strands) {
            result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
        }
        if (result == 0) {
            uint64_t from = index_reached(index, header->actor) + 1;
            result = strand_find_next(strands, header->actor, from, &place);
        }
        if (result == STRAND_NONE ||
            (result == 0 && !place.record.is_hollow && !place.record.is_empty)) {
            result = ERR_CORRUPT;
        }
        if (result == 0) {
            result = index_pass(index, index_added_ordinal(index), place.actor, place.record.last);
        }
    }
    if (strands) {
        disk_iterator_close(strands);
    }
    return result;
}

static int add_arrival(struct store *store, uint64_t ordinal, struct bytes value)
{
    struct buffer *chunk = &store->indexer->chunk;
    struct chunk_header header;
    struct reason ignored;
    struct bytes body;
    if (value.length != ARRIVAL_VALUE_LENGTH) {
        return ERR_CORRUPT;
    }
    struct arrival arrival = arrival_decode(value.data);
    buffer_clear(chunk);
    int err = chunk_load(store, arrival.actor, arrival.first, chunk, &header, &ignored);
    if (err == 0) {
        store->indexer->rebuild.stubs += (unsigned)__builtin_popcountll(header.stubs);
        err = pass_lost(store, &header);
    }
    if (err == 0) {
        err = chunk_body(&header, buffer_bytes(chunk), &store->indexer->scratch, &body);
    }
    return err ? err : index_add(store->indexer->rebuild.index, ordinal, &header, body);
}

// Adds some chunks that the first index has. Returns 0, HAS_CAUGHT_UP or an error.
static int add_some(struct store *store)
{
    struct index *index = store->indexer->rebuild.index;
    struct disk_iterator *arrivals;
    uint8_t from[ARRIVAL_KEY_LENGTH];
    int result = disk_iterator_open(store->log, LOG_ARRIVALS, DISK_READ_POINT, &arrivals);
    if (result != 0) {
        return result;
    }
    store_be64(from, index_added_ordinal(index) + 1);
    disk_iterator_seek(arrivals, bytes_of(from, sizeof from));
    for (unsigned i = 0; result == 0 && i < CHUNKS_PER_STEP; i++) {
        if (!disk_iterator_is_valid(arrivals)) {
            result = disk_iterator_status(arrivals) ? ERR_IO : HAS_CAUGHT_UP;
            break;
        }
        struct bytes key = disk_iterator_key(arrivals);
        if (key.length != ARRIVAL_KEY_LENGTH) {
            result = ERR_CORRUPT;
        } else if (load_be64(key.data) > index_added_ordinal(store->index)) {
            result = HAS_CAUGHT_UP;
        } else {
            result = add_arrival(store, load_be64(key.data), disk_iterator_value(arrivals));
            disk_iterator_next(arrivals);
        }
    }
    disk_iterator_close(arrivals);
    return result;
}

// No read is in the middle of a step meanwhile, and every read opens its cursors again afterwards.
static void replace_first(struct store *store)
{
    struct reason why;
    (void)!disk_flush(store->index_disk); // or closing it would do so while everybody waits
    const struct timespec deadline = store_deadline(CLOCK_REALTIME, LOCK_WAIT_MS);
    if (pthread_rwlock_timedwrlock(&store->chunks_lock, &deadline) != 0) {
        return;
    }
    index_close(store->indexer->rebuild.index);
    store->indexer->rebuild.index = NULL;
    int err = index_replace(store->index, store->indexer->rebuild.disk, &why);
    if (err) {
        store_lose_index(store, err);
    }
    store->sweep_writes++;
    pthread_rwlock_unlock(&store->chunks_lock);
    if (err) {
        give_up(store, why.text);
        return;
    }
    store->indexer->rebuild.has_failed = false;
    atomic_store(&store->indexer->survey.is_census, true); // the sweep has gone on meanwhile
    atomic_store(&store->indexer->survey.is_look_due, true);
    leave_old_files(store);
}

static bool has_passed_chunks(struct store *store)
{
    struct buffer passed = {0};
    uint64_t changes;
    bool has_some = damage_unindexed(&store->damage, &passed, &changes) != 0 || passed.length > 0;
    buffer_deinit(&passed);
    return has_some;
}

// Lets the attributes follow, and writes both tails once everything is added. Returns 0,
// HAS_CAUGHT_UP or an error; `added` is the outcome of add_some.
static int finish_step(struct store *store, int added)
{
    struct index *index = store->indexer->rebuild.index;
    bool has_worked = false;
    int err = attribute_follower_step(store, index, true, &has_worked);
    if (err || has_worked || added != HAS_CAUGHT_UP) {
        return err;
    }
    err = index_write_tail(index);
    if (!err) {
        err = index_attributes_write_all(index);
    }
    return err ? err : HAS_CAUGHT_UP;
}

bool index_rebuild_step(struct store *store)
{
    if (!store_has_index(store) || atomic_load(&store->indexer->is_broken)) {
        index_rebuild_drop(store);
        return false;
    }
    if (!store->indexer->rebuild.index) {
        if (atomic_exchange(&store->indexer->rebuild.is_look_due, false) && is_worthwhile(store)) {
            begin_second(store);
        }
        return store->indexer->rebuild.index != NULL;
    }
    store_begin_reading(store);
    int result = add_some(store);
    store_end_reading(store);
    result = result < 0 ? result : finish_step(store, result);
    if (result >= 0 &&
        (result == HAS_CAUGHT_UP || index_wants_flush(store->indexer->rebuild.index))) {
        int err = index_flush(store->indexer->rebuild.index, result == HAS_CAUGHT_UP);
        result = err ? err : result;
    }
    if (result == HAS_CAUGHT_UP && has_passed_chunks(store)) {
        result = ERR_CORRUPT; // the note of these chunks is in the first index
    }
    if (result == HAS_CAUGHT_UP && store_sync_sweep(store) != 0) {
        result = ERR_IO;
    }
    if (result < 0) {
        give_up(store, err_text(result));
    } else if (result == HAS_CAUGHT_UP) {
        replace_first(store);
    }
    return true;
}
