// The disk over RocksDB 7.8: what it does once it is open (disk_rocksdb_open.c). A disk with a log
// of writes (the log) has a column family per family and is durable by that log. A disk without one
// (the index) is durable by flushing memtables alone, and there the C API can flush one column
// family at a time only, even with atomic_flush; so its families share one column family and are
// told apart by the first byte of the key: one memtable, one flush, and a crash always goes back to
// a prefix of the batches.
//
// After a failed write or sync nothing is tried again: the outcome is unknown, and RocksDB, as
// Debian builds it, aborts the process when a file is used after it has failed.
#include <assert.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "proto/base/limits.h"
#include "storage/disk/disk_rocksdb_state.h"

#define BATCH_BYTES_KEPT (8 * MIB) // a larger batch gives its memory back when cleared

struct rocksdb_batch {
    struct disk_batch batch;
    rocksdb_writebatch_t *inner;
};

struct rocksdb_disk_iterator {
    struct disk_iterator iterator;
    rocksdb_iterator_t *inner;
    unsigned family;
    struct read_limit *limit; // only with DISK_READ_RANGES
};

static struct rocksdb_disk *disk_of(const struct disk *disk)
{
    return (struct rocksdb_disk *)(uintptr_t)disk;
}

static rocksdb_column_family_handle_t *column_of(const struct rocksdb_disk *disk, unsigned family)
{
    assert(family < disk->families_count);
    return disk->columns[disk->has_write_log ? family + 1 : 0];
}

// By default RocksDB counts every key comparison in thread-local storage, which is slow in a shared
// library. Nothing reads these counters. The setting applies only to the calling thread.
static void disable_perf_counters(void)
{
    rocksdb_set_perf_level(rocksdb_disable);
}

static int error_take(struct rocksdb_disk *disk, char *message)
{
    if (!message) {
        return 0;
    }
    int result = rocksdb_error_of(message);
    if (result == ERR_CORRUPT) {
        health_note(disk, message);
    }
    rocksdb_free(message);
    return result;
}

// --- Batches and writing

static struct disk_batch *batch_new(struct disk *disk)
{
    struct rocksdb_batch *batch = malloc(sizeof *batch);
    if (!batch) {
        return NULL;
    }
    *batch = (struct rocksdb_batch){.batch.disk = disk, .inner = rocksdb_writebatch_create()};
    return &batch->batch;
}

static void batch_free(struct disk_batch *base)
{
    struct rocksdb_batch *batch = (struct rocksdb_batch *)base;
    rocksdb_writebatch_destroy(batch->inner);
    free(batch);
}

static size_t batch_bytes(const struct disk_batch *base)
{
    size_t length;
    rocksdb_writebatch_data(((const struct rocksdb_batch *)base)->inner, &length);
    return length;
}

static void batch_clear(struct disk_batch *base)
{
    struct rocksdb_batch *batch = (struct rocksdb_batch *)base;
    if (batch_bytes(base) > BATCH_BYTES_KEPT) {
        rocksdb_writebatch_destroy(batch->inner);
        batch->inner = rocksdb_writebatch_create();
    } else {
        rocksdb_writebatch_clear(batch->inner);
    }
}

static void batch_put(struct disk_batch *base, unsigned family, struct bytes key,
                      struct bytes value)
{
    struct rocksdb_disk *disk = disk_of(base->disk);
    rocksdb_writebatch_t *inner = ((struct rocksdb_batch *)base)->inner;
    const char *key_data = (const char *)key.data;
    const char *value_data = value.length > 0 ? (const char *)value.data : "";
    if (disk->has_write_log) {
        rocksdb_writebatch_put_cf(inner, column_of(disk, family), key_data, key.length, value_data,
                                  value.length);
    } else {
        rocksdb_writebatch_putv_cf(inner, column_of(disk, family), 2,
                                   (const char *[]){&disk->prefixes[family], key_data},
                                   (size_t[]){1, key.length}, 1, &value_data, &value.length);
    }
}

static void batch_delete(struct disk_batch *base, unsigned family, struct bytes key)
{
    struct rocksdb_disk *disk = disk_of(base->disk);
    rocksdb_writebatch_t *inner = ((struct rocksdb_batch *)base)->inner;
    const char *key_data = (const char *)key.data;
    if (disk->has_write_log) {
        rocksdb_writebatch_delete_cf(inner, column_of(disk, family), key_data, key.length);
    } else {
        rocksdb_writebatch_deletev_cf(inner, column_of(disk, family), 2,
                                      (const char *[]){&disk->prefixes[family], key_data},
                                      (size_t[]){1, key.length});
    }
}

