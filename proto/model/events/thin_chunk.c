// A removed event leaves a placeholder in the body, so that positions stay what they were and code
// that walks a body needs no second form. Compression reduces the placeholders to a few bytes.

#include "proto/model/events/thin_chunk.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/compress.h"
#include "proto/model/numbered/numbered.h"

void thin_scratch_deinit(struct thin_scratch *scratch)
{
    buffer_deinit(&scratch->plain);
    buffer_deinit(&scratch->body);
    free(scratch->compress_state);
    scratch->compress_state = NULL;
}

uint64_t chunk_stub_candidates(const struct chunk_header *header, struct bytes plain_body)
{
    uint64_t positions = 0;
    if (!chunk_may_have_stubs(header)) {
        return 0;
    }
    for (unsigned i = 0; i < header->count; i++) {
        struct event event;
        struct event_number number;
        struct event_origin origin;
        event_next_trusted(&plain_body, &event);
        if (event.attributes.length > 0 &&
            (event_number_of(&event, &number) || event_origin_of(&event, &origin))) {
            positions |= (uint64_t)1 << i;
        }
    }
    return positions;
}

static int stub_append(struct buffer *out, const struct event *event)
{
    struct event_number number;
    struct event_origin origin;
    const struct event bare = {.name = event->name};
    return event_append_numbered(out, &bare, event_number_of(event, &number) ? &number : NULL,
                                 event_origin_of(event, &origin) ? &origin : NULL);
}

static int body_append(struct buffer *out, const struct chunk_header *thin, struct bytes plain_body)
{
    int err = 0;
    for (unsigned i = 0; i < thin->count && err == 0; i++) {
        struct event event;
        event_next_trusted(&plain_body, &event);
        if (thin->stubs >> i & 1) {
            err = stub_append(out, &event);
        } else {
            err = buffer_append(out, thin->gone >> i & 1 ? CHUNK_PLACEHOLDER : event.encoded);
        }
    }
    return err;
}

int thin_chunk_append(struct buffer *out, const struct chunk_header *header, struct bytes chunk,
                      uint64_t gone, uint64_t stubs, struct thin_scratch *scratch)
{
    struct chunk_header thin = *header;
    struct bytes plain;
    thin.gone = (header->gone | gone) & chunk_positions(header);
    assert(thin.gone != 0);
    thin.stubs = stubs & thin.gone & (~header->gone | header->stubs);
    if (chunk_is_empty(&thin)) {
        const struct empty_range range = empty_range_of(header, chunk);
        return empty_range_append(out, &range);
    }
    int err = chunk_body(header, chunk, &scratch->plain, &plain);
    if (err) {
        return err;
    }
    assert((thin.stubs & ~chunk_stub_candidates(header, plain)) == 0);
    buffer_clear(&scratch->body);
    err = body_append(&scratch->body, &thin, plain);
    if (err) {
        return err;
    }
    if (!scratch->compress_state) {
        scratch->compress_state = malloc(compress_state_bytes()); // without it the body is plain
    }
    const struct hash128 hash = chunk_hash(chunk.data);
    return chunk_append_thin(out, &thin, &hash, buffer_bytes(&scratch->body),
                             scratch->compress_state);
}

int thin_chunk_append_stubs(struct buffer *out, const struct chunk_header *header,
                            struct bytes chunk, uint64_t gone, struct thin_scratch *scratch)
{
    struct bytes plain;
    uint64_t stubs = 0;
    if (chunk_may_have_stubs(header)) {
        int err = chunk_body(header, chunk, &scratch->plain, &plain);
        if (err) {
            return err;
        }
        stubs = chunk_stub_candidates(header, plain);
    }
    return thin_chunk_append(out, header, chunk, gone, stubs, scratch);
}

struct empty_range empty_range_of(const struct chunk_header *header, struct bytes chunk)
{
    return (struct empty_range){
        .actor = header->actor,
        .first = header->first,
        .last = chunk_last(header),
        .prev = header->prev,
        .prev_hash = header->prev_hash,
        .timestamp_ms = header->timestamp_ms,
        .open = header->open,
        .hash = chunk_hash(chunk.data),
    };
}

void empty_range_join(struct empty_range *range, const struct empty_range *next)
{
    assert(next->actor == range->actor && next->prev == range->last);
    range->last = next->last;
    range->open = next->open;
    range->hash = next->hash;
}

int empty_range_append(struct buffer *out, const struct empty_range *range)
{
    assert(range->prev < range->first && range->first <= range->last);
    struct chunk_header header = {
        .actor = range->actor,
        .count = 1,
        .first = range->first,
        .open = range->open,
        .prev = range->prev,
        .prev_hash = range->prev_hash,
        .timestamp_ms = range->timestamp_ms,
        .gone = 1,
        .extent = range->last - range->first,
    };
    return chunk_append_thin(out, &header, &range->hash, CHUNK_PLACEHOLDER, NULL);
}

int empty_range_append_rest(struct buffer *out, const struct chunk_header *header,
                            struct bytes chunk, uint64_t counter, const struct hash128 *hash)
{
    assert(chunk_straddles(header, counter));
    struct empty_range range = empty_range_of(header, chunk);
    range.first = counter + 1;
    range.prev = counter;
    range.prev_hash = *hash;
    return empty_range_append(out, &range);
}
