// Makes the blocks that go to readers. Published chunks and large decoded chunks are shared by
// reference. Other matches are copied into one block, so a reader whose turn comes rarely gets one
// message instead of many. The longer a round of all readers takes, the less each event costs.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "server/delivery/feed.h"
#include "server/delivery/step_budget.h"
#include "storage/store.h"

enum {
    JOINED_BYTES_MAX = 64 * 1024,
    SMALL_BLOCK_BYTES_MAX = 1024,
    SMALL_BLOCKS_MIN = 4, // so many are cheaper as joined slices than with a message each
    MERGED_EVENTS_MAX = 1024,
};

static size_t joined_bytes_max(const struct feed *feed)
{
    size_t bytes = step_budget_bytes(feed->budget);
    return bytes < JOINED_BYTES_MAX ? bytes : JOINED_BYTES_MAX;
}

// Returns a copy of the scratch's slices, or NULL without memory.
static struct block *charged_block(struct feed *feed, uint32_t events)
{
    struct block *block = selection_scratch_block(&feed->scratch, events);
    if (block) {
        step_budget_charge(feed->budget, block);
    }
    return block;
}

// --- Slices ------------------------------------------------------------------------------------

static bool is_whole(const struct match *match)
{
    return match->positions == chunk_positions(&match->chunk->header);
}

// Such a chunk has a single event, so a match always takes all of it.
static bool is_large(const struct match *match)
{
    return is_whole(match) && match->chunk->header.plain_length > CHUNK_BODY_BYTES_CLOSE;
}

// The chunks of a produce are adjacent in the feed, but its last chunk may have no match.
static bool ends_produce(const struct match_queue *queue, uint64_t number)
{
    const struct live_chunk *chunk = match_queue_at(queue, number)->chunk;
    const struct chunk_header *header = &chunk->header;
    if (header->open == 0 || number + 1 == queue->end) {
        return header->open == 0;
    }
    const struct live_chunk *next = match_queue_at(queue, number + 1)->chunk;
    bool is_after_gap = next->before.first > chunk->before.ordinal;
    return !is_after_gap && (next->header.actor != header->actor ||
                             next->header.first > chunk_last(header) + header->open);
}

static int join_matches(struct feed *feed, const struct feed_reader *reader,
                        struct joined_matches *joined_out)
{
    const struct match_queue *queue = reader->queue;
    const uint64_t first = reader->match;
    uint64_t ordinal = match_queue_at(queue, first)->chunk->before.ordinal;
    size_t bytes_max = joined_bytes_max(feed);
    uint32_t events = 0;
    uint64_t end = first;
    buffer_clear(&feed->scratch.slices);
    for (; end < queue->end && feed->scratch.slices.length < bytes_max; end++) {
        const struct match *match = match_queue_at(queue, end);
        bool is_after_gap = match->chunk->before.first > ordinal;
        if (end > first && (is_after_gap || is_large(match) || feed_is_stale(feed, queue, end) ||
                            (reader->seeks_produce_end && ends_produce(queue, end - 1)))) {
            break;
        }
        int err = live_chunk_append(match->chunk, match->positions, &feed->scratch.slices);
        if (err) {
            return err;
        }
        events += (uint32_t)__builtin_popcountll(match->positions);
    }
    struct block *block = charged_block(feed, events);
    if (!block) {
        return ERR_MEMORY;
    }
    *joined_out = (struct joined_matches){block, first, end, end < queue->end,
                                          store_port_gone_serial(feed->port)};
    return 0;
}

// The block of the result has a reference for the caller.
static int select_matches(struct feed *feed, const struct feed_reader *reader,
                          struct joined_matches *joined_out)
{
    struct match_queue *queue = reader->queue;
    const uint64_t first = reader->match;
    const struct match *match = match_queue_at(queue, first);
    if (is_large(match) || (is_whole(match) && first + 1 == queue->end)) {
        int err = live_chunk_decode(match->chunk);
        if (err) {
            return err;
        }
        *joined_out = (struct joined_matches){
            .block = block_ref(match->chunk->slice), .first = first, .end = first + 1};
        return 0;
    }
    struct joined_matches *kept = &queue->joined;
    if (!kept->block || kept->first != first || (kept->end < queue->end && !kept->is_full) ||
        kept->gone_serial != store_port_gone_serial(feed->port) || reader->seeks_produce_end) {
        block_unref(kept->block);
        kept->block = NULL;
        int err = join_matches(feed, reader, kept);
        if (err) {
            return err;
        }
    }
    *joined_out = *kept;
    block_ref(kept->block);
    return 0;
}

