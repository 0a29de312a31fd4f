// A new chunk that some filters have matched. They share it until their readers have passed it.
#pragma once

#include "proto/base/list.h"
#include "proto/model/events/block.h"
#include "proto/model/events/chunk.h"
#include "proto/model/events/version_vector.h"

struct filter;
struct store_port;

// A place in the order of delivery. A reader that has no match between `first` and `ordinal` can
// skip to it from any ordinal in that range.
struct arrival_point {
    uint64_t first;               // every chunk from this ordinal on was matched
    uint64_t ordinal;             // of the next chunk
    struct version_vector passed; // the events of the chunks in between
};

// All live chunks of one loop.
struct live_chunks {
    struct list_node list; // oldest first
    size_t bytes;
    uint64_t decodes_count;
    struct buffer body; // scratch
};

struct live_chunk {
    struct live_chunks *owner;
    struct list_node link;
    uint32_t references;
    size_t bytes;
    struct arrival_point before; // its vector points into this allocation
    uint64_t arrival;            // its ordinal in the store's cache; 0 once it is not there
    struct chunk_header header;
    uint64_t gone_serial; // the removals up to this serial take no other events than `removed`
    uint64_t removed;     // positions
    bool is_stale;        // its block may have removed events
    struct block *source; // the published block; NULL unless it is needed
    size_t source_offset;
    size_t source_end;   // of the chunks there that are delivered right after it
    struct block *slice; // all of its events as one slice; NULL until it is decoded
    uint32_t *offsets;   // of each event in `slice`, and of the end
};

// Returns a chunk with one reference, or NULL without memory. The caller then gives it events.
struct live_chunk *live_chunk_new(struct live_chunks *owner, const struct arrival_point *before,
                                  const struct chunk_header *header);
void live_chunk_unref(struct live_chunk *chunk); // NULL is fine

// Keeps a reference to the published block, in which the chunk begins at `offset`.
void live_chunk_keep_source(struct live_chunk *chunk, struct block *source, size_t offset,
                            size_t end);

// Copies the decoded body. ERR_MEMORY.
int live_chunk_keep_body(struct live_chunk *chunk, struct bytes body) MUST_CHECK;

// Makes `slice` from the source, unless it exists. ERR_MEMORY, ERR_CORRUPT.
int live_chunk_decode(struct live_chunk *chunk) MUST_CHECK;

// Appends the events at these positions as slices. Errors as live_chunk_decode.
int live_chunk_append(struct live_chunk *chunk, uint64_t positions,
                      struct buffer *slices) MUST_CHECK;

// Whether a removal may have taken one of the filter's matches, which are at these positions. They
// must then be read from the store. With `filter` NULL, it answers for all of the chunk's block.
bool live_chunk_is_stale(struct live_chunk *chunk, struct store_port *port,
                         const struct filter *filter, uint64_t positions);
