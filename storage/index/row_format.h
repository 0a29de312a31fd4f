// The keys and values of rows in the family INDEX_ROWS.
//
// A key begins with its kind (1 byte), the length of the namespace (2) and the namespace. Then:
//   'n'  the number of a run's last event (8), inverted
//   'p'  the length of a producer's name (1), the name, and the id of the request's last event
//        (counter 8, actor 2), inverted
//   'k'  the hash of a key
// Inverting puts the newest row first, where one forward seek finds it. A key is stored only once,
// so its row needs no id, and the disk's bloom filters answer for a key that does not exist.
//
// A value is a struct row as varints, and 4 bytes of a hash over key and value.
#pragma once

#include "proto/base/limits.h"
#include "storage/index/varint.h"
#include "storage/row_lookup.h"

enum {
    ROW_KEY_BYTES_MAX = 3 + NAMESPACE_BYTES_MAX + 1 + PRODUCER_BYTES_MAX + EVENT_ID_KEY_LENGTH,
    ROW_VALUE_BYTES_MAX = 7 * VARINT_LENGTH_MAX + 4,
};

struct row_key {
    size_t length;
    size_t prefix_length; // shared by the namespace's numbers, or by the producer's rows
    uint8_t bytes[ROW_KEY_BYTES_MAX];
};

void row_key_of_number(struct row_key *key, struct bytes name, uint64_t number);
void row_key_of_producer(struct row_key *key, struct bytes name, enum producer_kind kind,
                         struct bytes producer, struct event_id id);

static inline struct bytes row_key_bytes(const struct row_key *key)
{
    return bytes_of(key->bytes, key->length);
}

// In a row of numbers, `count` is the length of the run. Returns a view of `out`.
struct bytes row_encode(struct bytes key, const struct row *row, uint8_t out[ROW_VALUE_BYTES_MAX]);
int row_decode(struct bytes key, struct bytes value, struct row *row_out) MUST_CHECK; // ERR_CORRUPT
