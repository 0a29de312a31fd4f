// Reading in canonical order: chunks come by first counter, and where chunks of several actors
// overlap in counters their events are merged through a heap of open chunks.
//
// A chunk that overlaps with nothing, lies wholly inside the bounds and needs no filter goes out as
// it stands on the disk. Everything else goes out as slices. What a step has passed raises the
// read's `lower`, so a read that was parked, or cut off with its connection, goes on exactly there:
// canonical order above a vector is the same whoever asks.
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/limits.h"
#include "proto/model/events/chunk_prefix.h"
#include "proto/model/events/slice.h"
#include "proto/model/numbered/numbered.h"
#include "storage/read/readers.h"
#include "storage/read/safe_search.h"
#include "storage/read/source.h"
#include "storage/read/steps.h"
#include "storage/read/swept_prefix.h"
#include "storage/store_state.h"

enum { CHUNKS_PER_STEP_MAX = 2048, OPEN_CHUNKS_MAX = 1024, OPEN_CHUNKS_KEPT = 8 };

struct open_chunk {
    struct chunk_header header;
    uint64_t positions;                     // still to go out
    uint32_t offsets[CHUNK_EVENTS_MAX + 1]; // of events in body
    struct buffer body;                     // plain
};

struct canonical {
    struct read_state base;
    struct read_canonical *part; // the caller's, and valid only during a step
    struct chunk_source *source;
    struct filter_cache *cache; // NULL: no filter, or everything
    bool wants_all;             // nothing to match but the bounds, and the system
    bool wants_system;
    struct open_chunk *heap[OPEN_CHUNKS_MAX]; // a binary heap by next id
    size_t open_count;
    struct open_chunk *spare[OPEN_CHUNKS_KEPT];
    size_t spare_count;
    struct buffer slices;  // of this step
    struct buffer encoded; // a whole chunk taken back out of a block
    uint32_t slices_events;
    struct event_id last_sent;
    unsigned looked_at; // chunks in this step
    uint64_t work;      // of this step, see chunk_work
    bool has_reopened;  // in this step, which therefore must not end before it has made progress
    // A read of a whole namespace notes where its events begin. This is the first counter of the
    // first chunk that may have one, UINT64_MAX before that chunk, and 0 if nothing is to be noted.
    uint64_t events_begin;
};

static void canonical_free(struct read_state *state)
{
    struct canonical *canonical = (struct canonical *)state;
    source_close(canonical->source);
    filter_cache_free(canonical->cache);
    for (size_t i = 0; i < canonical->open_count; i++) {
        buffer_deinit(&canonical->heap[i]->body);
        free(canonical->heap[i]);
    }
    for (size_t i = 0; i < canonical->spare_count; i++) {
        buffer_deinit(&canonical->spare[i]->body);
        free(canonical->spare[i]);
    }
    buffer_deinit(&canonical->slices);
    buffer_deinit(&canonical->encoded);
    free(canonical);
}

static bool reads_whole_namespace(const struct read *read, struct bytes *name_out)
{
    const struct filter *filter = read->filter;
    return filter && filter_only_name(filter, name_out) && !filter_has_conditions(filter);
}

static int canonical_open(struct store *store, struct read *read, struct read_canonical *part)
{
    struct canonical *canonical = calloc(1, sizeof *canonical);
    if (canonical == NULL) {
        return ERR_MEMORY;
    }
    canonical->base.free = canonical_free;
    canonical->base.can_resume = true;
    canonical->part = part;
    canonical->wants_all = read->filter == NULL || filter_is_everything(read->filter);
    canonical->wants_system = filter_wants_system(read->filter);
    int result = 0;
    if (!canonical->wants_all || canonical->wants_system) {
        canonical->cache = filter_cache_new(read->filter, store->config.seed);
        result = canonical->cache == NULL ? ERR_MEMORY : 0;
    }
    if (result == 0) {
        result = source_open_read(store, read, &read->lower, part->skips_index, &canonical->source);
    }
    if (result != 0) {
        canonical_free(&canonical->base);
        return result;
    }
    struct bytes name;
    if (read->lower.count == 0 && reads_whole_namespace(read, &name) &&
        source_holds_upper(canonical->source)) {
        canonical->events_begin = UINT64_MAX;
    }
    read->state = &canonical->base;
    return 0;
}

