// The ranges of keys that reads see: that of a family, and the limit of one iterator.

#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "storage/disk/disk_rocksdb_state.h"

#define READ_AHEAD_BYTES (256 * KIB) // per table that a scan has open

struct bytes stored_key(const struct rocksdb_disk *disk, unsigned family, struct bytes key,
                        uint8_t room[1 + DISK_KEY_BYTES_MAX])
{
    if (disk->has_write_log) {
        return key;
    }
    assert(key.length <= DISK_KEY_BYTES_MAX);
    room[0] = (uint8_t)family;
    if (key.length > 0) {
        memcpy(room + 1, key.data, key.length);
    }
    return bytes_of(room, 1 + key.length);
}

// The upper bound of family f is the prefix of the next one.
rocksdb_readoptions_t *read_options_new(const struct rocksdb_disk *disk, unsigned family,
                                        enum disk_read_pattern pattern)
{
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_verify_checksums(options, true);
    rocksdb_readoptions_set_background_purge_on_iterator_cleanup(options, true);
    // There are none. Looking for them, RocksDB 7.8 takes a table below the first level whose first
    // block or footer is damaged for the end of the family, and reports no error.
    rocksdb_readoptions_set_ignore_range_deletions(options, true);
    if (!disk->has_write_log) {
        rocksdb_readoptions_set_iterate_lower_bound(options, &disk->prefixes[family], 1);
        rocksdb_readoptions_set_iterate_upper_bound(options, &disk->prefixes[family + 1], 1);
    }
    switch (pattern) {
    case DISK_READ_POINT:
    case DISK_READ_RANGES:
        break;
    case DISK_READ_SCAN:
        rocksdb_readoptions_set_fill_cache(options, false);
        rocksdb_readoptions_set_readahead_size(options, READ_AHEAD_BYTES);
        break;
    }
    return options;
}

struct read_limit *read_limit_new(const struct rocksdb_disk *disk, unsigned family)
{
    struct read_limit *limit = malloc(sizeof *limit);
    if (limit) {
        limit->options = read_options_new(disk, family, DISK_READ_RANGES);
        read_limit_set(limit, disk, family, bytes_of("", 1));
    }
    return limit;
}

void read_limit_free(struct read_limit *limit)
{
    if (limit) {
        rocksdb_readoptions_destroy(limit->options);
        free(limit);
    }
}

void read_limit_set(struct read_limit *limit, const struct rocksdb_disk *disk, unsigned family,
                    struct bytes key)
{
    assert(limit && key.length > 0 && key.length <= DISK_KEY_BYTES_MAX);
    struct bytes stored = stored_key(disk, family, key, limit->key);
    memmove(limit->key, stored.data, stored.length);
    rocksdb_readoptions_set_iterate_upper_bound(limit->options, (const char *)limit->key,
                                                stored.length);
}
