// Tells which of the recent blocks have events of a namespace. It covers the newest chunks of one
// series, and has a fixed size. Any thread may use it, and it never reads the disk.
#pragma once

#include "proto/model/events/chunk.h"

struct recent;
struct stream_news;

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
struct stream_news *stream_news_new(uint64_t bytes_max, uint64_t seed);
void stream_news_free(struct stream_news *news);

// Follows the recent blocks towards this published ordinal, and then searches. Returns false if
// the result may lack a chunk.
bool stream_news_find(struct stream_news *news, struct recent *recent, uint64_t ordinal,
                      struct news_search *search);

uint64_t stream_news_bytes(struct stream_news *news);
