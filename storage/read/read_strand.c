// Reading one strand, for peers: whole chunks of one actor in the order of their chain, checked as
// they enter memory, in blocks that end where a produce ends.
//
// Two iterators stand side by side between steps: one over the strand's records, one over chunks.
// The chunks of one actor lie close together, so both mostly move on without a seek. They see the
// state of the moment they were opened; when that ends before the bound does, they are opened anew.
//
// Events that a pending removal takes are cut out here, so they never leave the node.
#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "proto/model/events/thin_chunk.h"
#include "storage/read/passage.h"
#include "storage/read/steps.h"
#include "storage/removal/hidden.h"

enum { CHUNKS_PER_STEP_MAX = 4096 };

struct hiding {
    struct thin_scratch scratch;
    struct buffer chunk;
};

struct strand_read {
    struct read_state base;
    struct disk_iterator *strands;
    struct disk_iterator *chunks;
    bool is_placed;      // the strands' iterator stands on the next record
    struct hash128 hash; // of the chunk that ends at the read's position
    struct buffer out;
    size_t complete; // so much of `out` ends where a produce ends
    uint32_t chunks_count;
    uint32_t events;
    uint64_t last;            // of the last chunk in `out`
    struct hash128 hash_last; // its hash
    uint64_t complete_last;   // the same, of the last chunk in its complete part
    struct hash128 complete_hash;
    uint32_t complete_chunks;
    uint32_t complete_events;
    uint64_t range_first;  // of the empty range around the read's position, or 0
    uint32_t ranges_count; // empty ranges at the end of `out`
    bool has_holes;        // in this step
    struct hiding hiding;
};

// --- Removed events ----------------------------------------------------------------------------

static void hiding_deinit(struct hiding *hiding)
{
    thin_scratch_deinit(&hiding->scratch);
    buffer_deinit(&hiding->chunk);
}

static struct bytes bytes_from_offset(const struct buffer *buffer, size_t at)
{
    return bytes_of(buffer->data + at, buffer->length - at);
}

// Cuts the removed events out of the last chunk in `out`, which begins at `at`.
static int hide_removed(struct store *store, struct read *read, struct hiding *hiding,
                        struct buffer *out, size_t at, struct chunk_header *header)
{
    struct bytes chunk = bytes_from_offset(out, at);
    uint64_t hidden;
    int err = chunk_hidden(store, read->view.hides_by, header, chunk, &hiding->scratch.plain,
                           &hidden, &read->reason);
    bool is_for_peer = read->kind == READ_CHUNK || read->strand.tells_hollow;
    if (err || hidden == header->gone ||
        (is_for_peer ? IS_PLANTED(PLANTED_SENDER_KEEPS_GONE)
                     : IS_PLANTED(PLANTED_REISSUE_KEEPS_GONE))) {
        return err;
    }
    buffer_clear(&hiding->chunk);
    err = thin_chunk_append_stubs(&hiding->chunk, header, chunk, hidden, &hiding->scratch);
    if (err) {
        return err;
    }
    chunk_header_load(hiding->chunk.data, header);
    out->length = at;
    return buffer_append(out, buffer_bytes(&hiding->chunk));
}

// The holes that this log got from others may need removals that it does not hold yet.
static int tell_removals(struct store *store, struct version_vector *removals)
{
    struct version_vector held = {0};
    bool has_failed = passage_held(store, &held) || gone_list_causes(store->gone, &held, removals);
    version_vector_deinit(&held);
    return has_failed ? ERR_MEMORY : 0;
}

// --- A strand ----------------------------------------------------------------------------------

static void strand_read_free(struct read_state *state)
{
    struct strand_read *strand = (struct strand_read *)state;
    if (strand->strands != NULL) {
        disk_iterator_close(strand->strands);
    }
    if (strand->chunks != NULL) {
        disk_iterator_close(strand->chunks);
    }
    buffer_deinit(&strand->out);
    hiding_deinit(&strand->hiding);
    free(strand);
}

static int iterators_open(struct store *store, struct strand_read *strand)
{
    if (strand->strands != NULL) {
        disk_iterator_close(strand->strands);
        strand->strands = NULL;
    }
    if (strand->chunks != NULL) {
        disk_iterator_close(strand->chunks);
        strand->chunks = NULL;
    }
    strand->is_placed = false;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_SCAN, &strand->strands);
    if (result == 0) {
        result = disk_iterator_open(store->log, LOG_CHUNKS, DISK_READ_SCAN, &strand->chunks);
    }
    return result;
}

