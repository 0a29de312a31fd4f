// The body of a read with ?raw: the data of its events, back to back. For a blob, it also checks
// that the parts are whole.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/events/event_id.h"
#include "proto/text/blob_part.h"

struct http_raw {
    char blob[BLOB_NAME_SIZE]; // the namespace of the blob that is read; empty: any other read
    struct sha256 hash;        // of the blob so far
    uint64_t size;             // of the blob
    uint64_t offset;           // in the blob: the end of the last accepted part
    bool has_size;             // `size` was known before the first part
    bool has_events;           // some event was accepted
    struct bytes rest;         // the data of the accepted event that is not written yet
};

// `blob` is the namespace of a blob that is read whole, or empty.
void http_raw_init(struct http_raw *raw, struct bytes blob);

// Before the first event: skips the parts of copies that have another size.
void http_raw_expect_size(struct http_raw *raw, uint64_t size);

enum http_raw_state {
    HTTP_RAW_WAITING, // for the next event
    HTTP_RAW_WRITING, // call http_raw_write
    HTTP_RAW_WHOLE,   // the blob is written, and its hash is right
    HTTP_RAW_DAMAGED, // the blob has a wrong hash
};

// Takes the next event, which must stay valid until it is written. Returns WRITING, or WAITING if
// it skips the event, because that does not have the next byte of the blob.
enum http_raw_state http_raw_accept(struct http_raw *raw, struct event_id id,
                                    const struct event *event);

// Takes at most `length_max` bytes of the accepted event, for the caller to send.
enum http_raw_state http_raw_write(struct http_raw *raw, size_t length_max,
                                   struct bytes *piece_out);
