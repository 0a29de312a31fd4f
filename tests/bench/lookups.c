// Only RocksDB's part of loading a stream: lookups LOG_DIRECTORY EVENTS SECONDS. Prints the loads
// per second. A load fetches EVENTS chunks that lie far apart, in one batch, and does not look at
// them. The log is opened read-only, and all of it is in the block cache.
#define _GNU_SOURCE
#include <rocksdb/c.h>
#include <string.h>

#include "tests/bench/sockets.h"

enum { KEY_LENGTH = 10, CHUNKS_MAX = 1 << 20, BATCH_MAX = 1000, CACHE_BYTES = 1 << 30 };

struct log {
    rocksdb_t *database;
    rocksdb_column_family_handle_t *chunks;
    rocksdb_readoptions_t *reading;
    size_t keys_count;
    char keys[CHUNKS_MAX][KEY_LENGTH];
};

static void open_log(struct log *log, const char *path)
{
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_block_based_options_set_block_cache(table, rocksdb_cache_create_lru(CACHE_BYTES));
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_options_set_block_based_table_factory(options, table);
    rocksdb_column_family_handle_t *families[2];
    char *error = NULL;
    log->database = rocksdb_open_for_read_only_column_families(
        options, path, 2, (const char *[]){"default", "chunks"},
        (const rocksdb_options_t *[]){options, options}, families, 0, &error);
    require(!error, error);
    log->chunks = families[1];
    log->reading = rocksdb_readoptions_create();
}

// This also fills the cache.
static void collect_keys(struct log *log)
{
    rocksdb_iterator_t *chunks =
        rocksdb_create_iterator_cf(log->database, log->reading, log->chunks);
    for (rocksdb_iter_seek_to_first(chunks); rocksdb_iter_valid(chunks);
         rocksdb_iter_next(chunks)) {
        size_t length;
        const char *key = rocksdb_iter_key(chunks, &length);
        require(length == KEY_LENGTH && log->keys_count < CHUNKS_MAX, "the log is not as expected");
        memcpy(log->keys[log->keys_count++], key, KEY_LENGTH);
    }
    rocksdb_iter_destroy(chunks);
}

static void load(const struct log *log, unsigned stream, size_t events)
{
    const char *keys[BATCH_MAX];
    size_t lengths[BATCH_MAX];
    rocksdb_pinnableslice_t *values[BATCH_MAX];
    char *errors[BATCH_MAX];
    const size_t distance = log->keys_count / events;
    for (size_t i = 0; i < events; i++) {
        keys[i] = log->keys[i * distance + stream % distance];
        lengths[i] = KEY_LENGTH;
    }
    rocksdb_batched_multi_get_cf(log->database, log->reading, log->chunks, events, keys, lengths,
                                 values, errors, true);
    for (size_t i = 0; i < events; i++) {
        require(values[i] != NULL, "cannot read a chunk");
        rocksdb_pinnableslice_destroy(values[i]);
    }
}

int main(int argc, char **argv)
{
    static struct log log;
    require(argc == 4, "usage: lookups LOG_DIRECTORY EVENTS SECONDS");
    const size_t events = strtoul(argv[2], NULL, 10);
    open_log(&log, argv[1]);
    collect_keys(&log);
    require(events > 0 && events <= BATCH_MAX && events <= log.keys_count, "too many events");
    const double begin_us = now_us();
    long loads = 0;
    for (; now_us() < begin_us + strtod(argv[3], NULL) * 1e6; loads++) {
        load(&log, scatter(loads), events);
    }
    printf("%.0f\n", (double)loads / (now_us() - begin_us) * 1e6);
    return 0;
}
