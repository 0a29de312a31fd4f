// Each match counts the readers that stand at it. So moving a reader touches two counts, however
// many matches it passes, and the oldest match can go as soon as its count is zero.

#include "server/delivery/match_queue.h"

#include <assert.h>
#include <stdlib.h>

enum { CAPACITY_FIRST = 4 };

static uint32_t *readers_at(struct match_queue *queue, uint64_t number)
{
    return number == queue->end ? &queue->readers_at_end
                                : &match_queue_at(queue, number)->readers_count;
}

static int grow_ring(struct match_queue *queue)
{
    uint32_t capacity = queue->capacity > 0 ? 2 * queue->capacity : CAPACITY_FIRST;
    struct match *ring = malloc(capacity * sizeof *ring);
    if (!ring) {
        return ERR_MEMORY;
    }
    for (uint64_t number = queue->first; number < queue->end; number++) {
        ring[number & (capacity - 1)] = *match_queue_at(queue, number);
    }
    free(queue->ring);
    queue->ring = ring;
    queue->capacity = capacity;
    return 0;
}

int match_queue_push(struct match_queue *queue, struct live_chunk *chunk, uint64_t positions)
{
    assert(positions != 0 && chunk->before.ordinal >= queue->complete_from);
    if (queue->end - queue->first == queue->capacity && grow_ring(queue)) {
        return ERR_MEMORY;
    }
    queue->end++;
    *match_queue_at(queue, queue->end - 1) =
        (struct match){chunk, positions, queue->readers_at_end};
    queue->readers_at_end = 0;
    chunk->references++;
    chunk->owner->bytes += MATCH_BYTES;
    return 0;
}

static void drop_first(struct match_queue *queue)
{
    const struct match match = *match_queue_at(queue, queue->first);
    queue->first++;
    *readers_at(queue, queue->first) += match.readers_count;
    queue->complete_from = match.chunk->before.ordinal + 1;
    match.chunk->owner->bytes -= MATCH_BYTES;
    live_chunk_unref(match.chunk);
    if (queue->joined.block && queue->joined.first < queue->first) {
        block_unref(queue->joined.block);
        queue->joined.block = NULL;
    }
    if (queue->first == queue->end) {
        block_unref(queue->merged.block);
        version_vector_deinit(&queue->merged.lower);
        version_vector_deinit(&queue->merged.upper);
        queue->merged.block = NULL;
        list_remove(&queue->backlog_link);
        free(queue->ring);
        queue->ring = NULL;
        queue->capacity = 0;
    }
}

static bool is_before(const struct match_queue *queue, uint64_t number, uint64_t ordinal)
{
    return number < queue->end && match_queue_at(queue, number)->chunk->before.ordinal < ordinal;
}

void match_queue_drop_before(struct match_queue *queue, uint64_t ordinal)
{
    while (is_before(queue, queue->first, ordinal)) {
        drop_first(queue);
    }
}

static void drop_passed(struct match_queue *queue)
{
    while (queue->first < queue->end && *readers_at(queue, queue->first) == 0) {
        drop_first(queue);
    }
}

uint64_t match_queue_enter(struct match_queue *queue)
{
    queue->readers_count++;
    queue->readers_at_end++;
    return queue->end;
}

uint64_t match_queue_pass(struct match_queue *queue, uint64_t number, uint64_t ordinal)
{
    uint64_t from = number > queue->first ? number : queue->first;
    if (!is_before(queue, from, ordinal)) {
        return from;
    }
    uint64_t low = from + 1;
    for (uint64_t high = queue->end; low < high;) {
        uint64_t middle = low + (high - low) / 2;
        if (is_before(queue, middle, ordinal)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    assert(*readers_at(queue, from) > 0);
    *readers_at(queue, from) -= 1;
    *readers_at(queue, low) += 1;
    drop_passed(queue);
    return low;
}

void match_queue_leave(struct match_queue *queue, uint64_t number)
{
    uint32_t *readers = readers_at(queue, number > queue->first ? number : queue->first);
    assert(*readers > 0 && queue->readers_count > 0);
    *readers -= 1;
    queue->readers_count--;
    drop_passed(queue);
}
