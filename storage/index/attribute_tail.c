// The arrays never move, and a posting changes only by getting a successor. So a reader needs no
// lock: it ends a chain at the first posting beyond its count.

#include "storage/index/attribute_tail.h"

#include <assert.h>
#include <stdlib.h>

enum { SAMPLED_POSTINGS = 512 };

struct attribute_tail *attribute_tail_new(uint32_t capacity, unsigned chain_bits)
{
    struct attribute_tail *tail = calloc(1, sizeof *tail + (sizeof *tail->chains << chain_bits));
    if (!tail) {
        return NULL;
    }
    atomic_init(&tail->references, 1);
    tail->chain_bits = chain_bits;
    tail->capacity = capacity;
    tail->postings = malloc(capacity * sizeof *tail->postings);
    tail->chunks = malloc(capacity * sizeof *tail->chunks);
    if (!tail->postings || !tail->chunks) {
        attribute_tail_unref(tail);
        return NULL;
    }
    return tail;
}

struct attribute_tail *attribute_tail_ref(struct attribute_tail *tail)
{
    if (tail) {
        atomic_fetch_add_explicit(&tail->references, 1, memory_order_relaxed);
    }
    return tail;
}

void attribute_tail_unref(struct attribute_tail *tail)
{
    if (tail && atomic_fetch_sub_explicit(&tail->references, 1, memory_order_acq_rel) == 1) {
        free(tail->postings);
        free(tail->chunks);
        free(tail);
    }
}

static uint32_t load_relaxed(const _Atomic uint32_t *number)
{
    return atomic_load_explicit(number, memory_order_relaxed);
}

static void store_relaxed(_Atomic uint32_t *number, uint32_t value)
{
    atomic_store_explicit(number, value, memory_order_relaxed);
}

void attribute_tail_add_chunk(struct attribute_tail *tail, struct event_id first, uint32_t count)
{
    assert(count > 0 && count <= tail->capacity - tail->postings_count);
    for (; count > 0; count--) {
        struct tail_posting *posting = &tail->postings[tail->postings_count++];
        struct tail_chain *chain = &tail->chains[hash_prefix(posting->hash, tail->chain_bits)];
        posting->event |= tail->chunks_count << 6;
        store_relaxed(&posting->next, 0);
        store_relaxed(chain->last ? &tail->postings[chain->last - 1].next : &chain->first,
                      tail->postings_count);
        store_relaxed(&chain->length, load_relaxed(&chain->length) + 1);
        chain->last = tail->postings_count;
    }
    tail->chunks[tail->chunks_count++] = first;
}

struct tail_walk tail_walk_begin(const struct attribute_tail *tail, uint32_t count, uint32_t hash)
{
    const struct tail_chain *chain = &tail->chains[hash_prefix(hash, tail->chain_bits)];
    return (struct tail_walk){
        .tail = tail, .count = count, .hash = hash, .next = load_relaxed(&chain->first)};
}

bool tail_walk_next(struct tail_walk *walk, struct index_hit *hit_out)
{
    uint64_t positions = 0;
    uint32_t chunk = 0;
    while (walk->next > 0 && walk->next <= walk->count) {
        const struct tail_posting *posting = &walk->tail->postings[walk->next - 1];
        if (positions != 0 && posting->event >> 6 != chunk) {
            break;
        }
        if (posting->hash == walk->hash) {
            chunk = posting->event >> 6;
            positions |= (uint64_t)1 << (posting->event & 63);
        }
        walk->next = load_relaxed(&posting->next);
    }
    if (positions == 0) {
        return false;
    }
    const struct event_id first = walk->tail->chunks[chunk];
    *hit_out =
        (struct index_hit){.first = first.counter, .actor = first.actor, .positions = positions};
    return true;
}

uint64_t attribute_tail_estimate(const struct attribute_tail *tail, uint32_t count, uint32_t hash)
{
    const struct tail_chain *chain = &tail->chains[hash_prefix(hash, tail->chain_bits)];
    uint32_t chunk = UINT32_MAX;
    uint64_t hits = 0;
    uint32_t sampled = 0;
    for (uint32_t at = load_relaxed(&chain->first); at > 0 && at <= count;
         at = load_relaxed(&tail->postings[at - 1].next)) {
        const struct tail_posting *posting = &tail->postings[at - 1];
        if (posting->hash == hash && posting->event >> 6 != chunk) {
            chunk = posting->event >> 6;
            hits++;
        }
        if (++sampled == SAMPLED_POSTINGS) {
            return hits * load_relaxed(&chain->length) / sampled;
        }
    }
    return hits;
}

uint64_t attribute_tail_bytes(const struct attribute_tail *tail)
{
    return !tail ? 0
                 : (sizeof *tail->chains << tail->chain_bits) +
                       tail->postings_count * sizeof *tail->postings +
                       tail->chunks_count * sizeof *tail->chunks;
}
