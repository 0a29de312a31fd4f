// A chunk's header is read and written field by field at fixed places, big-endian. Two checks guard
// it: the 32 bits in the header find an accident to the header before its lengths are believed, and
// the body hash (in the header, so under its check and under the chain) one to the body. A body is
// compressed straight into the output behind its header, where it either ends up smaller by an
// eighth at least or is overwritten by the plain bytes: readers should not pay for less.

#include "proto/model/events/chunk.h"

#include <assert.h>

#include "proto/base/compress.h"
#include "proto/base/limits.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/removal/ttl.h"

enum {
    EVENT_ENCODED_LENGTH_MIN = 5, // [str of one byte, empty bin]
    CHECK_AT = 28,
    GONE_AT = 80,
    STUBS_AT = 88,
    EXTENT_AT = 96,
    ORIGINAL_HASH_AT = 104,
    THIN_HEADER_LENGTH = CHUNK_HEADER_LENGTH + CHUNK_THIN_FIELDS_LENGTH,
    COMPRESS_BYTES_MIN = 64, // shorter bodies hold no repetition worth the attempt
    LZ4_RATIO_MAX = 255,
};

static uint32_t header_check(const uint8_t *header)
{
    uint8_t copy[THIN_HEADER_LENGTH];
    size_t length = CHUNK_HEADER_LENGTH;
    memcpy(copy, header, CHUNK_HEADER_LENGTH);
    if (header[0] == CHUNK_THIN_FORMAT) {
        memcpy(copy + length, header + length, CHUNK_THIN_FIELDS_LENGTH);
        length = THIN_HEADER_LENGTH;
    }
    memset(copy + CHECK_AT, 0, 4);
    return (uint32_t)hash64(bytes_of(copy, length));
}

// The bytes between the header and the encoded events.
static uint32_t thin_fields_length(const struct chunk_header *header)
{
    return header->gone != 0 ? CHUNK_THIN_FIELDS_LENGTH : 0;
}

void chunk_header_load(const uint8_t *bytes, struct chunk_header *header_out)
{
    bool is_thin = bytes[0] == CHUNK_THIN_FORMAT;
    assert(bytes[0] == CHUNK_FORMAT || is_thin);
    header_out->encoding = bytes[1];
    header_out->flags = load_be16(bytes + 2);
    header_out->actor = load_be16(bytes + 4);
    header_out->count = load_be16(bytes + 6);
    header_out->first = load_be64(bytes + 8);
    header_out->open = load_be32(bytes + 16);
    header_out->plain_length = load_be32(bytes + 20);
    header_out->encoded_length = load_be32(bytes + 24);
    header_out->prev = load_be64(bytes + 32);
    memcpy(header_out->prev_hash.bytes, bytes + 40, sizeof header_out->prev_hash.bytes);
    header_out->timestamp_ms = load_be64(bytes + 56);
    memcpy(header_out->body_hash.bytes, bytes + 64, sizeof header_out->body_hash.bytes);
    header_out->gone = is_thin ? load_be64(bytes + GONE_AT) : 0;
    header_out->stubs = is_thin ? load_be64(bytes + STUBS_AT) : 0;
    header_out->extent = is_thin ? load_be64(bytes + EXTENT_AT) : 0;
}

static bool lengths_make_sense(const struct chunk_header *header)
{
    if (header->plain_length < (uint32_t)header->count * EVENT_ENCODED_LENGTH_MIN) {
        return false;
    }
    if (header->encoded_length < thin_fields_length(header)) {
        return false;
    }
    uint32_t length = header->encoded_length - thin_fields_length(header);
    if (header->encoding == CHUNK_PLAIN) {
        return length == header->plain_length;
    }
    return length < header->plain_length &&
           header->plain_length <= (uint64_t)length * LZ4_RATIO_MAX;
}

static bool thin_fields_make_sense(const struct chunk_header *header)
{
    if (header->gone == 0 || (header->gone & ~chunk_positions(header)) != 0 ||
        (header->stubs & ~header->gone) != 0) {
        return false;
    }
    if (!chunk_is_empty(header)) {
        return header->extent == 0;
    }
    return header->count == 1 && header->flags == 0 &&
           header->extent <= COUNTER_MAX - header->first;
}

