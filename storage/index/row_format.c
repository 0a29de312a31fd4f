// The check covers the key too, so a value under a damaged key is refused as well. A request is a
// struct row as varints. A block has the count of each run, and how far its counter and its time
// lie below those of the run before it.

#include "storage/index/row_format.h"

#include <assert.h>

#include "proto/base/hash.h"

enum { ROW_FIELDS = 7, BLOCK_SUFFIX_LENGTH = 8 + BLOCK_ACTOR_LENGTH };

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

void row_key_of_block(struct row_key *key, struct bytes name, uint64_t number, uint16_t actor)
{
    key_begin(key, 'n', name);
    key->prefix_length = key->length;
    store_be64(key->bytes + key->length, ~number);
    store_be16(key->bytes + key->length + 8, actor);
    key->length += BLOCK_SUFFIX_LENGTH;
}

struct bytes row_key_numbered_name(struct bytes key)
{
    bool is_run = key.length > 3 && key.data[0] == 'n' && load_be16(key.data + 1) <= key.length - 3;
    return is_run ? bytes_of(key.data + 3, load_be16(key.data + 1)) : (struct bytes){0};
}

void row_key_of_producer(struct row_key *key, struct bytes name, struct bytes producer,
                         struct event_id id)
{
    assert(producer.length >= 1 && producer.length <= PRODUCER_BYTES_MAX);
    key_begin(key, 'p', name);
    key->bytes[key->length++] = (uint8_t)producer.length;
    key_add(key, producer);
    key->prefix_length = key->length;
    store_be64(key->bytes + key->length, ~id.counter);
    store_be16(key->bytes + key->length + 8, (uint16_t)~id.actor);
    key->length += EVENT_ID_KEY_LENGTH;
}

void row_key_of_single_key(struct row_key *key, struct bytes name, struct bytes hash)
{
    assert(hash.length == KEY_HASH_LENGTH);
    key_begin(key, 'k', name);
    key_add(key, hash);
    key->prefix_length = key->length;
}

static uint32_t check_of(struct bytes key, struct bytes fields)
{
    return (uint32_t)hash64_keyed(fields, hash64(key));
}

struct bytes row_value_finish(struct bytes key, const uint8_t *begin, uint8_t *end)
{
    size_t length = (size_t)(end - begin);
    store_be32(end, check_of(key, bytes_of(begin, length)));
    return bytes_of(begin, length + ROW_CHECK_LENGTH);
}

int row_value_verify(struct bytes key, struct bytes *value)
{
    if (value->length < ROW_CHECK_LENGTH) {
        return ERR_CORRUPT;
    }
    value->length -= ROW_CHECK_LENGTH;
    return load_be32(value->data + value->length) == check_of(key, *value) ? 0 : ERR_CORRUPT;
}

struct bytes row_encode(struct bytes key, const struct row *row, uint8_t out[ROW_VALUE_BYTES_MAX])
{
    const uint64_t fields[ROW_FIELDS] = {row->id.counter, row->id.actor, row->number, row->time_ms,
                                         row->epoch,      row->sequence, row->count};
    uint8_t *at = out;
    for (size_t i = 0; i < ROW_FIELDS; i++) {
        at = varint_put(at, fields[i]);
    }
    return row_value_finish(key, out, at);
}

int row_decode(struct bytes key, struct bytes value, struct row *row_out)
{
    if (row_value_verify(key, &value)) {
        return ERR_CORRUPT;
    }
    const uint8_t *at = value.data;
    uint64_t fields[ROW_FIELDS];
    for (size_t i = 0; i < ROW_FIELDS; i++) {
        if (!varint_take(&at, value.data + value.length, &fields[i])) {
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

struct bytes run_block_encode(struct bytes key, const struct run_block *block,
                              uint8_t out[RUN_BLOCK_BYTES_MAX])
{
    assert(block->count >= 1 && block->count <= RUN_BLOCK_RUNS_MAX);
    uint8_t *at = out;
    for (uint32_t i = 0; i < block->count; i++) {
        const struct row *run = &block->runs[i];
        assert(run->count >= 1 && run->count <= CHUNK_EVENTS_MAX);
        *at++ = (uint8_t)run->count;
        at = varint_put(at, i == 0 ? run->id.counter : run[-1].id.counter - run->id.counter);
        at = varint_put(at, i == 0 ? run->time_ms : run[-1].time_ms - run->time_ms);
    }
    return row_value_finish(key, out, at);
}

int run_block_decode(struct bytes key, struct bytes value, struct run_block *block)
{
    assert(key.length > BLOCK_SUFFIX_LENGTH);
    block->count = 0;
    if (key.length == 3u + load_be16(key.data + 1) + BLOCK_SUFFIX_LENGTH - BLOCK_ACTOR_LENGTH) {
        int err = row_decode(key, value, &block->runs[0]);
        block->count = err == 0;
        return err;
    }
    if (row_value_verify(key, &value) || value.length == 0) {
        return ERR_CORRUPT;
    }
    const uint8_t *suffix = key.data + key.length - BLOCK_SUFFIX_LENGTH;
    const uint8_t *end = value.data + value.length;
    struct row run = {.number = ~load_be64(suffix), .id.actor = load_be16(suffix + 8)};
    for (const uint8_t *at = value.data; at < end; run.number -= run.count) {
        uint64_t counter;
        uint64_t time_ms;
        run.count = *at++;
        if (block->count == RUN_BLOCK_RUNS_MAX || !varint_take(&at, end, &counter) ||
            !varint_take(&at, end, &time_ms)) {
            return ERR_CORRUPT;
        }
        run.id.counter = block->count == 0 ? counter : run.id.counter - counter;
        run.time_ms = block->count == 0 ? time_ms : run.time_ms - time_ms;
        block->runs[block->count++] = run;
    }
    return 0;
}
