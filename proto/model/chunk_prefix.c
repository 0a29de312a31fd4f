// The length of the prefix is guessed from the average event. If it was too short, the whole body
// is decompressed.

#include "proto/model/chunk_prefix.h"

#include <assert.h>

#include "proto/base/compress.h"

// Fills `body` with at least the first `length` bytes of the plain body.
static int take_plain(const struct chunk_header *header, struct bytes chunk, size_t length,
                      struct buffer *body)
{
    buffer_clear(body);
    if (header->encoding == CHUNK_PLAIN || length >= header->plain_length) {
        struct bytes plain;
        int err = chunk_body(header, chunk, body, &plain);
        return err || header->encoding != CHUNK_PLAIN ? err : buffer_append(body, plain);
    }
    size_t body_at = CHUNK_HEADER_LENGTH + (header->gone != 0 ? CHUNK_THIN_FIELDS_LENGTH : 0);
    struct bytes encoded = bytes_of(chunk.data + body_at, chunk.length - body_at);
    if (buffer_reserve(body, header->plain_length)) {
        return ERR_MEMORY;
    }
    body->length = length;
    return decompress_prefix(encoded, body->data, length);
}

// Returns how many of the first `count` events are whole.
static unsigned find_offsets(struct bytes body, unsigned count, uint32_t *offsets)
{
    struct bytes rest = body;
    struct event event;
    unsigned found = 0;
    offsets[0] = 0;
    while (found < count && event_next(&rest, &event) == 0) {
        offsets[++found] = (uint32_t)(body.length - rest.length);
    }
    return found;
}

int chunk_body_prefix(const struct chunk_header *header, struct bytes chunk, unsigned count,
                      struct buffer *body, uint32_t offsets[CHUNK_EVENTS_MAX + 1])
{
    enum { SPARE_EVENTS = 4 }; // events differ in length
    assert(count >= 1 && count <= header->count);
    size_t guess = (size_t)header->plain_length * (count + SPARE_EVENTS) / header->count;
    int err = take_plain(header, chunk, guess, body);
    if (err) {
        return err;
    }
    unsigned found = find_offsets(buffer_bytes(body), count, offsets);
    if (found < count && guess < header->plain_length) {
        err = take_plain(header, chunk, header->plain_length, body);
        if (err) {
            return err;
        }
        found = find_offsets(buffer_bytes(body), count, offsets);
    }
    bool has_rest = found == header->count && offsets[found] != body->length;
    return found < count || has_rest ? ERR_CORRUPT : 0;
}