static bool ids_make_sense(const struct chunk_header *header)
{
    static const struct hash128 none = {{0}};
    if (header->actor == 0 || header->count == 0 || header->count > CHUNK_EVENTS_MAX) {
        return false;
    }
    if (header->first == 0 || header->first > COUNTER_MAX - (header->count - 1u)) {
        return false;
    }
    return header->prev < header->first &&
           (header->prev != 0 || hash128_equal(&header->prev_hash, &none));
}

int chunk_header_parse(struct bytes bytes, struct chunk_header *header_out)
{
    if (bytes.length < CHUNK_HEADER_LENGTH) {
        return ERR_CORRUPT;
    }
    bool is_thin = bytes.data[0] == CHUNK_THIN_FORMAT;
    if (bytes.data[0] != CHUNK_FORMAT && (!is_thin || bytes.length < THIN_HEADER_LENGTH)) {
        return bytes.data[0] > CHUNK_THIN_FORMAT ? ERR_VERSION : ERR_CORRUPT;
    }
    if (load_be32(bytes.data + CHECK_AT) != header_check(bytes.data)) {
        return ERR_CORRUPT;
    }
    struct chunk_header header;
    chunk_header_load(bytes.data, &header);
    bool has_unknown_flags = (header.flags & ~(unsigned)CHUNK_HAS_SYSTEM) != 0;
    if (has_unknown_flags || (header.encoding != CHUNK_PLAIN && header.encoding != CHUNK_LZ4)) {
        return ERR_VERSION;
    }
    if (header.plain_length > CHUNK_BODY_BYTES_MAX || header.open > PRODUCE_EVENTS_MAX) {
        return ERR_LIMIT;
    }
    if (!ids_make_sense(&header) || !lengths_make_sense(&header) ||
        (is_thin && !thin_fields_make_sense(&header))) {
        return ERR_CORRUPT;
    }
    *header_out = header;
    return 0;
}

// Writes the first CHUNK_HEADER_LENGTH bytes, with a check of zero.
static void header_store(const struct chunk_header *header, uint8_t *out)
{
    out[0] = header->gone != 0 ? CHUNK_THIN_FORMAT : CHUNK_FORMAT;
    out[1] = header->encoding;
    store_be16(out + 2, header->flags);
    store_be16(out + 4, header->actor);
    store_be16(out + 6, header->count);
    store_be64(out + 8, header->first);
    store_be32(out + 16, header->open);
    store_be32(out + 20, header->plain_length);
    store_be32(out + 24, header->encoded_length);
    store_be32(out + CHECK_AT, 0);
    store_be64(out + 32, header->prev);
    memcpy(out + 40, header->prev_hash.bytes, sizeof header->prev_hash.bytes);
    store_be64(out + 56, header->timestamp_ms);
    memcpy(out + 64, header->body_hash.bytes, sizeof header->body_hash.bytes);
}

void chunk_header_encode(const struct chunk_header *header, uint8_t out[CHUNK_HEADER_LENGTH])
{
    assert(header->gone == 0);
    header_store(header, out);
    store_be32(out + CHECK_AT, (uint32_t)hash64(bytes_of(out, CHUNK_HEADER_LENGTH)));
}

struct hash128 chunk_hash(const uint8_t *chunk)
{
    if (chunk[0] != CHUNK_THIN_FORMAT) {
        return hash128(bytes_of(chunk, CHUNK_HEADER_LENGTH));
    }
    struct hash128 hash;
    memcpy(hash.bytes, chunk + ORIGINAL_HASH_AT, sizeof hash.bytes);
    return hash;
}

int chunk_next(struct bytes *rest, struct chunk_header *header_out, struct bytes *chunk_out)
{
    struct chunk_header header;
    int err = chunk_header_parse(*rest, &header);
    if (err) {
        return err;
    }
    if (header.encoded_length > rest->length - CHUNK_HEADER_LENGTH) {
        return ERR_CORRUPT;
    }
    size_t length = CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
    *chunk_out = bytes_of(rest->data, length);
    *header_out = header;
    *rest = bytes_of(rest->data + length, rest->length - length);
    return 0;
}