// --- The heap ------------------------------------------------------------------------------------

static struct event_id open_chunk_next(const struct open_chunk *open)
{
    return (struct event_id){.counter =
                                 open->header.first + (unsigned)__builtin_ctzll(open->positions),
                             .actor = open->header.actor};
}

static bool heap_less(const struct canonical *canonical, size_t a, size_t b)
{
    return event_id_compare(open_chunk_next(canonical->heap[a]),
                            open_chunk_next(canonical->heap[b])) < 0;
}

static void heap_swap(struct canonical *canonical, size_t a, size_t b)
{
    struct open_chunk *open = canonical->heap[a];
    canonical->heap[a] = canonical->heap[b];
    canonical->heap[b] = open;
}

static void heap_sift_down(struct canonical *canonical)
{
    for (size_t at = 0;;) {
        size_t child = 2 * at + 1;
        if (child >= canonical->open_count) {
            return;
        }
        if (child + 1 < canonical->open_count && heap_less(canonical, child + 1, child)) {
            child++;
        }
        if (!heap_less(canonical, child, at)) {
            return;
        }
        heap_swap(canonical, child, at);
        at = child;
    }
}

static void heap_add(struct canonical *canonical, struct open_chunk *open)
{
    size_t at = canonical->open_count++;
    canonical->heap[at] = open;
    while (at > 0 && heap_less(canonical, at, (at - 1) / 2)) {
        heap_swap(canonical, at, (at - 1) / 2);
        at = (at - 1) / 2;
    }
}

static void open_chunk_release(struct canonical *canonical, struct open_chunk *open)
{
    if (canonical->spare_count < OPEN_CHUNKS_KEPT) {
        canonical->spare[canonical->spare_count++] = open;
        return;
    }
    buffer_deinit(&open->body);
    free(open);
}

static void heap_remove_first(struct canonical *canonical)
{
    struct open_chunk *open = canonical->heap[0];
    canonical->heap[0] = canonical->heap[--canonical->open_count];
    heap_sift_down(canonical);
    open_chunk_release(canonical, open);
}

// The lowest id behind the first open chunk's that may come next: of another open chunk, or of the
// chunk at which the source stands. None: {UINT64_MAX, ..}.
static struct event_id heap_bound(const struct canonical *canonical, const struct event_id *next)
{
    struct event_id bound = next != NULL ? *next : (struct event_id){.counter = UINT64_MAX};
    for (size_t child = 1; child <= 2 && child < canonical->open_count; child++) {
        struct event_id id = open_chunk_next(canonical->heap[child]);
        bound = event_id_compare(id, bound) < 0 ? id : bound;
    }
    return bound;
}

// --- Opening and passing chunks
// --------------------------------------------------------------------

// Everything of a chunk is delivered or did not match: up to the read's upper bound.
static int read_pass(struct read *read, const struct chunk_header *header)
{
    uint64_t upper = version_vector_get(&read->upper, header->actor);
    uint64_t last = chunk_last(header);
    return version_vector_raise(&read->lower, header->actor, last < upper ? last : upper);
}

static struct open_chunk *open_chunk_new(struct canonical *canonical)
{
    if (canonical->spare_count > 0) {
        return canonical->spare[--canonical->spare_count];
    }
    return calloc(1, sizeof(struct open_chunk));
}

static int open_chunk_take_body(struct open_chunk *open, struct bytes chunk)
{
    struct bytes body;
    buffer_clear(&open->body);
    int result = chunk_body(&open->header, chunk, &open->body, &body);
    if (result == 0 && open->header.encoding == CHUNK_PLAIN) {
        result = buffer_append(&open->body, body);
    }
    return result;
}

// Where each of its events begins.
static int open_chunk_walk(struct open_chunk *open)
{
    struct bytes rest = buffer_bytes(&open->body);
    for (unsigned i = 0; i < open->header.count; i++) {
        struct event event;
        open->offsets[i] = (uint32_t)(rest.data - open->body.data);
        if (event_next(&rest, &event) != 0) {
            return ERR_CORRUPT;
        }
    }
    open->offsets[open->header.count] = (uint32_t)open->body.length;
    return rest.length == 0 ? 0 : ERR_CORRUPT;
}

