// The rows of idempotency keys on the index's disk. Keys are random and nearly never found, so they
// are written in pages, and a filter in memory answers most lookups.
#pragma once

#include <stdatomic.h>

#include "storage/row_lookup.h"

struct index;
struct row_reader;
struct row_tail;

enum { KEY_ROWS_IGNORED_MAX = 4 };

struct key_row {
    struct bytes name;
    const uint8_t *key; // the result of key_hash
    uint64_t hash;      // the result of key_row_hash
    struct row row;
    const struct event_id *ignored; // a search passes over the rows of these events
    uint32_t ignored_count;
};

// Readers use `seed`, `has_single_rows` and the filter, which are replaced only while the index is
// emptied.
struct key_table {
    uint64_t seed;
    bool has_single_rows; // see row_format.h
    uint64_t keys_count;
    uint32_t pages_count;
    uint32_t node_entries; // a node holds about so many at most
    _Atomic uint64_t *filter;
    size_t filter_words;
    atomic_bool is_filter_complete;
    uint64_t unloaded_node; // the filter has the entries of the nodes before this one
    uint64_t loads_due;     // nodes that key_table_load_filter may read
};

// Reads the table's state from the disk, and begins with an empty filter. No reader may be open.
// ERR_MEMORY, ERR_IO, ERR_CORRUPT.
int key_table_open(struct index *index) MUST_CHECK;
void key_table_close(struct key_table *table); // it can be opened again

uint64_t key_table_bytes(const struct key_table *table); // of memory
uint64_t key_row_hash(const struct key_table *table, struct bytes name, const uint8_t *key);

// Puts the keys of the tail into the index's batch, which must be written before the next call of
// any function here. The errors of key_table_open, and ERR_LIMIT.
int key_table_put(struct index *index, const struct row_tail *tail) MUST_CHECK;

// Reads some of the stored keys into the filter, if it lacks any. The errors of key_table_open.
int key_table_load_filter(struct index *index) MUST_CHECK;

void key_table_prefetch(const struct key_table *table, uint64_t hash); // any thread

// Whether the memory alone shows that the table lacks the key. Any thread.
bool key_table_excludes(const struct key_table *table, uint64_t hash);

// Any thread. Sets key->row to the last row of the key in the tail or the table that
// key_row_accepts. Returns 0,
// KEY_NOT_FOUND or an error of key_table_open.
enum { KEY_NOT_FOUND = 1 };
int key_table_find(const struct row_reader *reader, struct key_row *key) MUST_CHECK;
