// The keys and values of rows in the family INDEX_ROWS.
//
// A key begins with its kind (1 byte). The kinds 'h' and 'r' belong to key_table.c, and 'c', 'd',
// 'f' and 't' to calendar.c. In the others, the length of the namespace (2) and the namespace
// follow, and then:
//   'n'  a block of runs: its last number (8), inverted, and its actor (2)
//   'p'  a request: the length of its producer's name (1), the name, and the id of its last event
//        (counter 8, actor 2), inverted
// Inverting puts the newest row first, where one forward seek finds it.
//
// An old index also has single rows, which are still read:
//   'n'  a run: its last number (8), inverted
//   'k'  a request: the hash of its key
//
// Every value ends with 4 bytes of a hash over key and value.
#pragma once

#include "proto/base/limits.h"
#include "storage/index/varint.h"
#include "storage/row_lookup.h"

enum {
    ROW_CHECK_LENGTH = 4,
    BLOCK_ACTOR_LENGTH = 2,
    ROW_KEY_BYTES_MAX = 3 + NAMESPACE_BYTES_MAX + 1 + PRODUCER_BYTES_MAX + EVENT_ID_KEY_LENGTH,
    ROW_VALUE_BYTES_MAX = 7 * VARINT_LENGTH_MAX + ROW_CHECK_LENGTH,
    RUN_BLOCK_RUNS_MAX = 64,
    RUN_BLOCK_NUMBERS_MAX = RUN_BLOCK_RUNS_MAX * CHUNK_EVENTS_MAX,
    RUN_BLOCK_BYTES_MAX = RUN_BLOCK_RUNS_MAX * (1 + 2 * VARINT_LENGTH_MAX) + ROW_CHECK_LENGTH,
};

struct row_key {
    size_t length;
    size_t prefix_length; // shared by the namespace's blocks, or by the producer's rows
    uint8_t bytes[ROW_KEY_BYTES_MAX];
};

// A run is a struct row: the last of `count` neighbouring events in one chunk, with consecutive
// numbers and one time. The runs of a block have one actor, and no number is missing between them.
struct run_block {
    uint32_t count;
    struct row runs[RUN_BLOCK_RUNS_MAX]; // the newest first
};

static inline uint64_t run_first_number(const struct row *run)
{
    return run->number - (run->count - 1);
}

void row_key_of_block(struct row_key *key, struct bytes name, uint64_t number, uint16_t actor);
void row_key_of_producer(struct row_key *key, struct bytes name, struct bytes producer,
                         struct event_id id);
void row_key_of_single_key(struct row_key *key, struct bytes name, struct bytes hash);

// Returns the namespace in the key of a run or of a block of runs, or no bytes for another key.
struct bytes row_key_numbered_name(struct bytes key);

static inline struct bytes row_key_bytes(const struct row_key *key)
{
    return bytes_of(key->bytes, key->length);
}

// Writes the check at `end`, after the bytes from `begin` on. Returns the whole value.
struct bytes row_value_finish(struct bytes key, const uint8_t *begin, uint8_t *end);
// Verifies the check, and takes it off the value. ERR_CORRUPT.
int row_value_verify(struct bytes key, struct bytes *value) MUST_CHECK;

// The encoders return a view of `out`. The decoders fail with ERR_CORRUPT.
struct bytes row_encode(struct bytes key, const struct row *row, uint8_t out[ROW_VALUE_BYTES_MAX]);
int row_decode(struct bytes key, struct bytes value, struct row *row_out) MUST_CHECK;
struct bytes run_block_encode(struct bytes key, const struct run_block *block,
                              uint8_t out[RUN_BLOCK_BYTES_MAX]);
int run_block_decode(struct bytes key, struct bytes value, struct run_block *block) MUST_CHECK;
