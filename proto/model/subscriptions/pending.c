// Ids and rows have a fixed layout, big-endian (docs/protocol.md, "PENDING").

#include "proto/model/subscriptions/pending.h"

#include <assert.h>

#include "proto/model/subscriptions/lease.h"

enum { ROW_HEAD_LENGTH = PENDING_ID_LENGTH + 13 };

static_assert(LEASE_HOLDER_NAME_BYTES_MAX <= UINT8_MAX, "a name's length fits into a byte");

void pending_id_encode(struct event_number id, uint8_t out[PENDING_ID_LENGTH])
{
    store_be64(out, id.time_ms);
    store_be64(out + 8, id.number);
}

struct event_number pending_id_decode(const uint8_t encoded[PENDING_ID_LENGTH])
{
    return (struct event_number){.time_ms = load_be64(encoded), .number = load_be64(encoded + 8)};
}

int pending_id_append(struct buffer *out, struct event_number id)
{
    uint8_t encoded[PENDING_ID_LENGTH];
    pending_id_encode(id, encoded);
    return buffer_append(out, bytes_of(encoded, sizeof encoded));
}

int pending_row_append(struct buffer *out, const struct pending_row *row)
{
    assert(row->holder.length <= LEASE_HOLDER_NAME_BYTES_MAX);
    int err = buffer_reserve(out, ROW_HEAD_LENGTH + row->holder.length);
    if (err) {
        return err;
    }
    uint8_t *at = out->data + out->length;
    pending_id_encode(row->id, at);
    store_be64(at + 16, row->idle_ms);
    store_be32(at + 24, row->count);
    at[28] = (uint8_t)row->holder.length;
    out->length += ROW_HEAD_LENGTH;
    return buffer_append(out, row->holder);
}

int pending_row_next(struct bytes *rest, struct pending_row *row_out)
{
    const uint8_t *at = rest->data;
    if (rest->length < ROW_HEAD_LENGTH || rest->length - ROW_HEAD_LENGTH < at[28]) {
        return ERR_INVALID;
    }
    size_t length = (size_t)ROW_HEAD_LENGTH + at[28];
    *row_out = (struct pending_row){
        .id = pending_id_decode(at),
        .idle_ms = load_be64(at + 16),
        .count = load_be32(at + 24),
        .holder = bytes_of(at + ROW_HEAD_LENGTH, at[28]),
    };
    *rest = bytes_of(at + length, rest->length - length);
    return 0;
}