static void strand_tell_hollow(struct read *read, const struct chunk_place *place)
{
    read->strand.hollow.last = place->record.last;
    read->strand.hollow.hash = place->record.hash;
}

// No record covers the position. Counters have gaps, so only the next chunk can tell whether the
// disk has lost a record there. STORE_NOT_FOUND if it has not, or ERR_*.
static int strand_check_gap(struct store *store, struct read *read, struct strand_read *strand,
                            uint64_t before)
{
    struct chunk_place next;
    struct chunk_header header;
    struct event_id at = read->strand.position;
    int result = strand_find_from(strand->strands, at.actor, at.counter, &next);
    if (result != 0 || next.record.is_hollow) {
        return result < 0 ? result : STORE_NOT_FOUND;
    }
    result = chunk_load(store, at.actor, next.first, &strand->out, &header, &read->reason);
    if (result != 0) {
        return result;
    }
    return header.prev < at.counter ? STORE_NOT_FOUND
                                    : passage_missing(at.actor, before, header.prev, &read->reason);
}

// Finds the chunk that ends at the read's position, for its hash. 0, STORE_NOT_FOUND, ERR_*. The
// position may be inside a hollow range that is told: the reader has a part of it. A look-up, which
// reads only the hash, gets zero inside a hollow range, as it does inside an empty range.
static int strand_begin(struct store *store, struct read *read, struct strand_read *strand)
{
    struct chunk_place place;
    if (read->strand.position.counter == 0) {
        return 0;
    }
    uint64_t upper = version_vector_get(&read->upper, read->strand.position.actor);
    bool is_look_up = read->strand.position.counter == upper;
    int result = strand_find(strand->strands, read->strand.position.actor,
                             read->strand.position.counter, &place);
    bool is_inside = result == 0 && place.record.last > read->strand.position.counter;
    if (is_inside && read->strand.tells_hollow && place.record.is_hollow &&
        place.record.last <= upper) {
        strand_tell_hollow(read, &place);
        return 0;
    }
    if (is_inside && (place.record.is_empty || (place.record.is_hollow && is_look_up))) {
        strand->range_first = place.first;
        return 0;
    }
    bool is_in_gap =
        result == STRAND_NONE || (result == 0 && place.record.last < read->strand.position.counter);
    if (is_in_gap && is_look_up) {
        return strand_check_gap(store, read, strand, result == 0 ? place.record.last : 0);
    }
    if (is_in_gap || is_inside) {
        return STORE_NOT_FOUND;
    }
    if (result == 0) {
        result = strand_chunk_hash(store, place.actor, place.first, &place, &strand->hash);
    }
    return result == ERR_CORRUPT ? store_corrupt(store, place.actor, place.first, &read->reason)
                                 : result;
}

static int strand_open(struct store *store, struct read *read)
{
    struct strand_read *strand = calloc(1, sizeof *strand);
    if (strand == NULL) {
        return ERR_MEMORY;
    }
    strand->base.free = strand_read_free;
    int result = iterators_open(store, strand);
    if (result == 0) {
        result = strand_begin(store, read, strand);
    }
    if (result != 0 || read->strand.hollow.last != 0) {
        strand_read_free(&strand->base);
        return result;
    }
    read->state = &strand->base;
    return 0;
}

static bool is_inside_range(const struct read *read, const struct strand_read *strand)
{
    return strand->range_first != 0 && strand->last == read->strand.position.counter;
}

// The record behind the last chunk that was taken. 0, STRAND_NONE, ERR_*.
static int strand_next_place(struct store *store, const struct read *read,
                             struct strand_read *strand, struct chunk_place *place_out)
{
    uint16_t actor = read->strand.position.actor;
    uint64_t from = is_inside_range(read, strand) ? strand->range_first : strand->last + 1;
    int result;
    if (strand->is_placed) {
        disk_iterator_next(strand->strands);
        result = strand_at(strand->strands, actor, place_out);
    } else {
        result = strand_find_from(strand->strands, actor, from, place_out);
    }
    strand->is_placed = result == 0;
    if (result == STRAND_NONE) {
        result = iterators_open(store, strand);
        if (result == 0) {
            result = strand_find_from(strand->strands, actor, from, place_out);
        }
        strand->is_placed = result == 0;
    }
    return result;
}

static void strand_mark_complete(struct strand_read *strand)
{
    strand->complete = strand->out.length;
    strand->complete_last = strand->last;
    strand->complete_hash = strand->hash_last;
    strand->complete_chunks = strand->chunks_count;
    strand->complete_events = strand->events;
}

