// The postings of attributes that are not on the disk yet. The indexing thread appends to them. Any
// thread may read as many as there were when it last held the lock of the attribute index.
#pragma once

#include <stdatomic.h>

#include "storage/index/index.h"

struct tail_posting {
    uint32_t hash;
    uint32_t event;        // chunk << 6 | position
    _Atomic uint32_t next; // in its chain: the index of a posting plus 1, or 0
};

// The postings whose hashes begin alike, in the order in which they were added.
struct tail_chain {
    _Atomic uint32_t first; // as `next`
    _Atomic uint32_t length;
    uint32_t last;
};

struct attribute_tail {
    atomic_uint references;
    unsigned chain_bits;
    uint32_t capacity; // of postings, and of chunks
    uint32_t postings_count;
    uint32_t chunks_count;
    struct tail_posting *postings;
    struct event_id *chunks; // their first events
    struct tail_chain chains[];
};

// A walk through the hits of a hash among the first `count` postings.
struct tail_walk {
    const struct attribute_tail *tail;
    uint32_t count;
    uint32_t hash;
    uint32_t next; // as in a posting
};

struct attribute_tail *attribute_tail_new(uint32_t capacity, unsigned chain_bits); // or NULL
struct attribute_tail *attribute_tail_ref(struct attribute_tail *tail);            // NULL is fine
void attribute_tail_unref(struct attribute_tail *tail);                            // likewise

// Adds a chunk with the next `count` postings, whose hashes and positions the caller has set.
void attribute_tail_add_chunk(struct attribute_tail *tail, struct event_id first, uint32_t count);

struct tail_walk tail_walk_begin(const struct attribute_tail *tail, uint32_t count, uint32_t hash);
bool tail_walk_next(struct tail_walk *walk, struct index_hit *hit_out); // false: the end

// Estimates the number of the hits of such a walk.
uint64_t attribute_tail_estimate(const struct attribute_tail *tail, uint32_t count, uint32_t hash);

uint64_t attribute_tail_bytes(const struct attribute_tail *tail); // in use; NULL is fine

// Returns the first `bits` bits of a hash.
static inline uint32_t hash_prefix(uint32_t hash, unsigned bits)
{
    return (uint32_t)((uint64_t)hash >> (32 - bits));
}