// Drops the events that fail the filter's conditions. The names at the chunk's positions match.
static void open_chunk_narrow(struct open_chunk *open, struct read *read)
{
    struct canonical *canonical = read->state;
    if (!read->filter || !filter_has_conditions(read->filter)) {
        return;
    }
    for (uint64_t left = open->positions; left != 0; left &= left - 1) {
        unsigned i = (unsigned)__builtin_ctzll(left);
        struct bytes encoded =
            bytes_of(open->body.data + open->offsets[i], open->offsets[i + 1] - open->offsets[i]);
        struct event event;
        struct event_number number;
        event_next_trusted(&encoded, &event);
        if (!filter_accepts(read->filter, &event)) {
            open->positions ^= (uint64_t)1 << i;
            canonical->part->has_skipped_plain |=
                filter_wants_only_numbered(read->filter) && !event_number_of(&event, &number);
        }
    }
}

// The index has told the positions, so the events after the last of them are not parsed, and mostly
// not decompressed. The other events of a chunk are the main cost of reading one namespace.
static int open_chunk_take_matches(struct open_chunk *open, struct bytes chunk)
{
    unsigned count = 64 - (unsigned)__builtin_clzll(open->positions);
    return chunk_body_prefix(&open->header, chunk, count, &open->body, open->offsets);
}

static void note_event_in(struct canonical *canonical, const struct chunk_header *header)
{
    if (header->first < canonical->events_begin) {
        canonical->events_begin = header->first;
    }
}

// Opens a chunk for merging, or passes it when nothing in it matches.
static int canonical_open_chunk(struct store *store, struct read *read,
                                const struct source_chunk *chunk)
{
    struct canonical *canonical = read->state;
    bool is_system = (chunk->header.flags & CHUNK_HAS_SYSTEM) != 0;
    if (chunk->inside & chunk->hidden & ~chunk->header.gone) {
        note_event_in(canonical, &chunk->header); // a read with an older serial returns it
    }
    if (chunk->positions == 0 || (is_system && !canonical->wants_system) ||
        filter_excludes_time(read->filter, chunk->header.timestamp_ms)) {
        return read_pass(read, &chunk->header);
    }
    if (canonical->open_count == OPEN_CHUNKS_MAX) {
        return reason_set(&read->reason, ERR_LIMIT, "more than %d chunks overlap", OPEN_CHUNKS_MAX);
    }
    struct open_chunk *open = open_chunk_new(canonical);
    if (open == NULL) {
        return ERR_MEMORY;
    }
    open->header = chunk->header;
    open->positions = chunk->positions;
    canonical->work += chunk->is_exact_match ? 0 : chunk_work(&chunk->header);
    int result = chunk->is_exact_match
                     ? open_chunk_take_matches(open, chunk->chunk)
                     : chunk_body_prefix(&open->header, chunk->chunk, open->header.count,
                                         &open->body, open->offsets);
    if (result == ERR_CORRUPT) {
        result = store_corrupt(store, open->header.actor, open->header.first, &read->reason);
    }
    bool must_match = !chunk->is_exact_match && (is_system || !canonical->wants_all);
    if (result == 0 && must_match) {
        open->positions &=
            filter_name_positions(canonical->cache, buffer_bytes(&open->body), open->header.count);
    }
    if (result != 0) {
        open_chunk_release(canonical, open);
        return result;
    }
    open_chunk_narrow(open, read);
    if (open->positions == 0) {
        result = read_pass(read, &open->header);
        open_chunk_release(canonical, open);
        return result;
    }
    note_event_in(canonical, &open->header);
    heap_add(canonical, open);
    return 0;
}

// --- Going out
// -------------------------------------------------------------------------------------

// Keeps only the lowest `count` bits.
static uint64_t positions_first(uint64_t positions, uint64_t count)
{
    uint64_t kept = 0;
    for (uint64_t i = 0; i < count && positions != 0; i++) {
        kept |= positions & (~positions + 1);
        positions &= positions - 1;
    }
    return kept;
}