// Whether a record may be taken although it ends above the bound.
static bool may_pass_upper(const struct read *read, const struct chunk_place *place, uint64_t upper)
{
    const struct hash128 none = {{0}};
    return place->record.is_empty && place->first <= upper &&
           (!read->strand.tells_hollow || !hash128_equal(&read->strand.upper_hash, &none));
}

// Cuts the empty range that begins at *at to the bound, and joins it with the ranges before it.
static void strand_fit_range(const struct read *read, struct strand_read *strand, size_t *at,
                             struct chunk_header *header)
{
    uint64_t upper = version_vector_get(&read->upper, header->actor);
    size_t length = CHUNK_HEADER_LENGTH + CHUNK_THIN_FIELDS_LENGTH + CHUNK_PLACEHOLDER.length;
    struct empty_range range = empty_range_of(header, bytes_from_offset(&strand->out, *at));
    if (range.last > upper && read->strand.tells_hollow) {
        range.last = upper;
        range.hash = read->strand.upper_hash;
        range.open = 0;
    }
    for (; strand->ranges_count > 0; strand->ranges_count--) {
        chunk_header_load(strand->out.data + *at - length, header);
        struct empty_range before =
            empty_range_of(header, bytes_from_offset(&strand->out, *at - length));
        if (!empty_range_may_join(&before, &range)) {
            break;
        }
        empty_range_join(&before, &range);
        range = before;
        *at -= length;
        strand->chunks_count--;
    }
    strand->ranges_count++;
    strand->out.length = *at;
    int err = empty_range_append(&strand->out, &range);
    assert(err == 0 && strand->out.length == *at + length); // it takes the room of another range
    chunk_header_load(strand->out.data + *at, header);
}

// Appends the chunk at a place to `out`. Positive: the step is over.
static int strand_take(struct store *store, struct read *read, struct strand_read *strand,
                       const struct chunk_place *place)
{
    struct chunk_header header;
    size_t at = strand->out.length;
    const struct event_id first = {.counter = place->first, .actor = place->actor};
    int result =
        chunk_load_near(store, strand->chunks, first, &strand->out, &header, &read->reason);
    if (result == 0 && header.prev != strand->last && !is_inside_range(read, strand)) {
        result = passage_missing(place->actor, strand->last, header.prev, &read->reason);
    }
    if (result == 0) {
        result = hide_removed(store, read, &strand->hiding, &strand->out, at, &header);
    }
    if (result != 0) {
        strand->out.length = at;
        return result;
    }
    if (strand->complete > 0 && strand->out.length > EVENT_BYTES_MAX) {
        strand->is_placed = false; // more than a frame holds: the next step begins with it
        return 1;
    }
    if (chunk_is_empty(&header)) {
        strand_fit_range(read, strand, &at, &header);
    } else {
        strand->ranges_count = 0;
    }
    strand->chunks_count++;
    strand->events += chunk_events(&header);
    strand->has_holes |= header.gone != 0;
    strand->last = chunk_last(&header);
    strand->hash_last = chunk_hash(strand->out.data + at);
    if (header.open == 0) {
        strand_mark_complete(strand);
    }
    return strand->complete > 0 && strand->out.length >= read->bytes_max ? 1 : 0;
}

// Adds the next chunk. Positive: the step is over.
static int strand_move(struct store *store, struct read *read, struct strand_read *strand)
{
    struct chunk_place place;
    uint64_t upper = version_vector_get(&read->upper, read->strand.position.actor);
    if (strand->last >= upper) {
        return 1;
    }
    int result = strand_next_place(store, read, strand, &place);
    if (result == STRAND_NONE) { // all up to the bound is held
        return passage_missing(read->strand.position.actor, strand->last, upper, &read->reason);
    }
    if (result != 0 || (place.record.last > upper && !may_pass_upper(read, &place, upper))) {
        strand->is_placed = false;
        return result < 0 ? result : 1;
    }
    if (place.record.is_hollow) {
        if (strand->out.length > 0) {
            if (read->strand.takes_halves) {
                strand_mark_complete(strand);
            }
            strand->is_placed = false; // the block ends here, the next step begins behind it
            return 1;
        }
        if (read->strand.tells_hollow) {
            strand_tell_hollow(read, &place);
            strand->is_placed = false;
            return 1;
        }
        strand->last = place.record.last;
        strand->hash_last = place.record.hash;
        strand_mark_complete(strand);
        return 0;
    }
    return strand_take(store, read, strand, &place);
}

