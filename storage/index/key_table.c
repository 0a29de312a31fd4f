// Rows are appended to numbered pages ('r', number), which are never rewritten. A trie over the
// upper 48 bits of a key's hash finds the page. Its nodes ('h', level, prefix) are sorted lists of
// entries: hash (6), page (4). New entries are merged into the roots. A node that gets too large
// hands all its entries to its children, and stays as an empty node. So each write of the disk
// carries many entries, and an entry is rewritten a few times on each level.
//
// Pages are written before their count, the count before the entries, and children before their
// parent. A lookup reads from the root down, so it never misses an entry that is on its way. A
// crash can only leave an entry twice, or a second row for a key that is added again.
//
// The Bloom filter is not stored. After a start, each new key pays for reading one node into it,
// which costs less than the lookup without the filter did. Nodes are read level by level, so
// entries only move to nodes that are still to be read.

#include "storage/index/key_table.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "storage/index/internal.h"
#include "storage/index/row_tail.h"
#include "storage/index/run_search.h"

enum {
    HASH_BITS = 48,
    ROOT_BITS = 6,
    LEVEL_BITS = 3,
    LEVEL_MAX = (HASH_BITS - ROOT_BITS) / LEVEL_BITS,
    ENTRY_LENGTH = 10,
    NODE_ENTRIES_MAX = 512,
    NODE_KEY_LENGTH = 9,
    PAGE_KEY_LENGTH = 5,
    PAGE_BYTES_CLOSE = 3800,
    PAGE_FIELDS = 6,
    PAGE_ROW_BYTES_MAX = PAGE_FIELDS * VARINT_LENGTH_MAX + KEY_HASH_LENGTH + NAMESPACE_BYTES_MAX,
    FILTER_BLOCK_WORDS = 4,    // a key sets one bit in each word of its block
    FILTER_WORD_KEYS_MAX = 32, // a fuller filter would let most lookups through
    LOAD_NODES = 128,
    STATE_LENGTH = 20,
};

static const struct bytes STATE_KEY = {.data = (const uint8_t *)"keys", .length = 4};

struct trie_entry {
    uint64_t hash; // the upper HASH_BITS bits
    uint32_t page;
};

// Replaces the contents of `value`, and gives a view without the check. 0, DISK_NOT_FOUND, ERR_*.
static int get_value(struct index *index, unsigned family, struct bytes key, struct buffer *value,
                     struct bytes *view_out)
{
    buffer_clear(value);
    int result = disk_get(index->disk, family, key, value);
    if (result != 0) {
        return result;
    }
    *view_out = buffer_bytes(value);
    return row_value_verify(key, view_out);
}

static int look_for_single_rows(struct index *index)
{
    struct disk_iterator *rows;
    int err = disk_iterator_open(index->disk, INDEX_ROWS, DISK_READ_POINT, &rows);
    if (err) {
        return err;
    }
    disk_iterator_seek(rows, bytes_of_text("k"));
    index->rows.keys.has_single_rows =
        disk_iterator_is_valid(rows) && disk_iterator_key(rows).data[0] == 'k';
    err = disk_iterator_status(rows);
    disk_iterator_close(rows);
    return err;
}

int key_table_open(struct index *index)
{
    struct key_table *table = &index->rows.keys;
    key_table_close(table);
    uint64_t entries = index->memory_bytes_max / (16 * KIB);
    table->node_entries = entries < NODE_ENTRIES_MAX ? (uint32_t)entries + 2 : NODE_ENTRIES_MAX;
    table->seed = index->seed;
    size_t blocks = index->memory_bytes_max / 4 / (FILTER_BLOCK_WORDS * sizeof *table->filter) + 1;
    table->filter_words = blocks * FILTER_BLOCK_WORDS;
    table->filter = calloc(table->filter_words, sizeof *table->filter);
    if (!table->filter) {
        return ERR_MEMORY;
    }
    int result = look_for_single_rows(index);
    if (result != 0) {
        return result;
    }
    struct bytes state;
    result = get_value(index, INDEX_META, STATE_KEY, &index->scratch.value, &state);
    if (result == DISK_NOT_FOUND) {
        atomic_store(&table->is_filter_complete, true);
        return 0;
    }
    if (result != 0 || state.length != STATE_LENGTH) {
        return result != 0 ? result : ERR_CORRUPT;
    }
    table->seed = load_be64(state.data);
    table->keys_count = load_be64(state.data + 8);
    table->pages_count = load_be32(state.data + 16);
    return 0;
}

