// Chunks of the log in order of their keys (first counter, actor): those that hold events above
// one vector and inside another, and, with a filter that few events match, only those that
// hold matching events. What a canonical read is made of.
#pragma once

#include "proto/model/events/chunk.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/filter.h"

struct chunk_source;
struct read;
struct store;

struct source_chunk {
    struct chunk_header header;
    struct bytes chunk;  // whole, verified; a view until source_next
    uint64_t inside;     // the positions inside the bounds; exact_match: and that match
    uint64_t hidden;     // the positions of removed events, in the whole chunk
    uint64_t positions;  // inside & ~hidden; may be 0
    bool is_exact_match; // the index has answered for the names of this chunk
};

// Positive outcomes.
enum {
    SOURCE_END = 1,
    SOURCE_PAUSE = 2, // a step's work is done, and has found no further chunk: call again
};

// `lower` is exclusive, `upper` inclusive; both are copied. `filter` may be NULL, and must live
// while the source is read. The source hides the events of pending removals up to the serial
// `hides_by`; with 0 it hides only the events that a chunk lacks. It also gives the empty ranges
// that overlap the bounds, with `inside` 0. With a filter, such a range may be left out, or come
// twice, or later than its key says.
// After the sweep has written, an open source may only be reopened or closed.
int source_open(struct store *store, const struct filter *filter,
                const struct version_vector *lower, const struct version_vector *upper,
                uint64_t hides_by, struct chunk_source **source_out) MUST_CHECK;
// As source_open, with the read's filter, upper bound and serial. It continues at the read's
// waypoint, and may return SOURCE_PAUSE, without a source, while it searches for the names.
int source_open_read(struct store *store, struct read *read, const struct version_vector *lower,
                     bool skips_index, struct chunk_source **source_out) MUST_CHECK;
// Replaces a source after a removal or a sweep. The caller has finished with all chunks whose first
// counter is below `first_min`, so their hits need not be passed again. A failure leaves the old
// source, and so does SOURCE_PAUSE, which only a source of source_open_read gives.
int source_reopen(struct chunk_source **source, const struct version_vector *lower,
                  uint64_t hides_by, uint64_t first_min) MUST_CHECK;
// Notes the arguments of a source_reopen in the read's waypoint, for the next source_open_read.
int source_mark(struct chunk_source *source, const struct version_vector *lower,
                uint64_t first_min) MUST_CHECK;
void source_close(struct chunk_source *source);

// Lets the source load the chunks of about so many events in batches, before they are asked for.
void source_expect(struct chunk_source *source, uint64_t events);

// The chunk at the source's place. 0, SOURCE_END, SOURCE_PAUSE, ERR_* with a reason.
int source_current(struct chunk_source *source, struct source_chunk *chunk_out,
                   struct reason *reason) MUST_CHECK;

// Whether source_reopen would continue after the last SOURCE_PAUSE, and not repeat its work.
bool source_pause_survives(const struct chunk_source *source);

// Whether the scan of the log has met every chunk before its place. 0, or ERR_CORRUPT with a reason
// that names what the disk left out. source_current asks by itself before it says SOURCE_END.
int source_verify(struct chunk_source *source, struct reason *reason) MUST_CHECK;

// Returns a counter below which the source has no further chunk with events.
uint64_t source_reached(const struct chunk_source *source);

// Whether the log held every event inside `upper` when the source was opened.
bool source_holds_upper(const struct chunk_source *source);

// Moves behind it.
void source_next(struct chunk_source *source);

// After source_next: copies the following chunks into `read->block` while each has one event that
// the read wants whole, moves past them, and raises `read->lower`. The read must want every name.
// It stops before any other chunk, when the block is full, and after `chunks_max` chunks.
// The block's count of chunks tells how many it copied. 0, or ERR_* with the read's reason.
int source_copy_singles(struct chunk_source *source, struct read *read,
                        uint32_t chunks_max) MUST_CHECK;
