// The attribute index normally gets each chunk together with the index of names. It is behind after
// an upgrade, a change of its setting, a start, a gap in a strand, or when its tail was full. Then
// the indexing thread fetches the missing chunks along their strands, a few between its other
// steps. Nothing waits for this work, because reads scan the events that the attribute index lacks.
//
// A chunk that cannot be read holds up its actor until it is repaired or given up. It is tried
// again only rarely, because a bad sector can block the thread for seconds.

#include "proto/base/planted.h"
#include "storage/index/attribute_index.h"
#include "storage/indexer/indexer_state.h"

enum { CHUNKS_PER_STEP = 64, BYTES_PER_STEP = 1 << 18, STEPS_PER_RETRY = IS_CHECKED ? 1 : 4096 };

static void allow_retries_if_due(struct store *store)
{
    struct indexer *indexer = store->indexer;
    pthread_mutex_lock(&store->damage.lock);
    const uint32_t repaired = store->damage.repaired;
    pthread_mutex_unlock(&store->damage.lock);
    if (++indexer->unreadable.steps >= STEPS_PER_RETRY ||
        repaired != indexer->unreadable.repaired) {
        version_vector_clear(&indexer->unreadable.counters);
        indexer->unreadable.steps = 0;
        indexer->unreadable.repaired = repaired;
    }
}

// Returns 0 or ERR_MEMORY. It adds nothing if the log cannot be read there.
static int add_next(struct store *store, struct index *index, struct disk_iterator *strands,
                    struct event_id reached, uint64_t *bytes)
{
    struct buffer *chunk = &store->indexer->chunk;
    struct chunk_place place;
    struct chunk_header header;
    struct reason ignored;
    struct bytes body = {0};
    struct version_vector *unreadable = &store->indexer->unreadable.counters;
    const uint64_t next = reached.counter + 1;
    if (version_vector_get(unreadable, reached.actor) == next) {
        return 0;
    }
    int result = strand_find_next(strands, reached.actor, next, &place);
    if (result == 0 && place.record.is_hollow) {
        return index_attributes_pass(index, place.actor, place.record.last);
    }
    if (result == 0 && !damage_is_unindexed(&store->damage, place.actor, place.first)) {
        buffer_clear(chunk);
        result = chunk_load(store, place.actor, place.first, chunk, &header, &ignored);
        if (result == 0 && !chunk_is_empty(&header)) {
            result = chunk_body(&header, buffer_bytes(chunk), &store->indexer->scratch, &body);
        }
        if (result == 0) {
            *bytes += body.length;
            return index_attributes_add(index, &header, body);
        }
    }
    return result == 0 || result == ERR_MEMORY
               ? result
               : version_vector_set(unreadable, reached.actor, next);
}

// Adds some chunks of the actor that is furthest behind and can go on. 0 or ERR_*.
static int add_some(struct store *store, struct index *index, struct event_id reached,
                    bool *has_added)
{
    struct disk_iterator *strands;
    int err = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (err) {
        return err == ERR_MEMORY ? err : 0;
    }
    uint64_t bytes = 0;
    for (unsigned i = 0; !err && i < CHUNKS_PER_STEP && bytes < BYTES_PER_STEP; i++) {
        err = add_next(store, index, strands, reached, &bytes);
        const uint64_t counter = index_attributes_reached(index, reached.actor);
        if (counter > reached.counter) {
            *has_added = true;
            reached.counter = counter;
            if (index_has_reached(index, reached.actor, counter + 1)) {
                continue;
            }
        }
        if (*has_added || !index_attributes_find_lag(index, &reached)) {
            break;
        }
    }
    disk_iterator_close(strands);
    return err;
}

int attribute_follower_step(struct store *store, struct index *index, bool may_fetch,
                            bool *has_worked)
{
    if (index_attributes_want_write(index)) {
        // As with a part: the index must not lack events that a power failure can bring back.
        if (!indexer_has_room_for_part(store) || store_sync_sweep(store) != 0) {
            return 0;
        }
        *has_worked = true;
        return index_attributes_write(index);
    }
    struct event_id reached = {0};
    if (!may_fetch || !index_attributes_find_lag(index, &reached)) {
        return 0;
    }
    allow_retries_if_due(store);
    store_begin_reading(store);
    int err = add_some(store, index, reached, has_worked);
    store_end_reading(store);
    return err;
}
