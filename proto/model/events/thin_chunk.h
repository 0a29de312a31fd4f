// Builds chunks of format 2, from which events were removed. chunk.h has the layout.
#pragma once

#include "proto/model/events/chunk.h"
#include "proto/model/numbered/numbered.h"

// Zero-initialised is ready for use.
struct thin_scratch {
    struct buffer plain;
    struct buffer body;
    void *compress_state;
};

void thin_scratch_deinit(struct thin_scratch *scratch);

static inline bool chunk_may_have_stubs(const struct chunk_header *header)
{
    return header->actor >= SERIES_ACTOR_MIN || !(header->flags & CHUNK_HAS_SYSTEM);
}

// Returns the positions of events and stubs that have "$n" or "$by". Only these can become stubs.
uint64_t chunk_stub_candidates(const struct chunk_header *header, struct bytes plain_body);

// Appends a copy of a verified chunk without the events in `gone`. Those in `stubs` keep their
// namespace, "$n" and "$by". Events that the chunk lacks already stay removed, and a placeholder
// never becomes a stub again. If nothing remains, the copy is an empty range. `chunk` must not
// point into `out`. ERR_CORRUPT; ERR_MEMORY leaves `out` as it was.
int thin_chunk_append(struct buffer *out, const struct chunk_header *header, struct bytes chunk,
                      uint64_t gone, uint64_t stubs, struct thin_scratch *scratch) MUST_CHECK;

// As thin_chunk_append, and leaves a stub of every event in `gone` that can have one.
int thin_chunk_append_stubs(struct buffer *out, const struct chunk_header *header,
                            struct bytes chunk, uint64_t gone,
                            struct thin_scratch *scratch) MUST_CHECK;

// Neighbouring chunks of one actor that have no events left.
struct empty_range {
    uint16_t actor;
    uint64_t first;
    uint64_t last;
    uint64_t prev;            // of the first chunk
    struct hash128 prev_hash; // of the first chunk
    uint64_t timestamp_ms;    // of the first chunk
    uint32_t open;            // of the last chunk
    struct hash128 hash;      // the chain hash of the last chunk
};

// Returns the range that stands for this chunk once all its events are removed.
struct empty_range empty_range_of(const struct chunk_header *header, struct bytes chunk);

// Whether the range may be joined with the range that follows it. Peers send whole produces, so a
// range that ends inside a produce must not hide the end of an earlier one.
static inline bool empty_range_may_join(const struct empty_range *range,
                                        const struct empty_range *next)
{
    return next->open == 0 || range->open > 0;
}

// Extends the range by the one that follows it in the strand.
void empty_range_join(struct empty_range *range, const struct empty_range *next);

// Appends the range as a chunk. ERR_MEMORY leaves `out` as it was.
int empty_range_append(struct buffer *out, const struct empty_range *range) MUST_CHECK;

// Whether the chunk is an empty range that goes on after `counter`, and includes it.
static inline bool chunk_straddles(const struct chunk_header *header, uint64_t counter)
{
    return chunk_is_empty(header) && header->first <= counter && counter < chunk_last(header);
}

// Appends the part of an empty range after the chunk that ends at `counter` and has this hash. The
// range must straddle the counter. ERR_MEMORY leaves `out` as it was.
int empty_range_append_rest(struct buffer *out, const struct chunk_header *header,
                            struct bytes chunk, uint64_t counter,
                            const struct hash128 *hash) MUST_CHECK;
