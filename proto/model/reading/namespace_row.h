// Rows of a page of namespaces: what the store reads and the wire carries.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

struct namespace_row {
    struct bytes name;
    uint64_t events;
    uint64_t bytes; // plain bytes of these events, encoded
    struct event_id first;
    struct event_id last;
    uint64_t first_timestamp_ms;
    uint64_t last_timestamp_ms;
};

// Fixed layout, big-endian: events 8, bytes 8, first 10, last 10, first ms 8, last ms 8, length of
// the name 2, the name.
int namespace_row_append(struct buffer *out, const struct namespace_row *row) MUST_CHECK;
int namespace_row_next(struct bytes *rest, struct namespace_row *row_out) MUST_CHECK;

// The versions of a page travel beside its rows, whose layout is frozen: 8 bytes for each row,
// big-endian. Takes the next version off *rest; 0 if none is left.
uint64_t namespace_version_next(struct bytes *rest);

// Frozen numbers of the protocol; bits.
enum namespace_flag {
    NAMESPACE_AT_MOST = 1 << 0, // the row's counts and ids may include removed events
    // Not on the wire, and only for a request with `lists_keys`: a numbered event remains.
    NAMESPACE_HAS_ENTRY = 1 << 7,
};

// The flags of a page travel beside its rows too, 1 byte for each row. Takes the next flags off
// *rest. Returns 0 if none are left.
uint8_t namespace_flags_next(struct bytes *rest);
