// The state of a chunk source, which source.c and source_singles.c share.
#pragma once

#include "storage/read/hit_queue.h"
#include "storage/read/passage.h"
#include "storage/read/source.h"

struct chunk_source {
    struct store *store;
    const struct filter *filter;
    struct waypoint *waypoint; // the read's, or NULL
    uint64_t hides_by;
    uint64_t first_min;   // no chunk that begins below it is wanted any more
    bool is_resumed_scan; // it replaces a scan that found no swept prefix above its bound
    struct buffer scratch;
    struct version_vector lower;      // what the log is scanned above
    struct version_vector hits_lower; // what hits of the index are wanted above
    struct version_vector upper;
    uint64_t upper_highest;
    struct version_vector watermark;
    struct version_vector held; // when the scan began
    struct passage passage;
    struct event_id met; // the key of the chunk that the scan met last
    struct disk_iterator *chunks;
    struct disk_iterator *strands;
    struct index_cursor *cursor; // NULL: scanning only
    unsigned skipped;
    bool scan_ready; // the iterator stands on a wanted chunk, parsed into scan_header
    bool scan_ended;
    struct chunk_header scan_header;
    uint64_t scan_positions; // of it, inside the bounds
    uint64_t scan_hidden;
    bool is_loaded; // the wanted chunk is in scan_chunk: the iterator met damage before it
    bool must_seek; // behind it
    struct buffer scan_chunk;
    bool hit_ready;
    bool is_hit_exact; // the names at its positions match
    bool hits_ended;
    bool has_hits_paused; // in the last source_current
    struct index_hit hit;
    struct hit_queue queue;
    struct bytes hit_bytes; // the chunk of `hit`, in the queue or in hit_chunk
    struct buffer hit_chunk;
    struct chunk_header hit_header;
    uint64_t hit_hidden;
    uint64_t swept_hits_count;
    bool knows_prefix; // it has looked for the swept prefix
    bool at_hit;       // the current chunk is the hit's
    bool cursor_ready; // a hit of the index that is not `hit` yet
    struct index_hit cursor_hit;
    struct buffer passed; // struct damaged_chunk: what the index passed over, sorted by key
    size_t passed_at;     // the next of them
    bool is_passed;       // `hit` is one of them, not matched yet
    struct event_id next; // the lowest key behind the chunks that were taken
};

static inline bool is_between(const struct chunk_header *header, uint64_t lower, uint64_t upper)
{
    return chunk_last(header) > lower && header->first <= upper;
}

static inline struct event_id key_behind(struct event_id key)
{
    bool is_last = key.actor == UINT16_MAX;
    return (struct event_id){.counter = key.counter + is_last, .actor = (uint16_t)(key.actor + 1)};
}
