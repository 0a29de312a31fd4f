// A batch is no longer than the streak of small chunks before it. So a read that ends early wastes
// few lookups, and a run of swept or large chunks is loaded one at a time after its first batch.

#include "storage/read/hit_queue.h"

#include <assert.h>

#include "proto/base/limits.h"

#define SMALL_CHUNK_BYTES_MAX (20 * KIB)

void hit_queue_deinit(struct hit_queue *queue)
{
    buffer_deinit(&queue->values);
}

void hit_queue_clear(struct hit_queue *queue)
{
    queue->count = 0;
    queue->taken = 0;
}

int hit_queue_next(struct hit_queue *queue, struct index_cursor *cursor, struct index_hit *hit_out)
{
    if (queue->taken < queue->count) {
        *hit_out = queue->hits[queue->taken++];
        return 0;
    }
    hit_queue_clear(queue);
    return index_cursor_next(cursor, hit_out);
}

static uint64_t events_of(const struct index_hit *hit)
{
    return (uint64_t)__builtin_popcountll(hit->positions);
}

// Queues `first` and the hits after it, and returns how many of them need their chunks. The cursor
// repeats its end or its error when hit_queue_next gets there.
static unsigned queue_hits(struct hit_queue *queue, struct index_cursor *cursor,
                           const struct index_hit *first, const struct version_vector *upper)
{
    queue->hits[0] = *first;
    queue->count = 1;
    queue->taken = 1;
    uint64_t events = events_of(first);
    while (queue->count < queue->streak && events < queue->events_wanted &&
           index_cursor_next(cursor, &queue->hits[queue->count]) == 0) {
        const struct index_hit *hit = &queue->hits[queue->count++];
        if (hit->first > version_vector_get(upper, hit->actor)) {
            return queue->count - 1;
        }
        events += events_of(hit);
    }
    return queue->count;
}

static int load_chunks(struct hit_queue *queue, struct disk *log, unsigned count)
{
    uint8_t encoded[DISK_GET_MANY_MAX][EVENT_ID_KEY_LENGTH];
    struct bytes keys[DISK_GET_MANY_MAX];
    memset(queue->chunks, 0, sizeof queue->chunks);
    if (count < 2) {
        return 0;
    }
    for (unsigned i = 0; i < count; i++) {
        const struct index_hit *hit = &queue->hits[i];
        event_id_encode_key((struct event_id){.counter = hit->first, .actor = hit->actor},
                            encoded[i]);
        keys[i] = bytes_of(encoded[i], sizeof encoded[i]);
    }
    return disk_get_many(log, LOG_CHUNKS, keys, count, SMALL_CHUNK_BYTES_MAX, &queue->values,
                         queue->chunks);
}

int hit_queue_load(struct hit_queue *queue, struct disk *log, struct index_cursor *cursor,
                   const struct index_hit *hit, const struct version_vector *upper,
                   struct bytes *chunk_out)
{
    int err = queue->count > 0 ? 0 : load_chunks(queue, log, queue_hits(queue, cursor, hit, upper));
    const unsigned at = queue->taken - 1;
    assert(queue->hits[at].first == hit->first && queue->hits[at].actor == hit->actor);
    *chunk_out = queue->chunks[at];
    return err;
}

void hit_queue_note(struct hit_queue *queue, const struct store *store, const struct index_hit *hit,
                    size_t chunk_bytes)
{
    const uint32_t batch_max = store->config.chunk_batch_max;
    const uint64_t events = events_of(hit);
    queue->events_wanted -= events < queue->events_wanted ? events : queue->events_wanted;
    if (chunk_bytes == 0 || chunk_bytes > SMALL_CHUNK_BYTES_MAX) {
        queue->streak = 0;
    } else if (queue->streak < DISK_GET_MANY_MAX && (batch_max == 0 || queue->streak < batch_max)) {
        queue->streak++;
    }
}
