// The inside of the attribute index, for the files of the index.
#pragma once

#include <pthread.h>

#include "proto/base/hash.h"
#include "storage/index/attribute_index.h"
#include "storage/index/attribute_keys.h"
#include "storage/index/attribute_segment.h"

enum attribute_phase {
    ATTRIBUTES_CLOSED,
    ATTRIBUTES_CLEARING, // the disk has outdated keys
    ATTRIBUTES_ADDING,
    ATTRIBUTES_OFF, // all keys are left out
};

// The indexing thread changes the members under `lock` while it holds that lock.
struct attribute_index {
    struct attribute_keys unindexed;
    uint64_t seed; // changes only while the disk is locked for writing
    enum attribute_phase phase;
    struct buffer next_key;        // CLEARING
    uint32_t segment_postings;     // a tail with so many is written
    bool is_full;                  // a chunk did not fit into the tail
    bool is_head_stale;            // the head lacks `written`
    struct version_vector written; // the events of the segments

    pthread_mutex_t lock;
    struct buffer segments;       // struct attribute_segment, by number
    struct attribute_tail *tail;  // or NULL
    uint32_t tail_postings;       // that readers may see
    uint64_t tail_events;         // that were added since the last write
    struct version_vector vector; // the events of the segments and the tail
};

void attribute_index_init(struct attribute_index *attributes, uint64_t memory_bytes_max);
void attribute_index_deinit(struct attribute_index *attributes);

// Reads the state again after the disk was emptied or replaced. ERR_MEMORY.
int index_attributes_reload(struct index *index) MUST_CHECK;

// As index_attributes_add, for a chunk whose events have no attributes.
int index_attributes_add_bare(struct index *index, const struct chunk_header *header) MUST_CHECK;

uint64_t attribute_index_bytes(const struct attribute_index *attributes); // of memory

static inline uint32_t attribute_hash(uint64_t seed, struct bytes key, struct bytes value)
{
    return (uint32_t)(hash64_keyed(value, hash64_keyed(key, seed)) >> 32);
}