int feed_take_slices(struct feed *feed, const struct feed_reader *reader,
                     struct feed_item *item_out)
{
    struct match_queue *queue = reader->queue;
    assert(match_queue_at(queue, reader->match)->chunk->before.ordinal == reader->ordinal);
    struct joined_matches joined;
    int err = select_matches(feed, reader, &joined);
    if (err) {
        return err;
    }
    const struct live_chunk *last = match_queue_at(queue, joined.end - 1)->chunk;
    if (version_vector_copy(&feed->passed, &last->before.passed) ||
        version_vector_raise(&feed->passed, last->header.actor, chunk_last(&last->header))) {
        block_unref(joined.block);
        return ERR_MEMORY;
    }
    bool reaches_head = joined.end == queue->end && reader->ordinal >= feed->head.first;
    *item_out = (struct feed_item){
        .part = block_part_whole(joined.block),
        .ends_slot = reaches_head && !feed->is_inside_slot,
        .ends_produce = ends_produce(queue, joined.end - 1),
        .ordinal_next = last->before.ordinal + 1,
        .passed = &feed->passed,
    };
    return 0;
}

// --- Chunks ------------------------------------------------------------------------------------

// Takes over the reference. The item ends where chunks of users and of the system alternate, and
// has no events if it covers the latter. ERR_MEMORY.
static int take_published(struct feed *feed, struct shown_chunks chunks,
                          const struct feed_reader *reader, struct feed_item *item_out)
{
    struct block *block = chunks.block;
    size_t offset = chunks.offset;
    struct feed_item item = {.part = {.block = block, .offset = offset},
                             .ordinal_next = reader->ordinal,
                             .passed = &feed->passed};
    bool is_system = false;
    version_vector_clear(&feed->passed);
    while (offset < chunks.end && !(item.ends_produce && reader->seeks_produce_end)) {
        struct chunk_header header;
        chunk_header_load(block->data + offset, &header);
        if (offset == chunks.offset) {
            is_system = header.flags & CHUNK_HAS_SYSTEM;
        } else if (is_system != (bool)(header.flags & CHUNK_HAS_SYSTEM)) {
            break;
        }
        offset += CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
        if (version_vector_raise(&feed->passed, header.actor, chunk_last(&header))) {
            block_unref(block);
            return ERR_MEMORY;
        }
        item.part.events += header.count;
        item.ordinal_next++;
        item.ends_produce = header.open == 0;
    }
    assert(item.ordinal_next > reader->ordinal);
    item.part.length = offset - item.part.offset;
    if (is_system) {
        block_unref(block);
        item.part = (struct block_part){0};
    }
    *item_out = item;
    return 0;
}

static bool find_cached(struct feed *feed, uint64_t ordinal, struct shown_chunks *chunks_out)
{
    if (!store_find_shown(feed->port, ordinal, chunks_out)) {
        return false;
    }
    if (chunks_out->is_stale) {
        block_unref(chunks_out->block);
    }
    return !chunks_out->is_stale;
}

bool feed_is_cached(struct feed *feed, const struct feed_reader *reader)
{
    struct shown_chunks chunks;
    if (!find_cached(feed, reader->ordinal, &chunks)) {
        return false;
    }
    block_unref(chunks.block);
    return true;
}

int feed_take_chunks(struct feed *feed, const struct feed_reader *reader,
                     struct feed_item *item_out)
{
    const struct match_queue *queue = reader->queue;
    assert(queue == feed->everything);
    struct live_chunk *next =
        reader->match < queue->end ? match_queue_at(queue, reader->match)->chunk : NULL;
    if (!next || next->before.ordinal != reader->ordinal ||
        feed_is_stale(feed, queue, reader->match)) {
        struct shown_chunks cached;
        return find_cached(feed, reader->ordinal, &cached)
                   ? take_published(feed, cached, reader, item_out)
                   : FEED_NOT_CACHED;
    }
    if (next->source_end - next->source_offset <= SMALL_BLOCK_BYTES_MAX &&
        queue->end - reader->match >= SMALL_BLOCKS_MIN) {
        return feed_take_slices(feed, reader, item_out);
    }
    const struct shown_chunks chunks = {block_ref(next->source), next->source_offset,
                                        next->source_end};
    return take_published(feed, chunks, reader, item_out);
}