void key_table_close(struct key_table *table)
{
    free(table->filter);
    *table = (struct key_table){0};
}

static int put_state(struct index *index)
{
    const struct key_table *table = &index->rows.keys;
    uint8_t state[STATE_LENGTH + ROW_CHECK_LENGTH];
    store_be64(state, table->seed);
    store_be64(state + 8, table->keys_count);
    store_be32(state + 16, table->pages_count);
    return index_batch_put(index, INDEX_META, STATE_KEY,
                           row_value_finish(STATE_KEY, state, state + STATE_LENGTH));
}

uint64_t key_table_bytes(const struct key_table *table)
{
    return table->keys_count > 0 ? table->filter_words * sizeof *table->filter : 0;
}

uint64_t key_row_hash(const struct key_table *table, struct bytes name, const uint8_t *key)
{
    return hash64_keyed(bytes_of(key, KEY_HASH_LENGTH), hash64_keyed(name, table->seed));
}

// --- The filter --------------------------------------------------------------------------------

// Sorted hashes go through the filter from front to back.
static _Atomic uint64_t *filter_block(const struct key_table *table, uint64_t hash)
{
    uint64_t blocks = table->filter_words / FILTER_BLOCK_WORDS;
    return table->filter + ((hash >> (HASH_BITS - 32)) * blocks >> 32) * FILTER_BLOCK_WORDS;
}

static uint64_t filter_bit(uint64_t hash, unsigned word)
{
    return (uint64_t)1 << (hash >> 6 * word & 63);
}

static void filter_add(struct key_table *table, uint64_t hash)
{
    _Atomic uint64_t *block = filter_block(table, hash);
    for (unsigned i = 0; i < FILTER_BLOCK_WORDS; i++) {
        uint64_t word = atomic_load_explicit(&block[i], memory_order_relaxed);
        atomic_store_explicit(&block[i], word | filter_bit(hash, i), memory_order_relaxed);
    }
}

void key_table_prefetch(const struct key_table *table, uint64_t hash)
{
    if (atomic_load(&table->is_filter_complete)) {
        __builtin_prefetch(filter_block(table, hash >> (64 - HASH_BITS)));
    }
}

static bool filter_excludes(const struct key_table *table, uint64_t hash)
{
    if (!atomic_load(&table->is_filter_complete)) {
        return false;
    }
    const _Atomic uint64_t *block = filter_block(table, hash);
    for (unsigned i = 0; i < FILTER_BLOCK_WORDS; i++) {
        if (!(atomic_load_explicit(&block[i], memory_order_relaxed) & filter_bit(hash, i))) {
            return true;
        }
    }
    return false;
}

bool key_table_excludes(const struct key_table *table, uint64_t hash)
{
    return !table->has_single_rows && filter_excludes(table, hash >> (64 - HASH_BITS));
}

// --- Nodes -------------------------------------------------------------------------------------

// Numbers the nodes level by level.
static uint64_t node_of(uint64_t hash, unsigned level)
{
    return (uint64_t)level << HASH_BITS | hash >> (HASH_BITS - ROOT_BITS - level * LEVEL_BITS);
}

static struct bytes node_key(uint64_t node, uint8_t out[NODE_KEY_LENGTH])
{
    out[0] = 'h';
    store_be64(out + 1, node);
    return bytes_of(out, NODE_KEY_LENGTH);
}

static struct trie_entry entry_at(struct bytes entries, size_t i)
{
    const uint8_t *at = entries.data + i * ENTRY_LENGTH;
    return (struct trie_entry){.hash = load_be64(at) >> (64 - HASH_BITS),
                               .page = load_be32(at + 6)};
}

static void entry_store(uint8_t *out, struct trie_entry entry)
{
    store_be64(out, entry.hash << (64 - HASH_BITS));
    store_be32(out + 6, entry.page);
}

static size_t entries_count(struct bytes entries)
{
    return entries.length / ENTRY_LENGTH;
}