static int strand_finish(struct read *read, struct strand_read *strand)
{
    if (strand->complete > 0) {
        struct block *block = block_new(BLOCK_CHUNKS, strand->complete);
        if (block == NULL) {
            return ERR_MEMORY;
        }
        memcpy(block->data, strand->out.data, strand->complete);
        block->length = strand->complete;
        block->events = strand->complete_events;
        block->chunks = strand->complete_chunks;
        read->block = block;
    }
    if (strand->last != strand->complete_last) {
        strand->is_placed = false;
    }
    if (read->strand.position.counter != strand->complete_last) {
        strand->range_first = 0;
    }
    read->strand.position.counter = strand->complete_last;
    strand->hash = strand->complete_hash;
    return 0;
}

int read_step_strand(struct store *store, struct read *read)
{
    assert(read->kind == READ_STRAND);
    uint64_t upper = version_vector_get(&read->upper, read->strand.position.actor);
    assert(read->block == NULL && read->bytes_max > 0);
    read->done = false;
    read->strand.hollow.last = 0;
    read->strand.swept_first = 0;
    version_vector_clear(&read->strand.removals);
    read->strand.hash = (struct hash128){{0}};
    if (read->strand.position.counter > upper) {
        return STORE_NOT_FOUND;
    }
    if (read->state == NULL) {
        int result = strand_open(store, read);
        if (result != 0 || read->strand.hollow.last != 0) {
            return result;
        }
    }
    struct strand_read *strand = read->state;
    buffer_clear(&strand->out);
    strand->chunks_count = 0;
    strand->events = 0;
    strand->last = read->strand.position.counter;
    strand->hash_last = strand->hash;
    strand->ranges_count = 0;
    strand->has_holes = false;
    read->strand.hash = strand->hash;
    read->strand.swept_first = strand->range_first;
    strand_mark_complete(strand);
    int result = 0;
    for (unsigned chunks = 0;
         result == 0 && (chunks < CHUNKS_PER_STEP_MAX || strand->complete == 0); chunks++) {
        result = strand_move(store, read, strand);
    }
    if (result < 0 && strand->complete == 0) {
        return result;
    }
    if (result < 0) {
        strand->is_placed = false; // what is before the damage goes out; the next step meets it
        reason_clear(&read->reason);
    }
    bool is_over = result > 0; // what is not complete now is not complete in the next step either
    if (strand->has_holes && tell_removals(store, &read->strand.removals)) {
        return ERR_MEMORY;
    }
    result = strand_finish(read, strand);
    read->done =
        result == 0 && (read->strand.position.counter >= upper || (is_over && !read->block));
    return result;
}

// --- One chunk ---------------------------------------------------------------------------------

// Loads the chunk for a READ_CHUNK. 0, STORE_NOT_FOUND, ERR_*.
static int load_for_repair(struct store *store, struct read *read, struct buffer *chunk,
                           struct chunk_header *header_out)
{
    struct chunk_place place;
    struct event_id id = read->chunk.id;
    int result = strand_place_of(store, id.actor, id.counter, &place);
    if (result < 0) {
        return result;
    }
    if (result == STRAND_NONE || place.record.is_hollow ||
        (place.first != id.counter && !place.record.is_empty)) {
        return STORE_NOT_FOUND;
    }
    result = chunk_load(store, id.actor, place.first, chunk, header_out, &read->reason);
    if (result != 0) {
        return result;
    }
    struct hiding hiding = {0};
    result = hide_removed(store, read, &hiding, chunk, 0, header_out);
    hiding_deinit(&hiding);
    return result == 0 && header_out->gone != 0 ? tell_removals(store, &read->chunk.removals)
                                                : result;
}

int read_step_chunk(struct store *store, struct read *read)
{
    assert(read->kind == READ_CHUNK);
    struct chunk_header header;
    struct buffer chunk = {0};
    struct event_id id = read->chunk.id;
    assert(read->block == NULL);
    if (id.counter == 0 || id.counter > version_vector_get(&read->upper, id.actor)) {
        return STORE_NOT_FOUND;
    }
    int result = load_for_repair(store, read, &chunk, &header);
    struct block *block = result == 0 ? block_new(BLOCK_CHUNKS, chunk.length) : NULL;
    if (block != NULL) {
        memcpy(block->data, chunk.data, chunk.length);
        block->length = chunk.length;
        block->events = chunk_events(&header);
        block->chunks = 1;
        read->block = block;
    } else if (result == 0) {
        result = ERR_MEMORY;
    }
    buffer_deinit(&chunk);
    return result;
}