static int canonical_emit(struct canonical *canonical, const struct open_chunk *open,
                          uint64_t positions)
{
    canonical->slices_events += (uint32_t)__builtin_popcountll(positions);
    while (positions != 0) {
        unsigned begin = (unsigned)__builtin_ctzll(positions);
        uint64_t after = ~(positions >> begin);
        unsigned count = after != 0 ? (unsigned)__builtin_ctzll(after) : 64;
        uint32_t from = open->offsets[begin];
        uint32_t to = open->offsets[begin + count];
        struct slice slice = {.actor = open->header.actor,
                              .count = (uint16_t)count,
                              .first = open->header.first + begin,
                              .timestamp_ms = open->header.timestamp_ms,
                              .events = bytes_of(open->body.data + from, to - from)};
        int result = slice_append(&canonical->slices, &slice);
        if (result != 0) {
            return result;
        }
        positions = begin + count < 64 ? positions & (UINT64_MAX << (begin + count)) : 0;
    }
    return 0;
}

static int canonical_emit_whole(struct canonical *canonical, const struct open_chunk *open)
{
    struct slice slice = {.actor = open->header.actor,
                          .count = open->header.count,
                          .first = open->header.first,
                          .timestamp_ms = open->header.timestamp_ms,
                          .events = buffer_bytes(&open->body)};
    canonical->slices_events += slice.count;
    return slice_append(&canonical->slices, &slice);
}

// Sends the first open chunk's events that come before `bound`, and passes it when that was all.
static int canonical_emit_first(struct read *read, struct event_id bound)
{
    struct canonical *canonical = read->state;
    struct open_chunk *open = canonical->heap[0];
    uint64_t positions = open->positions;
    uint64_t ahead = bound.counter - open->header.first + (open->header.actor < bound.actor);
    if (bound.counter >= open->header.first && ahead < open->header.count) {
        positions &= ((uint64_t)1 << ahead) - 1;
    }
    assert(positions != 0);
    if (canonical->part->events_max > 0) {
        positions = positions_first(positions, canonical->part->events_max);
    }
    int result = canonical_emit(canonical, open, positions);
    if (result != 0) {
        return result;
    }
    safe_search_note(&canonical->part->safe, &open->header,
                     (unsigned)__builtin_popcountll(positions));
    if (canonical->part->events_max > 0) {
        canonical->part->events_max -= (unsigned)__builtin_popcountll(positions);
        read->done = canonical->part->events_max == 0;
    }
    uint64_t last = open->header.first + 63 - (unsigned)__builtin_clzll(positions);
    canonical->last_sent = (struct event_id){.counter = last, .actor = open->header.actor};
    open->positions &= ~positions;
    if (open->positions == 0 && !read->done) {
        result = read_pass(read, &open->header);
        heap_remove_first(canonical);
        return result;
    }
    result = version_vector_raise(&read->lower, open->header.actor, last);
    if (open->positions == 0) {
        heap_remove_first(canonical);
    } else {
        heap_sift_down(canonical);
    }
    return result;
}

// --- Whole chunks
// ----------------------------------------------------------------------------------

static bool chunk_is_wanted_whole(const struct canonical *canonical,
                                  const struct source_chunk *chunk)
{
    uint64_t all = UINT64_MAX >> (64 - chunk->header.count);
    return canonical->wants_all && (chunk->header.flags & CHUNK_HAS_SYSTEM) == 0 &&
           canonical->open_count == 0 && chunk->positions == all &&
           (canonical->part->events_max == 0 || canonical->part->events_max >= chunk->header.count);
}

// Moves the source past a chunk, and returns whether events of the next chunk may belong between
// those of this one. *next_out is the source's error for the next chunk, or not negative.
static bool next_may_overlap(struct read *read, const struct chunk_header *header, int *next_out)
{
    struct canonical *canonical = read->state;
    struct source_chunk next;
    source_next(canonical->source);
    if (header->count == 1) {
        *next_out = 0;
        return false;
    }
    *next_out = source_current(canonical->source, &next, &read->reason);
    if (*next_out == 0) {
        return next.header.first <= chunk_last(header);
    }
    return *next_out != SOURCE_END && read->upper.count > 1; // it is not known
}

static int chunk_passed_whole(struct read *read, const struct chunk_header *header)
{
    struct canonical *canonical = read->state;
    safe_search_note(&canonical->part->safe, header, header->count);
    canonical->last_sent = (struct event_id){.counter = chunk_last(header), .actor = header->actor};
    if (canonical->part->events_max > 0) {
        canonical->part->events_max -= header->count;
        read->done = canonical->part->events_max == 0;
    }
    return read_pass(read, header);
}

