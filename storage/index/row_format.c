// The check covers the key too, so a value under a damaged key is refused as well.

#include "storage/index/row_format.h"

#include <assert.h>

#include "proto/base/hash.h"

enum { CHECK_LENGTH = 4, ROW_FIELDS = 7 };

static void key_add(struct row_key *key, struct bytes bytes)
{
    memcpy(key->bytes + key->length, bytes.data, bytes.length);
    key->length += bytes.length;
}

static void key_begin(struct row_key *key, uint8_t kind, struct bytes name)
{
    assert(name.length >= 1 && name.length <= NAMESPACE_BYTES_MAX);
    key->bytes[0] = kind;
    store_be16(key->bytes + 1, (uint16_t)name.length);
    key->length = 3;
    key_add(key, name);
}

void row_key_of_number(struct row_key *key, struct bytes name, uint64_t number)
{
    key_begin(key, 'n', name);
    key->prefix_length = key->length;
    store_be64(key->bytes + key->length, ~number);
    key->length += 8;
}

void row_key_of_producer(struct row_key *key, struct bytes name, enum producer_kind kind,
                         struct bytes producer, struct event_id id)
{
    if (kind == PRODUCER_KEY) {
        assert(producer.length == KEY_HASH_LENGTH);
        key_begin(key, 'k', name);
        key_add(key, producer);
        key->prefix_length = key->length;
        return;
    }
    assert(kind == PRODUCER_NAMED && producer.length >= 1 && producer.length <= PRODUCER_BYTES_MAX);
    key_begin(key, 'p', name);
    key->bytes[key->length++] = (uint8_t)producer.length;
    key_add(key, producer);
    key->prefix_length = key->length;
    store_be64(key->bytes + key->length, ~id.counter);
    store_be16(key->bytes + key->length + 8, (uint16_t)~id.actor);
    key->length += EVENT_ID_KEY_LENGTH;
}

static uint32_t check_of(struct bytes key, struct bytes fields)
{
    return (uint32_t)hash64_keyed(fields, hash64(key));
}

struct bytes row_encode(struct bytes key, const struct row *row, uint8_t out[ROW_VALUE_BYTES_MAX])
{
    const uint64_t fields[ROW_FIELDS] = {row->id.counter, row->id.actor, row->number, row->time_ms,
                                         row->epoch,      row->sequence, row->count};
    uint8_t *at = out;
    for (size_t i = 0; i < ROW_FIELDS; i++) {
        at = varint_put(at, fields[i]);
    }
    size_t length = (size_t)(at - out);
    store_be32(at, check_of(key, bytes_of(out, length)));
    return bytes_of(out, length + CHECK_LENGTH);
}

int row_decode(struct bytes key, struct bytes value, struct row *row_out)
{
    if (value.length < CHECK_LENGTH) {
        return ERR_CORRUPT;
    }
    const uint8_t *at = value.data;
    const uint8_t *end = at + value.length - CHECK_LENGTH;
    if (load_be32(end) != check_of(key, bytes_of(at, value.length - CHECK_LENGTH))) {
        return ERR_CORRUPT;
    }
    uint64_t fields[ROW_FIELDS];
    for (size_t i = 0; i < ROW_FIELDS; i++) {
        if (!varint_take(&at, end, &fields[i])) {
            return ERR_CORRUPT;
        }
    }
    *row_out = (struct row){
        .id = {.counter = fields[0], .actor = (uint16_t)fields[1]},
        .number = fields[2],
        .time_ms = fields[3],
        .epoch = fields[4],
        .sequence = fields[5],
        .count = (uint32_t)fields[6],
    };
    return 0;
}
