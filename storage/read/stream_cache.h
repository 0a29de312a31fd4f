// The events that recent loads of numbered streams have returned, and the newest events of names.
// The least recently used entries are evicted. The cache only stores entries; read_stream.c and
// newest.c decide whether they are still valid. Any thread may use it.
#pragma once

#include "proto/base/hash.h"
#include "proto/model/events/block.h"
#include "proto/model/events/version_vector.h"

struct stream_cache;

// All events of one read between its start and `covered`. Zero-initialised is empty. An entry of
// newest.c has only a block with its own layout, `ordinal` and `gone_serial`.
struct cached_stream {
    struct block *compressed; // a reference to the slices, in LZ4 except for the tail
    size_t tail_length;       // of the newest slices, which are not compressed yet
    size_t plain_length;      // of all slices
    uint32_t events_count;
    uint64_t first_counter;
    struct event_id last_id;
    uint64_t last_number;
    struct version_vector covered;
    uint64_t ordinal;
    uint64_t gone_serial; // no removal up to this serial takes any of the events
};

void cached_stream_deinit(struct cached_stream *stream);

struct stream_cache *stream_cache_new(void); // returns NULL if there is no memory
void stream_cache_free(struct stream_cache *cache);

// Copies the entry into an empty stream. Returns false if there is no entry, or no memory.
bool stream_cache_get(struct stream_cache *cache, const struct hash128 *key,
                      struct cached_stream *stream_out);

// Replaces the entry with a copy of the stream. Without memory, the key has no entry afterwards.
void stream_cache_put(struct stream_cache *cache, const struct hash128 *key,
                      const struct cached_stream *stream);

void stream_cache_remove(struct stream_cache *cache, const struct hash128 *key);

// Evicts entries until the rest takes at most `bytes_max`.
void stream_cache_shrink(struct stream_cache *cache, uint64_t bytes_max);

uint64_t stream_cache_bytes(struct stream_cache *cache);