// It is merged with what may overlap with it.
static int canonical_open_whole(struct store *store, struct read *read, struct open_chunk *open)
{
    int result = open_chunk_walk(open);
    if (result != 0) {
        result = store_corrupt(store, open->header.actor, open->header.first, &read->reason);
        open_chunk_release(read->state, open);
        return result;
    }
    heap_add(read->state, open);
    return 0;
}

// A chunk that is wanted whole becomes one slice without a look at its events, unless the next one
// overlaps with it: then it is opened.
static int canonical_emit_chunk(struct store *store, struct read *read,
                                const struct source_chunk *chunk)
{
    struct canonical *canonical = read->state;
    struct open_chunk *open = open_chunk_new(canonical);
    if (open == NULL) {
        return ERR_MEMORY;
    }
    open->header = chunk->header;
    open->positions = chunk->positions;
    int result = open_chunk_take_body(open, chunk->chunk);
    if (result == ERR_CORRUPT) {
        result = store_corrupt(store, open->header.actor, open->header.first, &read->reason);
    }
    int next = 0;
    if (result == 0) {
        if (next_may_overlap(read, &open->header, &next)) {
            result = canonical_open_whole(store, read, open);
            return result != 0 ? result : next < 0 ? next : 0;
        }
        result = canonical_emit_whole(canonical, open);
    }
    result = result == 0 ? chunk_passed_whole(read, &open->header) : result;
    open_chunk_release(canonical, open);
    return result != 0 ? result : next < 0 ? next : 0;
}

// Positive: the block is full, the chunk is for the next step.
static int block_add_chunk(struct read *read, const struct source_chunk *chunk)
{
    if (read->block == NULL) {
        size_t capacity =
            chunk->chunk.length > read->bytes_max ? chunk->chunk.length : read->bytes_max;
        read->block = block_new(BLOCK_CHUNKS, capacity);
        if (read->block == NULL) {
            return ERR_MEMORY;
        }
    }
    struct block *block = read->block;
    if (block->capacity - block->length < chunk->chunk.length) {
        return 1;
    }
    memcpy(block->data + block->length, chunk->chunk.data, chunk->chunk.length);
    block->length += chunk->chunk.length;
    block->chunks++;
    block->events += chunk->header.count;
    return 0;
}

// Takes a chunk out of the block again because the next one overlaps with it, and opens it.
static int canonical_take_back(struct store *store, struct read *read, struct source_chunk *chunk)
{
    struct canonical *canonical = read->state;
    struct block *block = read->block;
    size_t length = CHUNK_HEADER_LENGTH + (size_t)chunk->header.encoded_length;
    block->length -= length;
    block->chunks--;
    block->events -= chunk->header.count;
    buffer_clear(&canonical->encoded);
    int result = buffer_append(&canonical->encoded, bytes_of(block->data + block->length, length));
    if (result == 0) {
        chunk->chunk = buffer_bytes(&canonical->encoded);
        result = canonical_open_chunk(store, read, chunk);
    }
    if (block->length == 0) {
        block_unref(block);
        read->block = NULL;
    }
    return result;
}

// Copies the run of single events that may follow one. A search for a safe point needs each header.
static int canonical_copy_singles(struct read *read)
{
    struct canonical *canonical = read->state;
    struct read_canonical *part = canonical->part;
    if (read->done || part->safe.events_min > 0) {
        return 0;
    }
    uint32_t chunks_max = CHUNKS_PER_STEP_MAX - canonical->looked_at;
    if (part->events_max > 0 && part->events_max < chunks_max) {
        chunks_max = (uint32_t)part->events_max;
    }
    uint32_t before = read->block->chunks;
    int err = source_copy_singles(canonical->source, read, chunks_max);
    uint32_t copied = read->block->chunks - before;
    canonical->looked_at += copied;
    if (part->events_max > 0) {
        part->events_max -= copied;
        read->done = part->events_max == 0;
    }
    return err;
}

// --- The step
// --------------------------------------------------------------------------------------

static bool step_is_full(const struct canonical *canonical, const struct read *read)
{
    size_t length = canonical->slices.length + (read->block != NULL ? read->block->length : 0);
    bool has_progressed = length > 0 || canonical->open_count == 0; // open chunks may be dropped
    return read->done || length >= read->bytes_max || canonical->looked_at >= CHUNKS_PER_STEP_MAX ||
           (canonical->work >= STEP_WORK_MAX && has_progressed);
}

