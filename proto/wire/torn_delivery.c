// A delivery may be longer than a bad line carries between two cuts, and each new connection would
// begin with the same one. A node may end a delivery after any event, so a client may do that too.
// Only lengths and a count are lowered, in place.

#include "proto/wire/torn_delivery.h"

#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "proto/model/requests/reply.h"
#include "proto/wire/envelope.h"
#include "proto/wire/frame.h"

enum { BIN_8 = 0xc4, BIN_32 = 0xc6, SLICE_COUNT_AT = 2, SLICE_LENGTH_AT = 4 };

// Both return the length of the whole events.
static size_t mend_chunks(const uint8_t *events, size_t length)
{
    struct bytes rest = bytes_of(events, length);
    struct chunk_header header;
    struct bytes chunk;
    while (chunk_next(&rest, &header, &chunk) == 0) {
    }
    return length - rest.length;
}

static size_t mend_slices(uint8_t *events, size_t length)
{
    struct bytes rest = bytes_of(events, length);
    struct slice slice;
    while (slice_next(&rest, &slice) == 0) {
    }
    size_t whole = length - rest.length;
    if (rest.length <= SLICE_HEADER_LENGTH) {
        return whole;
    }
    uint8_t *header = events + whole;
    rest = bytes_of(header + SLICE_HEADER_LENGTH, rest.length - SLICE_HEADER_LENGTH);
    uint16_t count = 0;
    size_t kept = 0;
    struct event event;
    while (count < load_be16(header + SLICE_COUNT_AT) && event_next(&rest, &event) == 0) {
        count++;
        kept += event.encoded.length;
    }
    store_be16(header + SLICE_COUNT_AT, count);
    store_be32(header + SLICE_LENGTH_AT, (uint32_t)kept);
    return count > 0 ? whole + SLICE_HEADER_LENGTH + kept : whole;
}

size_t torn_delivery_mend(uint8_t *frame, size_t length)
{
    if (length <= FRAME_HEADER_LENGTH) {
        return 0;
    }
    struct envelope envelope;
    struct unpack *unpack = &envelope.unpack;
    envelope_unpack(&envelope, bytes_of(frame + FRAME_HEADER_LENGTH, length - FRAME_HEADER_LENGTH));
    bool is_delivery = envelope.kind == DELIVERY_CHUNKS || envelope.kind == DELIVERY_SLICES;
    if (unpack->err || !is_delivery || envelope.elements != 2 || !unpack_take_nil(unpack) ||
        unpack_left(unpack) == 0 || *unpack->at < BIN_8 || *unpack->at > BIN_32) {
        return 0;
    }
    size_t width = (size_t)1 << (*unpack->at - BIN_8); // of the bin's length
    size_t start = (size_t)(unpack->at - frame) + 1 + width;
    if (start >= length) {
        return 0;
    }
    size_t kept = envelope.kind == DELIVERY_CHUNKS ? mend_chunks(frame + start, length - start)
                                                   : mend_slices(frame + start, length - start);
    if (kept == 0) {
        return 0;
    }
    for (size_t i = 0; i < width; i++) {
        frame[start - 1 - i] = (uint8_t)(kept >> (8 * i));
    }
    store_be32(frame, (uint32_t)(start + kept - FRAME_HEADER_LENGTH));
    return start + kept;
}