static struct bytes encoded_body(const struct chunk_header *header, struct bytes chunk)
{
    assert(chunk.length == CHUNK_HEADER_LENGTH + (size_t)header->encoded_length);
    return bytes_of(chunk.data + CHUNK_HEADER_LENGTH, header->encoded_length);
}

int chunk_verify(const struct chunk_header *header, struct bytes chunk)
{
    struct hash128 hash = hash128(encoded_body(header, chunk));
    return hash128_equal(&hash, &header->body_hash) ? 0 : ERR_CORRUPT;
}

int chunk_body(const struct chunk_header *header, struct bytes chunk, struct buffer *scratch,
               struct bytes *body_out)
{
    struct bytes encoded = encoded_body(header, chunk);
    encoded.data += thin_fields_length(header);
    encoded.length -= thin_fields_length(header);
    if (header->encoding == CHUNK_PLAIN) {
        *body_out = encoded;
        return 0;
    }
    buffer_clear(scratch);
    int err = buffer_reserve(scratch, header->plain_length);
    if (err) {
        return err;
    }
    err = decompress_block(encoded, scratch->data, header->plain_length);
    if (err) {
        return err;
    }
    scratch->length = header->plain_length;
    *body_out = buffer_bytes(scratch);
    return 0;
}

static int events_validate(const struct chunk_header *header, struct bytes body,
                           uint64_t data_bytes_max, bool *has_ttl, struct reason *reason)
{
    for (unsigned i = 0; i < header->count; i++) {
        struct event event;
        if (event_next(&body, &event)) {
            return reason_set(reason, ERR_CORRUPT, "event %u of chunk %llu.%u is malformed", i,
                              (unsigned long long)header->first, header->actor);
        }
        if ((header->gone & ~header->stubs) >> i & 1) {
            if (bytes_equal(event.encoded, CHUNK_PLACEHOLDER)) {
                continue;
            }
            return reason_set(reason, ERR_CORRUPT, "chunk %llu.%u contains its removed event %u",
                              (unsigned long long)header->first, header->actor, i);
        }
        bool is_system = header->flags & CHUNK_HAS_SYSTEM;
        if (is_system && !namespace_is_system(event.name)) {
            return reason_set(reason, ERR_INVALID,
                              "system chunk %llu.%u contains an event of another namespace",
                              (unsigned long long)header->first, header->actor);
        }
        int err = is_system ? event_validate(&event, data_bytes_max, true, reason)
                  : header->actor >= SERIES_ACTOR_MIN
                      ? event_validate_numbered(&event, data_bytes_max, reason)
                      : event_validate_plain(&event, data_bytes_max, reason);
        if (err) {
            return err;
        }
        if (event.attributes.length > 0 && !*has_ttl) {
            *has_ttl = event_ttl_ms(&event) != 0;
        }
    }
    if (body.length > 0) {
        return reason_set(reason, ERR_CORRUPT, "chunk %llu.%u contains more than its %u events",
                          (unsigned long long)header->first, header->actor, header->count);
    }
    return 0;
}

int chunk_validate(struct bytes chunk, uint64_t data_bytes_max, struct buffer *scratch,
                   struct reason *reason)
{
    bool has_ttl = true; // so that no event is asked
    return chunk_validate_ttl(chunk, data_bytes_max, scratch, &has_ttl, reason);
}

int chunk_validate_ttl(struct bytes chunk, uint64_t data_bytes_max, struct buffer *scratch,
                       bool *has_ttl, struct reason *reason)
{
    struct chunk_header header;
    int err = chunk_header_parse(chunk, &header);
    if (err) {
        return reason_set(reason, err, "the header of a chunk is not valid: %s", err_text(err));
    }
    if (chunk.length != CHUNK_HEADER_LENGTH + (size_t)header.encoded_length) {
        return reason_set(reason, ERR_CORRUPT, "chunk %llu.%u has %zu bytes instead of %zu",
                          (unsigned long long)header.first, header.actor, chunk.length,
                          CHUNK_HEADER_LENGTH + (size_t)header.encoded_length);
    }
    struct bytes body;
    err = chunk_verify(&header, chunk);
    if (err == 0) {
        err = chunk_body(&header, chunk, scratch, &body);
    }
    if (err) {
        return reason_set(reason, err, "the body of chunk %llu.%u is not valid: %s",
                          (unsigned long long)header.first, header.actor, err_text(err));
    }
    return events_validate(&header, body, data_bytes_max, has_ttl, reason);
}