// `unread` is a lower bound of the events that the source still has.
static bool stops_at_safe_point(struct read *read, struct event_id unread)
{
    const struct canonical *canonical = read->state;
    if (canonical->part->safe.events_min == 0) {
        return false;
    }
    struct event_id open = canonical->open_count > 0 ? open_chunk_next(canonical->heap[0]) : unread;
    return safe_search_stops_before(&canonical->part->safe,
                                    event_id_compare(open, unread) < 0 ? open : unread);
}

// Ends the step with the open events that no further chunk can precede. If they stayed open, a read
// that is parked would go back to them.
static int canonical_pause(struct read *read)
{
    struct canonical *canonical = read->state;
    const struct event_id reached = {.counter = source_reached(canonical->source)};
    while (!stops_at_safe_point(read, reached) && canonical->open_count > 0 &&
           read->block == NULL && !step_is_full(canonical, read) &&
           open_chunk_next(canonical->heap[0]).counter < reached.counter) {
        int err = canonical_emit_first(read, heap_bound(canonical, &reached));
        if (err) {
            return err;
        }
    }
    return 1;
}

// One move: a chunk goes out whole, is opened, or events of open ones go out. Positive: this step
// is over (full, paused, safe, done).
static int canonical_move(struct store *store, struct read *read)
{
    struct canonical *canonical = read->state;
    struct source_chunk chunk;
    int result = source_current(canonical->source, &chunk, &read->reason);
    if (result < 0) {
        return result;
    }
    if (result == SOURCE_PAUSE) {
        bool may_pause = !canonical->has_reopened || source_pause_survives(canonical->source);
        return may_pause ? canonical_pause(read) : 0;
    }
    bool has_chunk = result == 0;
    struct event_id key = {.counter = chunk.header.first, .actor = chunk.header.actor};
    if (!has_chunk && canonical->open_count == 0) {
        read->done = true;
        return 1;
    }
    if (stops_at_safe_point(read, has_chunk ? key : (struct event_id){.counter = UINT64_MAX})) {
        return 1;
    }
    if (!has_chunk || (canonical->open_count > 0 &&
                       event_id_compare(open_chunk_next(canonical->heap[0]), key) < 0)) {
        if (read->block != NULL) {
            return 1; // slices go into the next step's block
        }
        return canonical_emit_first(read, heap_bound(canonical, has_chunk ? &key : NULL));
    }
    canonical->looked_at++;
    bool is_whole = chunk_is_wanted_whole(canonical, &chunk);
    if (is_whole && (canonical->part->slices_only || canonical->slices.length > 0)) {
        return canonical_emit_chunk(store, read, &chunk);
    }
    if (!is_whole) {
        result = canonical_open_chunk(store, read, &chunk);
        source_next(canonical->source);
        return result;
    }
    result = block_add_chunk(read, &chunk);
    if (result != 0) {
        return result;
    }
    int next;
    result = next_may_overlap(read, &chunk.header, &next) ? canonical_take_back(store, read, &chunk)
                                                          : chunk_passed_whole(read, &chunk.header);
    if (result == 0 && chunk.header.count == 1) {
        return canonical_copy_singles(read);
    }
    return result != 0 ? result : next < 0 ? next : 0;
}

// A strand without matching events does not move by itself when the index answers. A read that
// continues from there would be told of removals that it has long passed.
static int canonical_pass_all_strands(struct read *read)
{
    const struct canonical *canonical = read->state;
    struct event_id next = {.counter = source_reached(canonical->source)};
    if (canonical->open_count > 0) {
        next.counter = MIN(next.counter, open_chunk_next(canonical->heap[0]).counter);
    }
    if (event_id_compare(canonical->last_sent, next) > 0) {
        next = canonical->last_sent; // the source knows only where that event's chunk begins
    }
    int err = 0;
    for (uint32_t i = 0; err == 0 && next.counter > 1 && i < read->upper.count; i++) {
        const struct version_entry *upper = &read->upper.entries[i];
        err = version_vector_raise(&read->lower, upper->actor,
                                   MIN(upper->counter, next.counter - (upper->actor > next.actor)));
    }
    return err;
}

