// A blob is served from the first part with offset 0 that blob_search.h brings. If that copy breaks
// off, because its upload was given up or its parts have expired, the answer goes on at the same
// byte in another copy. The last bytes are held back if the hash is wrong, so that even a client
// that ignores the missing end gets no file of the right size.

#include "server/frontend/http/raw.h"

#include <assert.h>

#include "proto/model/numbered/numbered.h"

void http_raw_init(struct http_raw *raw, struct bytes blob)
{
    assert(blob.length == 0 || blob_is_name(blob));
    *raw = (struct http_raw){0};
    if (blob.length > 0) {
        memcpy(raw->blob, blob.data, blob.length);
        sha256_begin(&raw->hash);
    }
}

void http_raw_expect_size(struct http_raw *raw, uint64_t size)
{
    assert(!raw->has_events);
    raw->has_size = true;
    raw->size = size;
}

// Whether the bytes that were written so far have the hash that the blob's name gives.
static bool has_right_hash(const struct http_raw *raw)
{
    struct sha256 hash = raw->hash;
    uint8_t digest[HMAC_LENGTH];
    char name[BLOB_NAME_SIZE];
    sha256_end(&hash, digest);
    blob_name_format(digest, name);
    return strcmp(name, raw->blob) == 0;
}

// An empty blob has no last bytes to hold back, so its hash is checked before the answer begins.
static bool is_next_part(const struct http_raw *raw, const struct blob_part *part, size_t length)
{
    if (raw->has_events) {
        return blob_part_has_byte(part, length, raw->size, raw->offset);
    }
    return part->offset == 0 && (!raw->has_size || part->size == raw->size) &&
           (part->size > 0 || has_right_hash(raw));
}

enum http_raw_state http_raw_accept(struct http_raw *raw, struct event_id id,
                                    const struct event *event)
{
    assert(raw->rest.length == 0);
    struct bytes data = event->data;
    if (raw->blob[0] != '\0') {
        struct blob_part part;
        uint64_t number = event_number_or_0(id, event);
        if (!blob_part_read(event->attributes, number, data.length, &part) ||
            !is_next_part(raw, &part, data.length)) {
            return HTTP_RAW_WAITING;
        }
        size_t sent = raw->offset - part.offset;
        data = bytes_of(data.data + sent, data.length - sent);
        raw->size = part.size;
        raw->offset += data.length;
    }
    raw->has_events = true;
    raw->rest = data;
    return HTTP_RAW_WRITING;
}

enum http_raw_state http_raw_write(struct http_raw *raw, size_t length_max, struct bytes *piece_out)
{
    bool is_blob = raw->blob[0] != '\0';
    struct bytes rest = raw->rest;
    *piece_out = bytes_of(rest.data, rest.length < length_max ? rest.length : length_max);
    if (is_blob) {
        sha256_add(&raw->hash, *piece_out);
    }
    if (rest.length > length_max) {
        raw->rest = bytes_of(rest.data + length_max, rest.length - length_max);
        return HTTP_RAW_WRITING;
    }
    raw->rest = (struct bytes){0};
    if (!is_blob || raw->offset < raw->size) {
        return HTTP_RAW_WAITING;
    }
    if (has_right_hash(raw)) {
        return HTTP_RAW_WHOLE;
    }
    piece_out->length = 0;
    return HTTP_RAW_DAMAGED;
}
