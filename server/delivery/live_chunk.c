// The decoded events are kept as a block with a single slice. So a chunk that matches as a whole,
// such as one large event, is sent by reference, and any part of it is copied without parsing.

#include "server/delivery/live_chunk.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/events/slice.h"
#include "storage/store.h"

static void count_bytes(struct live_chunk *chunk, size_t bytes)
{
    chunk->bytes += bytes;
    chunk->owner->bytes += bytes;
}

struct live_chunk *live_chunk_new(struct live_chunks *owner, const struct arrival_point *before,
                                  const struct chunk_header *header)
{
    uint32_t actors = before->passed.count;
    size_t size = sizeof(struct live_chunk) + actors * sizeof(struct version_entry) +
                  (header->count + 1u) * sizeof(uint32_t);
    struct live_chunk *chunk = malloc(size);
    if (!chunk) {
        return NULL;
    }
    struct version_entry *entries = (struct version_entry *)(chunk + 1);
    for (uint32_t i = 0; i < actors; i++) {
        entries[i] = before->passed.entries[i];
    }
    *chunk = (struct live_chunk){
        .owner = owner,
        .references = 1,
        .before = {before->first, before->ordinal, {entries, actors, actors}},
        .header = *header,
        .offsets = (uint32_t *)(entries + actors),
    };
    list_init(&chunk->link);
    list_append(&owner->list, &chunk->link);
    count_bytes(chunk, size + header->plain_length); // a reader may decode it at any time
    return chunk;
}

void live_chunk_unref(struct live_chunk *chunk)
{
    if (!chunk || --chunk->references > 0) {
        return;
    }
    chunk->owner->bytes -= chunk->bytes;
    list_remove(&chunk->link);
    block_unref(chunk->source);
    block_unref(chunk->slice);
    free(chunk);
}

void live_chunk_keep_source(struct live_chunk *chunk, struct block *source, size_t offset,
                            size_t end)
{
    assert(!chunk->source && offset < end && end <= source->length);
    chunk->source = block_ref(source);
    chunk->source_offset = offset;
    chunk->source_end = end;
    count_bytes(chunk, CHUNK_HEADER_LENGTH + (size_t)chunk->header.encoded_length);
}

int live_chunk_keep_body(struct live_chunk *chunk, struct bytes body)
{
    assert(!chunk->slice);
    const struct chunk_header *header = &chunk->header;
    struct block *block = block_new(BLOCK_SLICES, SLICE_HEADER_LENGTH + body.length);
    if (!block) {
        return ERR_MEMORY;
    }
    const struct slice slice = {header->actor, header->count, header->first, header->timestamp_ms,
                                body};
    struct buffer room = {.data = block->data, .capacity = block->capacity};
    int err = slice_append(&room, &slice);
    assert(err == 0 && room.data == block->data);
    block->length = room.length;
    block->events = header->count;
    for (unsigned i = 0; i < header->count; i++) {
        struct event event;
        chunk->offsets[i] = (uint32_t)(block->length - body.length);
        event_next_trusted(&body, &event);
    }
    chunk->offsets[header->count] = (uint32_t)block->length;
    chunk->slice = block;
    return 0;
}

int live_chunk_decode(struct live_chunk *chunk)
{
    if (chunk->slice) {
        return 0;
    }
    assert(chunk->source);
    struct bytes encoded = bytes_of(chunk->source->data + chunk->source_offset,
                                    CHUNK_HEADER_LENGTH + (size_t)chunk->header.encoded_length);
    struct bytes body;
    chunk->owner->decodes_count++;
    int err = chunk_body(&chunk->header, encoded, &chunk->owner->body, &body);
    return err ? err : live_chunk_keep_body(chunk, body);
}

int live_chunk_append(struct live_chunk *chunk, uint64_t positions, struct buffer *slices)
{
    assert((positions & ~chunk_positions(&chunk->header)) == 0);
    int err = live_chunk_decode(chunk);
    while (err == 0 && positions != 0) {
        unsigned begin = (unsigned)__builtin_ctzll(positions);
        uint64_t after = ~(positions >> begin);
        unsigned end = after ? begin + (unsigned)__builtin_ctzll(after) : 64;
        const struct slice slice = {
            .actor = chunk->header.actor,
            .count = (uint16_t)(end - begin),
            .first = chunk->header.first + begin,
            .timestamp_ms = chunk->header.timestamp_ms,
            .events = bytes_of(chunk->slice->data + chunk->offsets[begin],
                               chunk->offsets[end] - chunk->offsets[begin]),
        };
        err = slice_append(slices, &slice);
        positions = end < 64 ? positions & UINT64_MAX << end : 0;
    }
    return err;
}

// A removal drops the blocks that it may touch from the store's cache, so a cached block is intact.
static bool knows_all_removals(struct live_chunk *chunk, struct store_port *port)
{
    uint64_t serial = store_port_gone_serial(port);
    if (chunk->gone_serial < serial && chunk->arrival > 0) {
        struct block *cached = store_recent(port, chunk->arrival);
        chunk->arrival = cached ? chunk->arrival : 0;
        chunk->gone_serial = cached ? serial : chunk->gone_serial;
        block_unref(cached);
    }
    return chunk->gone_serial >= serial;
}

bool live_chunk_is_stale(struct live_chunk *chunk, struct store_port *port,
                         const struct filter *filter, uint64_t positions)
{
    if (filter ? (chunk->removed & positions) != 0 : chunk->is_stale) {
        return true;
    }
    if (knows_all_removals(chunk, port)) {
        return false;
    }
    struct version_entry before = {.actor = chunk->header.actor,
                                   .counter = chunk->header.first - 1};
    struct version_entry last = {.actor = chunk->header.actor,
                                 .counter = chunk_last(&chunk->header)};
    const struct version_vector lower = {.entries = &before, .count = before.counter > 0};
    const struct version_vector upper = {.entries = &last, .count = 1};
    uint64_t serial = chunk->gone_serial;
    return !filter || store_port_may_be_gone(port, filter, &lower, &upper, &serial);
}