// Whatever RocksDB calls it, a write that failed is an IO error of unknown outcome.
static int settle_write(struct rocksdb_disk *disk, char *message)
{
    if (!message) {
        return 0;
    }
    rocksdb_free(message);
    atomic_store(&disk->has_failed, true);
    return ERR_IO;
}

static int write_with(struct rocksdb_disk *disk, const rocksdb_writeoptions_t *options,
                      struct disk_batch *batch)
{
    if (atomic_load(&disk->has_failed)) {
        return ERR_IO;
    }
    char *message = NULL;
    disable_perf_counters();
    rocksdb_write(disk->db, options, ((struct rocksdb_batch *)batch)->inner, &message);
    return settle_write(disk, message);
}

// Every write to a write-ahead log is synced. Unsynced pages reach the disk in any order, so a
// power failure could otherwise tear one write and keep the next, which a start cannot tell from
// damage. RocksDB begins a write only when the sync of the one before has returned.
static int write_to_log(struct rocksdb_disk *disk, struct disk_batch *batch)
{
    pthread_rwlock_rdlock(&disk->write_lock);
    int result = write_with(disk, disk->synced_options, batch);
    pthread_rwlock_unlock(&disk->write_lock);
    return result;
}

static int disk_rocksdb_write(struct disk *base, struct disk_batch *batch)
{
    struct rocksdb_disk *disk = disk_of(base);
    return disk->has_write_log ? write_to_log(disk, batch)
                               : write_with(disk, disk->write_options, batch);
}

// One call instead of two: 6 - 21 % less time for a commit of one chunk.
static int disk_rocksdb_write_synced(struct disk *base, struct disk_batch *batch)
{
    struct rocksdb_disk *disk = disk_of(base);
    if (!disk->has_write_log) {
        return ERR_UNSUPPORTED;
    }
    write_log_space_prepare(&disk->space, disk->directory_fd, &disk->write_lock,
                            batch_bytes(batch));
    return write_to_log(disk, batch);
}

static int disk_rocksdb_flush(struct disk *base)
{
    struct rocksdb_disk *disk = disk_of(base);
    if (atomic_load(&disk->has_failed)) {
        return ERR_IO;
    }
    char *message = NULL;
    for (unsigned column = 0; column < disk->columns_count && !message; column++) {
        rocksdb_flush_cf(disk->db, disk->flush_options, disk->columns[column], &message);
    }
    return settle_write(disk, message);
}

static int disk_rocksdb_sync(struct disk *base)
{
    struct rocksdb_disk *disk = disk_of(base);
    if (!disk->has_write_log) {
        return disk_rocksdb_flush(base);
    }
    if (atomic_load(&disk->has_failed)) {
        return ERR_IO;
    }
    char *message = NULL;
    rocksdb_flush_wal(disk->db, true, &message);
    return settle_write(disk, message);
}

static int disk_rocksdb_write_and_unlock(struct disk *base, struct disk_batch *batch,
                                         pthread_rwlock_t *lock)
{
    struct rocksdb_disk *disk = disk_of(base);
    pthread_rwlock_wrlock(&disk->write_lock);
    int result = write_with(disk, disk->write_options, batch);
    pthread_rwlock_unlock(lock);
    if (result == 0 && disk->has_write_log) {
        result = disk_rocksdb_sync(base);
    }
    pthread_rwlock_unlock(&disk->write_lock);
    return result;
}

// --- Reading

static int disk_rocksdb_get(struct disk *base, unsigned family, struct bytes key,
                            struct buffer *value)
{
    struct rocksdb_disk *disk = disk_of(base);
    uint8_t room[1 + DISK_KEY_BYTES_MAX];
    struct bytes stored = stored_key(disk, family, key, room);
    char *message = NULL;
    if (!disk->db) {
        return ERR_IO;
    }
    disable_perf_counters();
    rocksdb_pinnableslice_t *found = rocksdb_get_pinned_cf(
        disk->db, disk->read_options[family][DISK_READ_POINT], column_of(disk, family),
        (const char *)stored.data, stored.length, &message);
    if (message) {
        return error_take(disk, message);
    }
    if (!found) {
        return DISK_NOT_FOUND;
    }
    size_t length;
    const char *data = rocksdb_pinnableslice_value(found, &length);
    int result = buffer_append(value, bytes_of(data, length));
    rocksdb_pinnableslice_destroy(found);
    return result;
}