// --- Canonical order ---------------------------------------------------------------------------

struct merged_event {
    struct event_id id;
    struct live_chunk *chunk;
};

static int compare_merged(const void *a, const void *b)
{
    return event_id_compare(((const struct merged_event *)a)->id,
                            ((const struct merged_event *)b)->id);
}

// Lists the events in feed->merged. Returns false as feed_merge does.
static bool list_events(struct feed *feed, const struct feed_reader *reader,
                        const struct version_vector *lower, const struct version_vector *upper)
{
    buffer_clear(&feed->merged);
    for (uint64_t number = reader->match; number < reader->queue->end; number++) {
        const struct match *match = match_queue_at(reader->queue, number);
        const struct chunk_header *header = &match->chunk->header;
        uint64_t positions =
            match->positions &
            chunk_positions_up_to(header, version_vector_get(upper, header->actor)) &
            ~chunk_positions_up_to(header, version_vector_get(lower, header->actor));
        if (positions != 0 && feed_is_stale(feed, reader->queue, number)) {
            return false;
        }
        for (; positions != 0; positions &= positions - 1) {
            const struct merged_event event = {
                .id = {.counter = header->first + (unsigned)__builtin_ctzll(positions),
                       .actor = header->actor},
                .chunk = match->chunk,
            };
            if (feed->merged.length == MERGED_EVENTS_MAX * sizeof event ||
                buffer_append(&feed->merged, bytes_of(&event, sizeof event))) {
                return false;
            }
        }
    }
    return true;
}

static bool merge_matches(struct feed *feed, const struct feed_reader *reader,
                          const struct version_vector *lower, const struct version_vector *upper,
                          struct block **block_out)
{
    if (!list_events(feed, reader, lower, upper)) {
        return false;
    }
    struct merged_event *events = (void *)feed->merged.data;
    uint32_t count = (uint32_t)(feed->merged.length / sizeof *events);
    if (count == 0) {
        *block_out = NULL;
        return true;
    }
    struct live_chunk *first = events->chunk;
    if (count == first->header.count && events[count - 1].chunk == first) {
        *block_out = live_chunk_decode(first) ? NULL : block_ref(first->slice);
        return *block_out != NULL;
    }
    qsort(events, count, sizeof *events, compare_merged);
    buffer_clear(&feed->scratch.slices);
    uint64_t positions = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct live_chunk *chunk = events[i].chunk;
        positions |= (uint64_t)1 << (events[i].id.counter - chunk->header.first);
        if (i + 1 < count && events[i + 1].chunk == chunk) {
            continue;
        }
        if (live_chunk_append(chunk, positions, &feed->scratch.slices) ||
            feed->scratch.slices.length > joined_bytes_max(feed)) {
            return false;
        }
        positions = 0;
    }
    *block_out = charged_block(feed, count);
    return *block_out != NULL;
}

bool feed_merge(struct feed *feed, const struct feed_reader *reader,
                const struct version_vector *lower, const struct version_vector *upper,
                struct block **block_out)
{
    assert(feed_is_complete(feed, reader) && reader->match >= reader->queue->first);
    struct merged_matches *kept = &reader->queue->merged;
    uint64_t gone_serial = store_port_gone_serial(feed->port);
    if (kept->block && kept->gone_serial == gone_serial &&
        version_vector_equal(&kept->lower, lower) && version_vector_equal(&kept->upper, upper)) {
        *block_out = block_ref(kept->block);
        return true;
    }
    if (!merge_matches(feed, reader, lower, upper, block_out)) {
        return false;
    }
    if (*block_out && reader->queue->readers_count > 1) {
        bool is_kept = version_vector_copy(&kept->lower, lower) == 0 &&
                       version_vector_copy(&kept->upper, upper) == 0;
        block_unref(kept->block);
        kept->block = is_kept ? block_ref(*block_out) : NULL;
        kept->gone_serial = gone_serial;
    }
    return true;
}
