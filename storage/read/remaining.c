// A strand record has the mask of swept events. The chunk is loaded only to tell a stub from a
// hole, or to apply the removals that are not swept yet.

#include "storage/read/remaining.h"

#include <assert.h>

#include "proto/model/events/event.h"
#include "storage/read/source.h"
#include "storage/removal/hidden.h"

enum { BYTES_PER_COST = 4096 };

void remaining_deinit(struct remaining *remaining)
{
    strand_finder_deinit(&remaining->finder);
    buffer_deinit(&remaining->chunk);
    buffer_deinit(&remaining->scratch);
}

static bool find_place(struct remaining *remaining, struct event_id id)
{
    const struct chunk_place *place =
        strand_finder_find(&remaining->finder, remaining->store->log, id);
    remaining->place = place ? *place : (struct chunk_place){0};
    return place != NULL;
}

static bool load_chunk(struct remaining *remaining, struct chunk_header *header_out)
{
    struct reason ignored;
    buffer_clear(&remaining->chunk);
    return chunk_load(remaining->store, remaining->place.actor, remaining->place.first,
                      &remaining->chunk, header_out, &ignored) == 0;
}

bool remaining_has_rows(struct remaining *remaining, struct event_id id)
{
    const struct chunk_place *place = &remaining->place;
    struct chunk_header header;
    if (!find_place(remaining, id)) {
        return true;
    }
    if (place->record.is_empty || place->record.is_hollow) {
        return false;
    }
    uint64_t position = (uint64_t)1 << (id.counter - place->first);
    return !(place->record.gone & position) || !load_chunk(remaining, &header) ||
           (header.stubs & position);
}

// Returns the hidden positions of the current chunk. Neighbouring runs often share their chunk.
static uint64_t hidden_positions(struct remaining *remaining)
{
    const struct event_id first = {.counter = remaining->place.first,
                                   .actor = remaining->place.actor};
    struct chunk_header header;
    struct reason ignored;
    if (event_id_compare(first, remaining->masked) == 0 &&
        remaining->masked_by == remaining->hides_by) {
        return remaining->hidden;
    }
    remaining->masked = first;
    remaining->masked_by = remaining->hides_by;
    if (!load_chunk(remaining, &header) ||
        chunk_hidden(remaining->store, remaining->hides_by, &header,
                     buffer_bytes(&remaining->chunk), &remaining->scratch, &remaining->hidden,
                     &ignored) != 0) {
        remaining->hidden = 0;
    }
    return remaining->hidden;
}

uint64_t remaining_visible(struct remaining *remaining, struct event_id last, uint32_t count)
{
    assert(count > 0 && count <= CHUNK_EVENTS_MAX);
    const struct chunk_place *place = &remaining->place;
    uint64_t run = UINT64_MAX >> (CHUNK_EVENTS_MAX - count);
    if (!find_place(remaining, last)) {
        return run;
    }
    if (place->record.is_empty || place->record.is_hollow) {
        return 0;
    }
    uint64_t shift = last.counter - (count - 1) - place->first;
    uint64_t unswept = run & ~(place->record.gone >> shift);
    if (unswept == 0 || atomic_load(&remaining->store->gone->pending_count) == 0) {
        return unswept;
    }
    return unswept & ~(hidden_positions(remaining) >> shift);
}

static bool may_match(struct remaining *remaining, struct filter_cache *cache,
                      const struct source_chunk *chunk)
{
    struct bytes body;
    return chunk->positions != 0 &&
           (chunk->is_exact_match ||
            chunk_body(&chunk->header, chunk->chunk, &remaining->scratch, &body) != 0 ||
            (chunk->positions & filter_positions(cache, body, chunk->header.count)));
}

bool remaining_lacks_name(struct remaining *remaining, struct bytes name,
                          const struct version_vector *lower, const struct version_vector *upper,
                          uint64_t chunks_max)
{
    const struct filter_entry entry = {.text = name, .is_exact = true};
    struct store *store = remaining->store;
    struct filter *filter;
    struct chunk_source *source = NULL;
    struct reason ignored;
    if (filter_new(&entry, 1, &filter, &ignored)) {
        return false;
    }
    struct filter_cache *cache = filter_cache_new(filter, store->config.seed);
    int result =
        cache ? source_open(store, filter, lower, upper, remaining->hides_by, &source) : ERR_MEMORY;
    for (uint64_t i = 0; (result == 0 || result == SOURCE_PAUSE) && i < chunks_max; i++) {
        struct source_chunk chunk;
        result = source_current(source, &chunk, &ignored);
        if (result == 0 && may_match(remaining, cache, &chunk)) {
            break;
        }
        if (result == 0) {
            source_next(source);
        }
    }
    source_close(source);
    filter_cache_free(cache);
    filter_unref(filter);
    return result == SOURCE_END;
}

static void count_event(struct namespace_row *row, struct event_id id, uint64_t timestamp_ms,
                        const struct event *event)
{
    if (row->events == 0 || event_id_compare(id, row->first) < 0) {
        row->first = id;
        row->first_timestamp_ms = timestamp_ms;
    }
    if (event_id_compare(id, row->last) > 0) {
        row->last = id;
        row->last_timestamp_ms = timestamp_ms;
    }
    row->events++;
    row->bytes += event->encoded.length;
}

static int count_chunk(struct remaining *remaining, const struct source_chunk *chunk,
                       struct namespace_row *row, uint64_t *cost)
{
    const struct chunk_header *header = &chunk->header;
    struct bytes body = chunk->chunk;
    int err = chunk->positions ? chunk_body(header, chunk->chunk, &remaining->scratch, &body) : 0;
    if (err != 0) {
        return err;
    }
    *cost += body.length / BYTES_PER_COST;
    struct event_id id = {.counter = header->first, .actor = header->actor};
    for (uint64_t left = chunk->positions; left != 0; left >>= 1, id.counter++) {
        struct event event;
        if (event_next(&body, &event) != 0) {
            return ERR_CORRUPT;
        }
        if ((left & 1) && bytes_equal(event.name, row->name)) {
            count_event(row, id, header->timestamp_ms, &event);
        }
    }
    return 0;
}

bool remaining_recount(struct remaining *remaining, struct namespace_row *row,
                       const struct version_vector *lower, const struct version_vector *upper,
                       uint64_t cost_max)
{
    const struct filter_entry entry = {.text = row->name, .is_exact = true};
    struct namespace_row counted = {.name = row->name};
    struct filter *filter;
    struct chunk_source *source = NULL;
    struct reason ignored;
    if (filter_new(&entry, 1, &filter, &ignored)) {
        return false;
    }
    int result = source_open(remaining->store, filter, lower, upper, remaining->hides_by, &source);
    // SOURCE_PAUSE ends the count too, because it follows thousands of chunks.
    for (uint64_t cost = 0; result == 0 && cost < cost_max; cost++) {
        struct source_chunk chunk;
        result = source_current(source, &chunk, &ignored);
        if (result == 0) {
            result = count_chunk(remaining, &chunk, &counted, &cost);
            source_next(source);
        }
    }
    source_close(source);
    filter_unref(filter);
    if (result == SOURCE_END) {
        *row = counted;
    }
    return result == SOURCE_END;
}