// How many of the sorted entries have a lower hash.
static size_t entries_below(struct bytes entries, uint64_t hash)
{
    size_t low = 0;
    for (size_t high = entries_count(entries); low < high;) {
        size_t middle = low + (high - low) / 2;
        if (entry_at(entries, middle).hash < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

// The buffer keeps room for a check.
static int entries_merge(struct bytes old, struct bytes added, struct buffer *merged)
{
    if (buffer_reserve(merged, old.length + added.length + ROW_CHECK_LENGTH)) {
        return ERR_MEMORY;
    }
    uint8_t *out = merged->data;
    size_t taken = 0;
    for (size_t i = 0; i < entries_count(added); i++, out += ENTRY_LENGTH) {
        struct trie_entry entry = entry_at(added, i);
        for (; taken < entries_count(old) && entry_at(old, taken).hash <= entry.hash; taken++) {
            memcpy(out, old.data + taken * ENTRY_LENGTH, ENTRY_LENGTH);
            out += ENTRY_LENGTH;
        }
        entry_store(out, entry);
    }
    size_t rest = (entries_count(old) - taken) * ENTRY_LENGTH;
    if (rest > 0) {
        memcpy(out, old.data + taken * ENTRY_LENGTH, rest);
    }
    merged->length = (size_t)(out - merged->data) + rest;
    return 0;
}

// Nodes fill at the same pace. Their limits differ, so that they do not all overflow at once.
static size_t node_limit(const struct key_table *table, uint64_t node)
{
    return table->node_entries / 2 + (node * 0x9e3779b97f4a7c15 >> 32) % table->node_entries;
}

static int add_to_level(struct index *index, unsigned level, struct bytes entries);

// Recurses through at most LEVEL_MAX levels.
static int add_to_node(struct index *index, unsigned level, struct bytes entries)
{
    uint8_t room[NODE_KEY_LENGTH];
    uint64_t node = node_of(entry_at(entries, 0).hash, level);
    struct bytes key = node_key(node, room);
    struct bytes old = {0};
    struct buffer merged = {0};
    int result = get_value(index, INDEX_ROWS, key, &index->scratch.value, &old);
    if (result >= 0) {
        result = entries_merge(old, entries, &merged);
    }
    if (result == 0 && level < LEVEL_MAX &&
        entries_count(buffer_bytes(&merged)) > node_limit(&index->rows.keys, node)) {
        result = add_to_level(index, level + 1, buffer_bytes(&merged));
        merged.length = 0;
    }
    if (result == 0) {
        struct bytes value = row_value_finish(key, merged.data, merged.data + merged.length);
        result = index_batch_put(index, INDEX_ROWS, key, value);
    }
    buffer_deinit(&merged);
    return result;
}

static int add_to_level(struct index *index, unsigned level, struct bytes entries)
{
    uint64_t below_prefix = ((uint64_t)1 << (HASH_BITS - ROOT_BITS - level * LEVEL_BITS)) - 1;
    while (entries_count(entries) > 0) {
        uint64_t next_node_hash = (entry_at(entries, 0).hash | below_prefix) + 1;
        size_t length = entries_below(entries, next_node_hash) * ENTRY_LENGTH;
        int err = add_to_node(index, level, bytes_of(entries.data, length));
        if (err) {
            return err;
        }
        entries = bytes_of(entries.data + length, entries.length - length);
    }
    return 0;
}

// A radix sort with an even number of passes, so that the result ends up in `entries`.
static int entries_sort(struct buffer *entries)
{
    uint8_t *from = entries->data;
    uint8_t *spare = malloc(entries->length);
    uint8_t *to = spare;
    if (!spare) {
        return ERR_MEMORY;
    }
    for (unsigned digit = HASH_BITS / 8; digit-- > 0;) {
        size_t starts[UINT8_MAX + 2] = {0};
        for (size_t at = 0; at < entries->length; at += ENTRY_LENGTH) {
            starts[from[at + digit] + 1] += ENTRY_LENGTH;
        }
        for (unsigned i = 1; i <= UINT8_MAX; i++) {
            starts[i] += starts[i - 1];
        }
        for (size_t at = 0; at < entries->length; at += ENTRY_LENGTH) {
            size_t *start = &starts[from[at + digit]];
            memcpy(to + *start, from + at, ENTRY_LENGTH);
            *start += ENTRY_LENGTH;
        }
        uint8_t *sorted = to;
        to = from;
        from = sorted;
    }
    assert(from == entries->data);
    free(spare);
    return 0;
}

static int load_nodes(struct key_table *table, struct disk_iterator *nodes)
{
    uint8_t room[NODE_KEY_LENGTH];
    disk_iterator_seek(nodes, node_key(table->unloaded_node, room));
    for (unsigned i = 0; disk_iterator_is_valid(nodes); i++, disk_iterator_next(nodes)) {
        struct bytes key = disk_iterator_key(nodes);
        struct bytes entries = disk_iterator_value(nodes);
        if (row_value_verify(key, &entries)) {
            return ERR_CORRUPT;
        }
        if (key.length != NODE_KEY_LENGTH || key.data[0] != 'h') {
            break;
        }
        if (i == LOAD_NODES) {
            table->unloaded_node = load_be64(key.data + 1);
            return 0;
        }
        for (size_t k = 0; k < entries_count(entries); k++) {
            filter_add(table, entry_at(entries, k).hash);
        }
    }
    int err = disk_iterator_status(nodes);
    atomic_store(&table->is_filter_complete, err == 0);
    return err;
}

int key_table_load_filter(struct index *index)
{
    struct key_table *table = &index->rows.keys;
    if (atomic_load(&table->is_filter_complete) || table->loads_due < LOAD_NODES ||
        table->keys_count > table->filter_words * FILTER_WORD_KEYS_MAX) {
        return 0;
    }
    table->loads_due -= LOAD_NODES;
    struct disk_iterator *nodes;
    int err = disk_iterator_open(index->disk, INDEX_ROWS, DISK_READ_SCAN, &nodes);
    if (err) {
        return err;
    }
    err = load_nodes(table, nodes);
    disk_iterator_close(nodes);
    return err;
}

// --- Pages -------------------------------------------------------------------------------------

static struct bytes page_key(uint32_t page, uint8_t out[PAGE_KEY_LENGTH])
{
    out[0] = 'r';
    store_be32(out + 1, page);
    return bytes_of(out, PAGE_KEY_LENGTH);
}

static uint8_t *page_row_put(uint8_t *at, const struct key_row *key, const struct row *before)
{
    const struct row *row = &key->row;
    const uint64_t fields[PAGE_FIELDS] = {row->id.counter - before->id.counter,
                                          (uint16_t)(row->id.actor - before->id.actor),
                                          zigzag((int64_t)(row->time_ms - before->time_ms)),
                                          row->number,
                                          row->count,
                                          key->name.length};
    for (size_t i = 0; i < PAGE_FIELDS; i++) {
        at = varint_put(at, fields[i]);
    }
    memcpy(at, key->name.data, key->name.length);
    memcpy(at + key->name.length, key->key, KEY_HASH_LENGTH);
    return at + key->name.length + KEY_HASH_LENGTH;
}

// `key` holds the previous row of the page, and is zeroed before the first.
static bool page_row_take(const uint8_t **at, const uint8_t *end, struct key_row *key)
{
    uint64_t fields[PAGE_FIELDS];
    for (size_t i = 0; i < PAGE_FIELDS; i++) {
        if (!varint_take(at, end, &fields[i])) {
            return false;
        }
    }
    if (fields[5] > NAMESPACE_BYTES_MAX || fields[5] + KEY_HASH_LENGTH > (size_t)(end - *at)) {
        return false;
    }
    key->row.id.counter += fields[0];
    key->row.id.actor = (uint16_t)(key->row.id.actor + fields[1]);
    key->row.time_ms += (uint64_t)zigzag_inverse(fields[2]);
    key->row.number = fields[3];
    key->row.count = (uint32_t)fields[4];
    key->name = bytes_of(*at, fields[5]);
    key->key = *at + key->name.length;
    *at = key->key + KEY_HASH_LENGTH;
    return true;
}

// Appends an entry for each row.
static int put_pages(struct index *index, const struct row_tail *tail, struct buffer *entries)
{
    struct key_table *table = &index->rows.keys;
    uint8_t page[PAGE_BYTES_CLOSE + PAGE_ROW_BYTES_MAX + ROW_CHECK_LENGTH];
    uint32_t position = 0;
    struct key_row key;
    bool has_key = row_tail_next_key(tail, &position, &key);
    while (has_key) {
        if (table->pages_count == UINT32_MAX) {
            return ERR_LIMIT;
        }
        struct row before = {0};
        uint8_t *at = page;
        while (has_key && at < page + PAGE_BYTES_CLOSE) {
            uint8_t entry[ENTRY_LENGTH];
            entry_store(entry,
                        (struct trie_entry){key.hash >> (64 - HASH_BITS), table->pages_count});
            if (buffer_append(entries, bytes_of(entry, sizeof entry))) {
                return ERR_MEMORY;
            }
            at = page_row_put(at, &key, &before);
            before = key.row;
            has_key = row_tail_next_key(tail, &position, &key);
        }
        uint8_t room[PAGE_KEY_LENGTH];
        struct bytes stored_key = page_key(table->pages_count++, room);
        int err =
            index_batch_put(index, INDEX_ROWS, stored_key, row_value_finish(stored_key, page, at));
        if (err) {
            return err;
        }
    }
    return 0;
}

static int put_entries(struct index *index, struct buffer *entries)
{
    struct key_table *table = &index->rows.keys;
    size_t count = entries_count(buffer_bytes(entries));
    if (entries_sort(entries)) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < count; i++) {
        filter_add(table, entry_at(buffer_bytes(entries), i).hash);
    }
    table->keys_count += count;
    int err = put_state(index);
    return err ? err : add_to_level(index, 0, buffer_bytes(entries));
}

int key_table_put(struct index *index, const struct row_tail *tail)
{
    struct buffer entries = {0};
    int err = put_pages(index, tail, &entries);
    if (!err && entries.length > 0) {
        err = put_entries(index, &entries);
    }
    buffer_deinit(&entries);
    return err;
}

// --- Lookups -----------------------------------------------------------------------------------

struct key_search {
    struct index *index;
    struct key_row *key;
    const struct row_reader *reader;
    struct buffer node;
    struct buffer page;
    bool is_found;
    uint32_t found_page;
};

static int search_page(struct key_search *search, uint32_t page)
{
    uint8_t room[PAGE_KEY_LENGTH];
    struct bytes rows;
    int result = get_value(search->index, INDEX_ROWS, page_key(page, room), &search->page, &rows);
    if (result != 0) {
        return result == DISK_NOT_FOUND ? ERR_CORRUPT : result;
    }
    struct key_row stored = {0};
    for (const uint8_t *at = rows.data; at < rows.data + rows.length;) {
        if (!page_row_take(&at, rows.data + rows.length, &stored)) {
            return ERR_CORRUPT;
        }
        if (memcmp(stored.key, search->key->key, KEY_HASH_LENGTH) == 0 &&
            bytes_equal(stored.name, search->key->name) &&
            key_row_accepts(search->key, search->reader, &stored.row)) {
            search->key->row = stored.row;
            search->is_found = true;
            search->found_page = page;
        }
    }
    return 0;
}

// A key that is used again whenever it was forgotten has many entries. The newest come last, and
// the first row that is found saves reading the pages of all older ones.
static int search_node(struct key_search *search, uint64_t hash, unsigned level)
{
    uint8_t room[NODE_KEY_LENGTH];
    struct bytes entries;
    int result = get_value(search->index, INDEX_ROWS, node_key(node_of(hash, level), room),
                           &search->node, &entries);
    if (result != 0) {
        return result;
    }
    size_t first = entries_below(entries, hash);
    for (size_t i = entries_below(entries, hash + 1); i-- > first && result == 0;) {
        uint32_t page = entry_at(entries, i).page;
        if (!search->is_found || page > search->found_page) {
            result = search_page(search, page);
        }
    }
    return result;
}

static int search_trie(struct key_search *search)
{
    uint64_t hash = search->key->hash >> (64 - HASH_BITS);
    if (filter_excludes(&search->index->rows.keys, hash)) {
        return 0;
    }
    int result = 0;
    for (unsigned level = 0; level <= LEVEL_MAX && result == 0; level++) {
        result = search_node(search, hash, level);
    }
    return result == DISK_NOT_FOUND ? 0 : result;
}

static int search_single_rows(struct key_search *search)
{
    struct row_key key;
    row_key_of_single_key(&key, search->key->name, bytes_of(search->key->key, KEY_HASH_LENGTH));
    buffer_clear(&search->page);
    int result = disk_get(search->index->disk, INDEX_ROWS, row_key_bytes(&key), &search->page);
    if (result != 0) {
        return result == DISK_NOT_FOUND ? 0 : result;
    }
    result = row_decode(row_key_bytes(&key), buffer_bytes(&search->page), &search->key->row);
    search->is_found = result == 0 && row_reader_sees(search->reader, &search->key->row);
    return result;
}

int key_table_find(const struct row_reader *reader, struct key_row *key)
{
    if (reader->tail && row_tail_find_key(reader->tail, key, reader)) {
        return 0;
    }
    struct index *index = reader->index;
    struct key_search search = {.index = index, .key = key, .reader = reader};
    int err = search_trie(&search);
    if (!err && !search.is_found && index->rows.keys.has_single_rows) {
        err = search_single_rows(&search);
    }
    buffer_deinit(&search.node);
    buffer_deinit(&search.page);
    if (err) {
        return err;
    }
    return search.is_found ? 0 : KEY_NOT_FOUND;
}
