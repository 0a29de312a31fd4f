// Bounds and limit are each a set of positions of one chunk; what is in all of them is cut out as
// slices. A chunk that is out of bounds is not decoded. A slice is treated as the chunk it was cut
// from would be.

#include "server/delivery/selection.h"

#include "proto/base/limits.h"
#include "proto/model/events/chunk.h"
#include "proto/model/events/slice.h"
#include "storage/store.h"

void selection_scratch_deinit(struct selection_scratch *scratch)
{
    buffer_deinit(&scratch->body);
    buffer_deinit(&scratch->slices);
}

struct block *selection_scratch_block(const struct selection_scratch *scratch, uint32_t events)
{
    struct block *block = block_new(BLOCK_SLICES, scratch->slices.length);
    if (block) {
        memcpy(block->data, scratch->slices.data, scratch->slices.length);
        block->length = scratch->slices.length;
        block->events = events;
    }
    return block;
}

static uint64_t positions_in_bounds(const struct selection *selection,
                                    const struct chunk_header *header)
{
    uint64_t positions = header->flags & CHUNK_HAS_SYSTEM ? 0 : chunk_positions(header);
    if (selection->above) {
        positions &=
            ~chunk_positions_up_to(header, version_vector_get(selection->above, header->actor));
    }
    if (selection->inside) {
        positions &=
            chunk_positions_up_to(header, version_vector_get(selection->inside, header->actor));
    }
    return positions;
}

static uint64_t positions_limited(uint64_t positions, uint64_t count_max)
{
    uint64_t excess = (uint64_t)__builtin_popcountll(positions);
    excess = excess > count_max ? excess - count_max : 0;
    for (; excess > 0; excess--) {
        positions &= ~((uint64_t)1 << (63 - __builtin_clzll(positions)));
    }
    return positions;
}

// Clears the positions of events whose namespace already has a higher id.
static int drop_superseded(struct latest *latest, const struct chunk_header *header,
                           struct bytes body, uint64_t *positions)
{
    for (unsigned i = 0; i < header->count && *positions >> i != 0; i++) {
        const struct event_id id = {.counter = header->first + i, .actor = header->actor};
        struct event event;
        if (event_next(&body, &event) != 0) {
            return ERR_CORRUPT;
        }
        int result = *positions >> i & 1 ? latest_raise(latest, event.name, id) : 0;
        if (result < 0) {
            return result;
        }
        if (result == LATEST_SUPERSEDED) {
            *positions &= ~((uint64_t)1 << i);
        }
    }
    return 0;
}

// Appends what is selected of one chunk or slice; its body is plain.
static int select_body(const struct selection *selection, const struct chunk_header *header,
                       struct bytes body, uint64_t positions, struct buffer *slices,
                       uint32_t *events)
{
    int err = selection->latest ? drop_superseded(selection->latest, header, body, &positions) : 0;
    if (err) {
        return err;
    }
    if (selection->events_max > 0) {
        positions = positions_limited(positions, selection->events_max - *events);
    }
    *events += (uint32_t)__builtin_popcountll(positions);
    return slices_append(slices, header, body, positions);
}

// Takes the next chunk or slice off *rest. positions_out: those in bounds; without any, the body
// is not looked at.
static int next_body(const struct selection *selection, enum block_kind kind, struct bytes *rest,
                     struct buffer *scratch, struct chunk_header *header, struct bytes *body_out,
                     uint64_t *positions_out)
{
    if (kind == BLOCK_SLICES) {
        struct slice slice;
        int err = slice_next(rest, &slice);
        if (err) {
            return ERR_CORRUPT;
        }
        *header = (struct chunk_header){
            .actor = slice.actor,
            .count = slice.count,
            .first = slice.first,
            .timestamp_ms = slice.timestamp_ms,
        };
        *body_out = slice.events;
        *positions_out = positions_in_bounds(selection, header);
        return 0;
    }
    chunk_header_load(rest->data, header);
    size_t length = CHUNK_HEADER_LENGTH + (size_t)header->encoded_length;
    struct bytes chunk = bytes_of(rest->data, length);
    *rest = bytes_of(rest->data + length, rest->length - length);
    *positions_out = positions_in_bounds(selection, header);
    return *positions_out == 0 ? 0 : chunk_body(header, chunk, scratch, body_out);
}

int selection_apply(const struct selection *selection, const struct block_part *part,
                    struct selection_scratch *scratch, struct block **block_out)
{
    struct block *block = part->block;
    struct bytes rest = bytes_of(block->data + part->offset, part->length);
    uint32_t events = 0;
    buffer_clear(&scratch->slices);
    while (rest.length > 0 && (selection->events_max == 0 || events < selection->events_max)) {
        struct chunk_header header;
        struct bytes body = {0};
        uint64_t positions;
        int err =
            next_body(selection, block->kind, &rest, &scratch->body, &header, &body, &positions);
        if (err == 0 && positions != 0) {
            err = select_body(selection, &header, body, positions, &scratch->slices, &events);
        }
        if (err) {
            return err;
        }
    }
    struct block *made = NULL;
    if (block->kind == BLOCK_SLICES && events == block->events) {
        made = block_ref(block);
    } else if (events > 0) {
        made = selection_scratch_block(scratch, events);
        if (!made) {
            return ERR_MEMORY;
        }
    }
    *block_out = made;
    return 0;
}

bool block_has_system(const struct block *block)
{
    for (size_t offset = 0; block->kind == BLOCK_CHUNKS && offset < block->length;) {
        struct chunk_header header;
        chunk_header_load(block->data + offset, &header);
        if (header.flags & CHUNK_HAS_SYSTEM) {
            return true;
        }
        offset += CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
    }
    return false;
}
