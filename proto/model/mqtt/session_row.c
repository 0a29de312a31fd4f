#include "proto/model/mqtt/session_row.h"

#include <assert.h>

enum {
    SINCE_AT = 4, // after the length of the rest of the row
    EXPIRES_AT = SINCE_AT + 8,
    FILTERS_AT = EXPIRES_AT + 8,
    ACTOR_AT = FILTERS_AT + 4,
    CONNECTED_AT = ACTOR_AT + 2,
    LENGTHS_AT = CONNECTED_AT + 1, // of the texts, 4 bytes each
    TEXTS_COUNT = 3,
    TEXTS_AT = LENGTHS_AT + 4 * TEXTS_COUNT,
};

int session_row_append(struct buffer *out, const struct session_row *row)
{
    const struct bytes texts[TEXTS_COUNT] = {row->client_id, row->token, row->address};
    const size_t length_max = TEXTS_AT + texts[0].length + texts[1].length + texts[2].length;
    assert(length_max <= UINT32_MAX);
    if (buffer_reserve(out, length_max)) {
        return ERR_MEMORY;
    }
    uint8_t *at = out->data + out->length;
    size_t length = TEXTS_AT;
    for (size_t i = 0; i < TEXTS_COUNT; length += texts[i++].length) {
        store_be32(at + LENGTHS_AT + 4 * i, (uint32_t)texts[i].length);
        if (texts[i].length > 0) {
            memcpy(at + length, texts[i].data, texts[i].length);
        }
    }
    store_be32(at, (uint32_t)(length - SINCE_AT));
    store_be64(at + SINCE_AT, row->since_ms);
    store_be64(at + EXPIRES_AT, row->expires_ms);
    store_be32(at + FILTERS_AT, row->filters_count);
    store_be16(at + ACTOR_AT, row->actor);
    at[CONNECTED_AT] = row->is_connected;
    out->length += length;
    return 0;
}

int session_row_next(struct bytes *rest, struct session_row *row_out)
{
    const uint8_t *at = rest->data;
    if (rest->length < TEXTS_AT || load_be32(at) > rest->length - SINCE_AT) {
        return ERR_INVALID;
    }
    const size_t length = (size_t)SINCE_AT + load_be32(at);
    struct bytes texts[TEXTS_COUNT];
    for (size_t i = 0, used = TEXTS_AT; i < TEXTS_COUNT; used += texts[i++].length) {
        texts[i] = bytes_of(at + used, load_be32(at + LENGTHS_AT + 4 * i));
        if (used + texts[i].length > length) {
            return ERR_INVALID;
        }
    }
    *row_out = (struct session_row){
        .client_id = texts[0],
        .token = texts[1],
        .address = texts[2],
        .is_connected = at[CONNECTED_AT] != 0,
        .actor = load_be16(at + ACTOR_AT),
        .since_ms = load_be64(at + SINCE_AT),
        .expires_ms = load_be64(at + EXPIRES_AT),
        .filters_count = load_be32(at + FILTERS_AT),
    };
    *rest = bytes_of(at + length, rest->length - length);
    return 0;
}
