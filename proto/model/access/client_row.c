#include "proto/model/access/client_row.h"

#include <assert.h>

#include "proto/model/access/access_event.h"

enum {
    OMITTED_LENGTH = 8,
    CONNECTIONS_AT = 4, // after the length of the rest of the row
    LIMIT_AT = CONNECTIONS_AT + 8,
    RECEIVED_AT = LIMIT_AT + 8,
    SENT_AT = RECEIVED_AT + 8,
    REFUSED_AT = SENT_AT + 8,
    NAME_AT = REFUSED_AT + 8, // its length, then itself
    FIXED_LENGTH = NAME_AT + 1,
    DEVICES_LENGTH = 8, // after the name; a row may lack it
};

static int append_row(const struct client_row *row, struct buffer *out)
{
    uint8_t at[FIXED_LENGTH + ACCESS_NAME_BYTES_MAX + DEVICES_LENGTH];
    size_t length = FIXED_LENGTH + row->token.length + DEVICES_LENGTH;
    assert(row->token.length > 0 && length <= sizeof at);
    store_be32(at, (uint32_t)(length - CONNECTIONS_AT));
    store_be64(at + CONNECTIONS_AT, row->connections);
    store_be64(at + LIMIT_AT, row->connections_max);
    store_be64(at + RECEIVED_AT, row->received_bytes);
    store_be64(at + SENT_AT, row->sent_bytes);
    store_be64(at + REFUSED_AT, row->refused);
    at[NAME_AT] = (uint8_t)row->token.length;
    memcpy(at + FIXED_LENGTH, row->token.data, row->token.length);
    store_be64(at + length - DEVICES_LENGTH, row->devices);
    return buffer_append(out, bytes_of(at, length));
}

int client_rows_encode(const struct client_row *rows, size_t count, uint64_t omitted,
                       struct buffer *out)
{
    uint8_t head[OMITTED_LENGTH];
    store_be64(head, omitted);
    int err = buffer_append(out, bytes_of(head, sizeof head));
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = append_row(&rows[i], out);
    }
    return err;
}

int client_rows_begin(struct bytes *rest, uint64_t *omitted_out)
{
    if (rest->length < OMITTED_LENGTH) {
        return ERR_INVALID;
    }
    *omitted_out = load_be64(rest->data);
    *rest = bytes_of(rest->data + OMITTED_LENGTH, rest->length - OMITTED_LENGTH);
    return 0;
}

int client_row_next(struct bytes *rest, struct client_row *row_out)
{
    const uint8_t *at = rest->data;
    if (rest->length < FIXED_LENGTH) {
        return ERR_INVALID;
    }
    uint64_t length = (uint64_t)CONNECTIONS_AT + load_be32(at);
    size_t devices_at = (size_t)FIXED_LENGTH + at[NAME_AT];
    if (length > rest->length || length < devices_at) {
        return ERR_INVALID;
    }
    *row_out = (struct client_row){
        .token = bytes_of(at + FIXED_LENGTH, at[NAME_AT]),
        .connections = load_be64(at + CONNECTIONS_AT),
        .connections_max = load_be64(at + LIMIT_AT),
        .received_bytes = load_be64(at + RECEIVED_AT),
        .sent_bytes = load_be64(at + SENT_AT),
        .refused = load_be64(at + REFUSED_AT),
        .devices = length >= devices_at + DEVICES_LENGTH ? load_be64(at + devices_at) : 0,
    };
    *rest = bytes_of(at + length, rest->length - length);
    return 0;
}
