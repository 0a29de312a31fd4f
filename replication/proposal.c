#include "replication/proposal.h"

#include <assert.h>

#include "proto/model/events/chunk.h"
#include "proto/model/events/event.h"

void proposal_clear(struct proposal *proposal)
{
    block_unref(proposal->block);
    *proposal = (struct proposal){0};
}

void proposal_move(struct proposal *to, struct proposal *from)
{
    assert(to != from);
    block_unref(to->block);
    *to = *from;
    *from = (struct proposal){0};
}

void proposal_copy(struct proposal *to, const struct proposal *from)
{
    struct proposal copy = *from;
    if (copy.block) {
        block_ref(copy.block);
    }
    proposal_move(to, &copy);
}

// A TERM is never compressed. The other system chunks of a series hold removals.
static bool is_term_chunk(const struct chunk_header *header, struct bytes chunk)
{
    struct bytes body = bytes_of(chunk.data + CHUNK_HEADER_LENGTH, header->encoded_length);
    struct event event;
    return (header->flags & CHUNK_HAS_SYSTEM) && header->encoding == CHUNK_PLAIN &&
           event_next(&body, &event) == 0 &&
           bytes_equal(event.name, bytes_of_text(TERMS_NAMESPACE));
}

int proposal_of_block(struct proposal *proposal, struct block *block)
{
    struct proposal found = {.block = block};
    struct chunk_header header = {0};
    struct bytes rest = block_bytes(block);
    proposal_clear(proposal);
    while (rest.length > 0) {
        struct bytes chunk;
        if (chunk_next(&rest, &header, &chunk)) {
            return ERR_INVALID;
        }
        if (found.first == 0) {
            found.prev = header.prev;
            found.prev_hash = header.prev_hash;
            found.first = header.first;
        } else if (header.prev != found.last || !hash128_equal(&header.prev_hash, &found.hash)) {
            return ERR_INVALID;
        }
        found.last = chunk_last(&header);
        found.hash = chunk_hash(chunk.data);
        found.is_term |= is_term_chunk(&header, chunk);
    }
    if (found.first == 0 || header.open != 0) {
        return ERR_INVALID;
    }
    proposal_copy(proposal, &found);
    return 0;
}

int proposal_of_bytes(struct proposal *proposal, struct bytes chunks)
{
    proposal_clear(proposal);
    if (chunks.length == 0) {
        return 0;
    }
    struct block *block = block_new(BLOCK_CHUNKS, chunks.length);
    if (!block) {
        return ERR_MEMORY;
    }
    memcpy(block->data, chunks.data, chunks.length);
    block->length = chunks.length;
    int err = proposal_of_block(proposal, block);
    block_unref(block);
    return err;
}

int proposal_prepend(struct proposal *proposal, const struct proposal *earlier)
{
    if (!earlier->block || !proposal->block) {
        proposal_copy(proposal, earlier->block ? earlier : proposal);
        return 0;
    }
    struct bytes front = proposal_bytes(earlier);
    struct bytes back = proposal_bytes(proposal);
    struct block *block = block_new(BLOCK_CHUNKS, front.length + back.length);
    if (!block) {
        proposal_clear(proposal);
        return ERR_MEMORY;
    }
    memcpy(block->data, front.data, front.length);
    memcpy(block->data + front.length, back.data, back.length);
    block->length = front.length + back.length;
    int err = proposal_of_block(proposal, block);
    block_unref(block);
    return err;
}

int proposal_of_term(struct proposal *proposal, const struct term_event *term, uint64_t head,
                     struct hash128 hash, uint64_t timestamp_ms)
{
    struct chunk_header header = {
        .flags = CHUNK_HAS_SYSTEM,
        .actor = term->id.actor,
        .count = 1,
        .first = term->id.counter,
        .prev = head,
        .prev_hash = hash,
        .timestamp_ms = timestamp_ms,
    };
    struct buffer data = {0};
    struct buffer body = {0};
    struct buffer chunk = {0};
    proposal_clear(proposal);
    int err = term_event_encode(term, &data);
    if (err == 0) {
        err = event_append_plain(&body, bytes_of_text(TERMS_NAMESPACE), buffer_bytes(&data));
    }
    if (err == 0) {
        err = chunk_append(&chunk, &header, buffer_bytes(&body), NULL);
    }
    if (err == 0) {
        err = proposal_of_bytes(proposal, buffer_bytes(&chunk));
    }
    buffer_deinit(&data);
    buffer_deinit(&body);
    buffer_deinit(&chunk);
    return err;
}
