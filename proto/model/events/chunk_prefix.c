// The length of the prefix is guessed from the average event. If it was too short, the whole body
// is decompressed.

#include "proto/model/events/chunk_prefix.h"

#include <assert.h>

#include "proto/base/compress.h"
#include "proto/model/events/event_encoding.h"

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

// Returns the length of a numbered event that has a short name, data below 64 KiB and only the
// leader's attributes. Returns 0 for all other bytes. This is much less work than event_next.
static size_t usual_numbered_length(struct bytes rest)
{
    enum { HEADS_BYTES_MAX = 3 + UINT8_MAX + 3, NUMBER_BYTES = 1 + 5 + 16, BY_HEAD_BYTES = 6 };
    static const uint8_t NUMBER[] = {MSGPACK_FIXSTR | 2, '$', 'n', MSGPACK_BIN8, 16};
    static const uint8_t BY[] = {MSGPACK_FIXSTR | 3, '$', 'b', 'y', MSGPACK_BIN8};
    const uint8_t *event = rest.data;
    if (rest.length < HEADS_BYTES_MAX || event[0] != (MSGPACK_FIXARRAY | 3)) {
        return 0;
    }
    size_t at = 2 + (event[1] ^ (size_t)MSGPACK_FIXSTR);
    if (event[1] == MSGPACK_STR8) {
        at = 3 + (size_t)event[2];
    } else if ((event[1] & 0xe0) != MSGPACK_FIXSTR) {
        return 0;
    }
    if (event[at] == MSGPACK_BIN8) {
        at += 2 + (size_t)event[at + 1];
    } else if (event[at] == MSGPACK_BIN16) {
        at += 3 + (size_t)load_be16(event + at + 1);
    } else {
        return 0;
    }
    if (at + NUMBER_BYTES + BY_HEAD_BYTES > rest.length ||
        memcmp(event + at + 1, NUMBER, sizeof NUMBER) != 0) {
        return 0;
    }
    const uint8_t array = event[at];
    at += NUMBER_BYTES;
    if (array == (MSGPACK_FIXARRAY | 4) && memcmp(event + at, BY, sizeof BY) == 0) {
        at += BY_HEAD_BYTES + (size_t)event[at + sizeof BY];
        return at <= rest.length ? at : 0;
    }
    return array == (MSGPACK_FIXARRAY | 2) ? at : 0;
}

// Returns the length of the first event, or 0 if it is not whole.
static size_t event_length(struct bytes rest)
{
    struct event event;
    if (event_take_usual(&rest, &event)) {
        return event.encoded.length;
    }
    size_t length = usual_numbered_length(rest);
    struct bytes any = rest; // keeps `rest` in registers
    return length > 0 || event_next_any(&any, &event) != 0 ? length : event.encoded.length;
}

// Returns how many of the first `count` events are whole.
static unsigned find_offsets(struct bytes body, unsigned count, uint32_t *offsets)
{
    unsigned found = 0;
    offsets[0] = 0;
    for (size_t at = 0; found < count && at < body.length;) {
        size_t length = event_length(bytes_of(body.data + at, body.length - at));
        if (length == 0) {
            break;
        }
        at += length;
        offsets[++found] = (uint32_t)at;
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