// Records the empty prefix, so that later reads can skip it.
static void canonical_note_empty_prefix(struct store *store, const struct read *read)
{
    struct canonical *canonical = read->state;
    uint64_t reached = source_reached(canonical->source);
    uint64_t begin = reached < canonical->events_begin ? reached : canonical->events_begin;
    struct bytes name;
    if (begin > 1 && canonical->looked_at > SWEPT_PREFIX_MISSES + canonical->slices_events &&
        reads_whole_namespace(read, &name)) {
        empty_prefixes_add(store->readers->empty_prefixes, name, &read->upper, begin - 1);
    }
    canonical->events_begin = canonical->events_begin == UINT64_MAX ? UINT64_MAX : 0;
}

static int canonical_finish(struct read *read)
{
    struct canonical *canonical = read->state;
    if (canonical->slices.length > 0) {
        assert(read->block == NULL);
        read->block = block_new(BLOCK_SLICES, canonical->slices.length);
        if (read->block == NULL) {
            return ERR_MEMORY;
        }
        memcpy(read->block->data, canonical->slices.data, canonical->slices.length);
        read->block->length = canonical->slices.length;
        read->block->events = canonical->slices_events;
    }
    return version_vector_copy(&read->vector, &read->lower);
}

// Returns a counter such that the read has finished with all chunks that begin below it.
static uint64_t canonical_reached(const struct canonical *canonical)
{
    uint64_t reached = source_reached(canonical->source);
    for (size_t i = 0; i < canonical->open_count; i++) {
        uint64_t first = canonical->heap[i]->header.first;
        reached = first < reached ? first : reached;
    }
    return reached;
}

// Open chunks may hold events that are removed by now, so they are read again.
static int canonical_reopen(struct read *read)
{
    struct canonical *canonical = read->state;
    uint64_t first_min = canonical_reached(canonical);
    while (canonical->open_count > 0) {
        open_chunk_release(canonical, canonical->heap[--canonical->open_count]);
    }
    canonical->base.is_stale = false;
    return source_reopen(&canonical->source, &read->lower, read->view.hides_by, first_min);
}

// 0, ERR_*, or SOURCE_PAUSE if the step has only searched for the filter's names.
static int canonical_begin_step(struct store *store, struct read *read, struct read_canonical *part)
{
    struct canonical *canonical = read->state;
    if (safe_search_begin_step(store, &part->safe, read)) {
        return ERR_MEMORY;
    }
    if (canonical == NULL) {
        return canonical_open(store, read, part);
    }
    canonical->part = part;
    buffer_clear(&canonical->slices);
    canonical->slices_events = 0;
    canonical->looked_at = 0;
    canonical->work = 0;
    canonical->has_reopened = canonical->base.is_stale;
    return canonical->base.is_stale ? canonical_reopen(read) : 0;
}

int read_step_canonical(struct store *store, struct read *read, struct read_canonical *part)
{
    read->done = false;
    assert(read->block == NULL && read->bytes_max > 0);
    int result = canonical_begin_step(store, read, part);
    if (result == SOURCE_PAUSE) {
        read_park(read);
        return version_vector_copy(&read->vector, &read->lower);
    }
    if (result != 0) {
        return result;
    }
    struct canonical *canonical = read->state;
    source_expect(canonical->source, part->events_max > 0 ? part->events_max : UINT64_MAX);
    while (result == 0 && !step_is_full(canonical, read)) {
        result = canonical_move(store, read);
    }
    bool has_some = read->block != NULL || canonical->slices.length > 0;
    bool is_cut = result == ERR_CORRUPT && has_some;
    if (result >= 0 || is_cut) {
        struct reason ignored;
        result = source_verify(canonical->source, is_cut ? &ignored : &read->reason);
    }
    if (result == 0 && !is_cut) {
        canonical_note_empty_prefix(store, read);
        result = source_mark(canonical->source, &read->lower, canonical_reached(canonical));
    }
    if (result == 0 && !is_cut && gone_view_reports(&read->view) && read->view.hides_by > 0) {
        result = canonical_pass_all_strands(read);
    }
    if (result == 0) {
        result = canonical_finish(read);
    }
    if (result == 0 && is_cut) {
        reason_clear(&read->reason); // what is before the damage goes out; the next step meets it
        read_park(read);
    }
    return result;
}