size_t chunk_compress_body(void *compress_state, struct bytes plain_body, uint8_t *out)
{
    if (plain_body.length < COMPRESS_BYTES_MIN) {
        return 0;
    }
    return compress_block(compress_state, plain_body, out,
                          plain_body.length - plain_body.length / 8);
}

// Completes the header in front of a body that stands at its place behind out->length.
static void finish(struct buffer *out, struct chunk_header *header, size_t plain_length,
                   size_t encoded_length)
{
    uint8_t *start = out->data + out->length;
    header->plain_length = (uint32_t)plain_length;
    header->encoded_length = (uint32_t)encoded_length;
    header->body_hash = hash128(bytes_of(start + CHUNK_HEADER_LENGTH, encoded_length));
    chunk_header_encode(header, start);
    out->length += CHUNK_HEADER_LENGTH + encoded_length;
}

// Writes the events to `body`, compressed if that pays. Sets the encoding and returns the length.
static size_t body_store(struct chunk_header *header, struct bytes plain_body, void *compress_state,
                         uint8_t *body)
{
    assert(plain_body.length > 0 && plain_body.length <= CHUNK_BODY_BYTES_MAX);
    size_t length = 0;
    if (compress_state) {
        length = chunk_compress_body(compress_state, plain_body, body);
    }
    header->encoding = length > 0 ? CHUNK_LZ4 : CHUNK_PLAIN;
    if (length == 0) {
        memcpy(body, plain_body.data, plain_body.length);
        length = plain_body.length;
    }
    return length;
}

int chunk_append(struct buffer *out, struct chunk_header *header, struct bytes plain_body,
                 void *compress_state)
{
    int err = buffer_reserve(out, CHUNK_HEADER_LENGTH + plain_body.length);
    if (err) {
        return err;
    }
    uint8_t *body = out->data + out->length + CHUNK_HEADER_LENGTH;
    finish(out, header, plain_body.length, body_store(header, plain_body, compress_state, body));
    return 0;
}

int chunk_append_thin(struct buffer *out, struct chunk_header *header, const struct hash128 *hash,
                      struct bytes plain_body, void *compress_state)
{
    assert(thin_fields_make_sense(header));
    int err = buffer_reserve(out, THIN_HEADER_LENGTH + plain_body.length);
    if (err) {
        return err;
    }
    uint8_t *start = out->data + out->length;
    store_be64(start + GONE_AT, header->gone);
    store_be64(start + STUBS_AT, header->stubs);
    store_be64(start + EXTENT_AT, header->extent);
    memcpy(start + ORIGINAL_HASH_AT, hash->bytes, sizeof hash->bytes);
    size_t length = CHUNK_THIN_FIELDS_LENGTH +
                    body_store(header, plain_body, compress_state, start + THIN_HEADER_LENGTH);
    header->plain_length = (uint32_t)plain_body.length;
    header->encoded_length = (uint32_t)length;
    header->body_hash = hash128(bytes_of(start + CHUNK_HEADER_LENGTH, length));
    header_store(header, start);
    store_be32(start + CHECK_AT, (uint32_t)hash64(bytes_of(start, THIN_HEADER_LENGTH)));
    out->length += CHUNK_HEADER_LENGTH + length;
    return 0;
}

int chunk_append_compressed(struct buffer *out, struct chunk_header *header, struct bytes body,
                            size_t plain_length)
{
    assert(body.length > 0 && body.length < plain_length && plain_length <= CHUNK_BODY_BYTES_MAX);
    int err = buffer_reserve(out, CHUNK_HEADER_LENGTH + body.length);
    if (err) {
        return err;
    }
    memcpy(out->data + out->length + CHUNK_HEADER_LENGTH, body.data, body.length);
    header->encoding = CHUNK_LZ4;
    finish(out, header, plain_length, body.length);
    return 0;
}