static int iterator_open(struct disk *base, unsigned family, enum disk_read_pattern pattern,
                         struct disk_iterator **iterator_out)
{
    struct rocksdb_disk *disk = disk_of(base);
    if (!disk->db) {
        return ERR_IO;
    }
    struct rocksdb_disk_iterator *iterator = malloc(sizeof *iterator);
    struct read_limit *limit = pattern == DISK_READ_RANGES ? read_limit_new(disk, family) : NULL;
    if (!iterator || (!limit && pattern == DISK_READ_RANGES)) {
        free(iterator);
        read_limit_free(limit);
        return ERR_MEMORY;
    }
    disable_perf_counters();
    rocksdb_readoptions_t *options = limit ? limit->options : disk->read_options[family][pattern];
    rocksdb_iterator_t *inner =
        rocksdb_create_iterator_cf(disk->db, options, column_of(disk, family));
    *iterator = (struct rocksdb_disk_iterator){{base}, inner, family, limit};
    *iterator_out = &iterator->iterator;
    return 0;
}

static void iterator_close(struct disk_iterator *base)
{
    struct rocksdb_disk_iterator *iterator = (struct rocksdb_disk_iterator *)base;
    rocksdb_iter_destroy(iterator->inner);
    read_limit_free(iterator->limit);
    free(iterator);
}

static void iterator_set_limit(struct disk_iterator *base, struct bytes key)
{
    struct rocksdb_disk_iterator *iterator = (struct rocksdb_disk_iterator *)base;
    read_limit_set(iterator->limit, disk_of(base->disk), iterator->family, key);
}

static void iterator_seek(struct disk_iterator *base, struct bytes key)
{
    struct rocksdb_disk_iterator *iterator = (struct rocksdb_disk_iterator *)base;
    uint8_t room[1 + DISK_KEY_BYTES_MAX];
    struct bytes stored = stored_key(disk_of(base->disk), iterator->family, key, room);
    rocksdb_iter_seek(iterator->inner, (const char *)stored.data, stored.length);
}

static void iterator_seek_for_prev(struct disk_iterator *base, struct bytes key)
{
    struct rocksdb_disk_iterator *iterator = (struct rocksdb_disk_iterator *)base;
    uint8_t room[1 + DISK_KEY_BYTES_MAX];
    struct bytes stored = stored_key(disk_of(base->disk), iterator->family, key, room);
    rocksdb_iter_seek_for_prev(iterator->inner, (const char *)stored.data, stored.length);
}

static void iterator_seek_to_last(struct disk_iterator *base)
{
    rocksdb_iter_seek_to_last(((struct rocksdb_disk_iterator *)base)->inner);
}

static void iterator_next(struct disk_iterator *base)
{
    rocksdb_iter_next(((struct rocksdb_disk_iterator *)base)->inner);
}

static void iterator_previous(struct disk_iterator *base)
{
    rocksdb_iter_prev(((struct rocksdb_disk_iterator *)base)->inner);
}

static bool iterator_is_valid(const struct disk_iterator *base)
{
    return rocksdb_iter_valid(((const struct rocksdb_disk_iterator *)base)->inner);
}

static struct bytes iterator_key(const struct disk_iterator *base)
{
    size_t prefix_length = disk_of(base->disk)->has_write_log ? 0 : 1;
    size_t length;
    const char *data =
        rocksdb_iter_key(((const struct rocksdb_disk_iterator *)base)->inner, &length);
    assert(length >= prefix_length);
    return bytes_of(data + prefix_length, length - prefix_length);
}

static struct bytes iterator_value(const struct disk_iterator *base)
{
    size_t length;
    const char *data =
        rocksdb_iter_value(((const struct rocksdb_disk_iterator *)base)->inner, &length);
    return bytes_of(data, length);
}

static int iterator_status(const struct disk_iterator *base)
{
    char *message = NULL;
    rocksdb_iter_get_error(((const struct rocksdb_disk_iterator *)base)->inner, &message);
    return error_take(disk_of(base->disk), message);
}

// --- The rest

