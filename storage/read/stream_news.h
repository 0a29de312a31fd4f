// Tells which of the recent blocks have events of a namespace. It covers the newest chunks of one
// series or of all actors, and has a fixed size. Any thread may use it, and it never reads the
// disk.
#pragma once

#include "proto/model/events/chunk.h"

struct block;
struct store;
struct stream_news;

enum news_scope {
    NEWS_OF_SERIES, // a search names the series, and its counters
    NEWS_OF_ALL,    // a search names the actor 0, and ordinals in place of counters
};

enum {
    NEWS_PLACES_MAX = 32,       // that one search finds
    NEWS_WORK_MAX = 128 * 1024, // of the chunks that one search decodes, see chunk_work
};

struct news_place {
    uint64_t ordinal; // of a chunk
    uint32_t offset;  // in its recent block
};

struct news_search {
    struct bytes name;
    uint16_t actor;
    uint64_t after; // the counters above this one are searched
    uint64_t last;  // up to this one

    // The result, the newest first. It may include chunks without such events.
    struct news_place places[NEWS_PLACES_MAX];
    unsigned places_count;
};

// Takes about `bytes_max`. Returns NULL if there is no memory.
struct stream_news *stream_news_new(enum news_scope scope, uint64_t bytes_max, uint64_t seed);
void stream_news_free(struct stream_news *news);

// Follows the recent blocks towards this published ordinal, and then searches. Returns false if
// the result may lack a chunk.
bool stream_news_find(struct stream_news *news, struct store *store, uint64_t ordinal,
                      struct news_search *search);

// Decodes the found chunks, the oldest first. They have no removed events: a removal drops recent
// blocks before it gets its serial. Zero-initialise it, and set the first three members.
struct news_walk {
    struct store *store;
    const struct news_search *search;
    uint64_t ordinal_max; // later chunks are left out
    unsigned taken_count;
    uint64_t work;
    struct block *block;
    struct buffer scratch;

    // Results.
    struct chunk_header header;
    struct bytes body; // plain; valid until the next call
    bool has_failed;   // a block is dropped, or the chunks are too much work
};

// Returns false at the end, and after a failure.
bool news_walk_next(struct news_walk *walk);
void news_walk_deinit(struct news_walk *walk);

uint64_t stream_news_bytes(struct stream_news *news);