// The sum for a large directory is reused for a millisecond per file. So the time spent here does
// not grow with the number of files, however often the status is requested.
static uint64_t used_bytes(struct disk *base)
{
    enum { FRESH_FILES_MAX = 256 };
    struct rocksdb_disk *disk = disk_of(base);
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    uint64_t now_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    if (now_ms < atomic_load(&disk->used_until_ms)) {
        return atomic_load(&disk->used_bytes);
    }
    DIR *directory = opendir(disk->path);
    uint64_t used = 0;
    uint64_t files = 0;
    for (struct dirent *entry; directory && (entry = readdir(directory)) != NULL;) {
        struct stat status;
        if (fstatat(dirfd(directory), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0) {
            used += (uint64_t)status.st_blocks * 512;
            files++;
        }
    }
    if (directory) {
        closedir(directory);
    }
    atomic_store(&disk->used_bytes, used);
    atomic_store(&disk->used_until_ms, files > FRESH_FILES_MAX ? now_ms + files : 0);
    return used;
}

static uint64_t free_bytes(struct disk *base)
{
    struct statvfs status;
    if (fstatvfs(disk_of(base)->directory_fd, &status) != 0) {
        return 0;
    }
    return (uint64_t)status.f_bavail * status.f_frsize;
}

static uint64_t memory_bytes(struct disk *base)
{
    struct rocksdb_disk *disk = disk_of(base);
    uint64_t total = rocksdb_cache_get_usage(disk->cache);
    for (unsigned column = 0; disk->db && column < disk->columns_count; column++) {
        static const char *const NAMES[] = {"rocksdb.cur-size-all-mem-tables",
                                            "rocksdb.estimate-table-readers-mem"};
        for (size_t i = 0; i < sizeof NAMES / sizeof NAMES[0]; i++) {
            uint64_t bytes = 0;
            if (rocksdb_property_int_cf(disk->db, disk->columns[column], NAMES[i], &bytes) == 0) {
                total += bytes;
            }
        }
    }
    return total;
}

void database_close(struct rocksdb_disk *disk)
{
    atomic_store(&disk->used_until_ms, 0);
    for (unsigned column = 0; column < disk->columns_count; column++) {
        if (disk->columns[column]) {
            rocksdb_column_family_handle_destroy(disk->columns[column]);
            disk->columns[column] = NULL;
        }
    }
    if (disk->db) {
        rocksdb_close(disk->db);
        disk->db = NULL;
    }
}

static void disk_rocksdb_close(struct disk *base)
{
    struct rocksdb_disk *disk = disk_of(base);
    health_stop(disk);
    database_close(disk);
    for (unsigned family = 0; family < disk->families_count; family++) {
        rocksdb_readoptions_destroy(disk->read_options[family][DISK_READ_POINT]);
        rocksdb_readoptions_destroy(disk->read_options[family][DISK_READ_SCAN]);
    }
    if (disk->directory_fd >= 0) {
        close(disk->directory_fd);
    }
    rocksdb_writeoptions_destroy(disk->write_options);
    rocksdb_writeoptions_destroy(disk->synced_options);
    rocksdb_flushoptions_destroy(disk->flush_options);
    rocksdb_cache_destroy(disk->cache);
    pthread_rwlock_destroy(&disk->write_lock);
    free(disk->path);
    free(disk);
}

const struct disk_ops ROCKSDB_OPS = {
    .name = "rocksdb",
    .batch_new = batch_new,
    .batch_free = batch_free,
    .batch_clear = batch_clear,
    .batch_put = batch_put,
    .batch_delete = batch_delete,
    .batch_bytes = batch_bytes,
    .write = disk_rocksdb_write,
    .sync = disk_rocksdb_sync,
    .write_synced = disk_rocksdb_write_synced,
    .write_and_unlock = disk_rocksdb_write_and_unlock,
    .get = disk_rocksdb_get,
    .get_many = disk_rocksdb_get_many,
    .iterator_open = iterator_open,
    .iterator_close = iterator_close,
    .iterator_seek = iterator_seek,
    .iterator_seek_for_prev = iterator_seek_for_prev,
    .iterator_set_limit = iterator_set_limit,
    .iterator_seek_to_last = iterator_seek_to_last,
    .iterator_next = iterator_next,
    .iterator_previous = iterator_previous,
    .iterator_is_valid = iterator_is_valid,
    .iterator_key = iterator_key,
    .iterator_value = iterator_value,
    .iterator_status = iterator_status,
    .flush = disk_rocksdb_flush,
    .empty = disk_rocksdb_empty,
    .open_spare = disk_rocksdb_open_spare,
    .take_spare = disk_rocksdb_take_spare,
    .drop_spare = disk_rocksdb_drop_spare,
    .used_bytes = used_bytes,
    .free_bytes = free_bytes,
    .memory_bytes = memory_bytes,
    .is_damaged = tables_is_damaged,
    .damaged_range = tables_damaged_range,
    .hold = tables_hold,
    .drop_range = tables_drop_range,
    .compact_begin = tables_compact_begin,
    .compact = tables_compact,
    .has_old_files = tables_has_old_files,
    .table_bytes = tables_bytes,
    .close = disk_rocksdb_close,
};
