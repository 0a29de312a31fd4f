// Single tables: which one is damaged, how it goes when all that was in it is written anew, and
// how tables are compacted on request.
//
// RocksDB drops whole tables by a range of keys, those of the first level excepted, without reading
// them. That is safe when no tables are merged from before the first pair is written anew until
// then: all that is new is in the first level. A table there cannot be dropped. It moves down
// unread once it is the oldest and overlaps no table of the next level, so those are dropped first.
#include <assert.h>
#include <dirent.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base/limits.h"
#include "storage/disk/disk_rocksdb_state.h"
#include "storage/disk/write_log.h"

enum {
    PATIENCE_MAX = 127,
    SMALL_LEVELS_LOOKED_AT = 3, // they hold about as much as the first level of a large family
};

struct table {
    uint64_t number;
    int level;
    struct bytes first;
    struct bytes last;
};

static struct rocksdb_disk *disk_of(struct disk *disk)
{
    return (struct rocksdb_disk *)disk;
}

// "/path/000012.sst" or "/000012.sst"; 0: it names no table.
static uint64_t number_in(const char *path)
{
    const char *name = strrchr(path, '/');
    return name ? strtoull(name + 1, NULL, 10) : 0;
}

static bool is_of_column(const rocksdb_livefiles_t *files, int at,
                         rocksdb_column_family_handle_t *column)
{
    size_t length;
    char *name = rocksdb_column_family_handle_get_name(column, &length); // without an end
    const char *found = rocksdb_livefiles_column_family_name(files, at);
    bool is_equal = strlen(found) == length && memcmp(found, name, length) == 0;
    rocksdb_free(name);
    return is_equal;
}

static struct table table_at(const rocksdb_livefiles_t *files, int at)
{
    size_t first_length;
    size_t last_length;
    const char *first = rocksdb_livefiles_smallestkey(files, at, &first_length);
    const char *last = rocksdb_livefiles_largestkey(files, at, &last_length);
    return (struct table){
        .number = number_in(rocksdb_livefiles_name(files, at)),
        .level = rocksdb_livefiles_level(files, at),
        .first = bytes_of(first, first_length),
        .last = bytes_of(last, last_length),
    };
}

static int key_compare(struct bytes a, struct bytes b)
{
    size_t length = a.length < b.length ? a.length : b.length;
    int order = length > 0 ? memcmp(a.data, b.data, length) : 0;
    return order != 0 ? order : (a.length > b.length) - (a.length < b.length);
}

static bool table_overlaps(struct table table, struct bytes first, struct bytes last)
{
    return key_compare(table.last, first) >= 0 && key_compare(table.first, last) <= 0;
}

static bool is_live(const rocksdb_livefiles_t *files, uint64_t number)
{
    for (int at = 0; at < rocksdb_livefiles_count(files); at++) {
        if (number_in(rocksdb_livefiles_name(files, at)) == number) {
            return true;
        }
    }
    return false;
}

// The damaged table that reads have noted last. 0: there is none; what is noted and no longer
// there, because it could be merged after all, is forgotten.
static uint64_t damaged_table(struct rocksdb_disk *disk, const rocksdb_livefiles_t *files,
                              int *at_out)
{
    struct reason path;
    uint64_t number = health_is_damaged(disk, &path) ? number_in(path.text) : 0;
    for (int at = 0; number != 0 && at < rocksdb_livefiles_count(files); at++) {
        if (table_at(files, at).number == number) {
            *at_out = at;
            return number;
        }
    }
    if (number != 0) {
        health_forget(disk);
    }
    return 0;
}

// The note outlives a table that was dropped or merged, until the next damaged_table. A missing
// file is damage only while RocksDB still lists it.
bool tables_is_damaged(struct disk *base, struct reason *file_out)
{
    struct rocksdb_disk *disk = disk_of(base);
    if (!health_is_damaged(disk, file_out)) {
        return false;
    }
    if (!rocksdb_table_suffix(file_out->text) || !disk->db || access(file_out->text, F_OK) == 0) {
        return true;
    }
    const rocksdb_livefiles_t *files = rocksdb_livefiles(disk->db);
    uint64_t number = number_in(file_out->text);
    bool is_needed = number == 0 || is_live(files, number);
    rocksdb_livefiles_destroy(files);
    if (!is_needed) {
        reason_clear(file_out);
    }
    return is_needed;
}

// Merging fails for want of space, too. So what rests although no table is known to be damaged is
// merged again, later each time.
static void merge_again(struct rocksdb_disk *disk)
{
    struct rocksdb_health *health = &disk->health;
    unsigned resting = atomic_load(&health->resting);
    if (resting == 0 || health->asked++ < health->patience) {
        return;
    }
    health->asked = 0;
    health->patience = health->patience < PATIENCE_MAX ? 2 * health->patience + 1 : PATIENCE_MAX;
    for (unsigned column = 0; column < disk->columns_count; column++) {
        if (resting & 1U << column) {
            health_rest(disk, column, false);
        }
    }
}

// Returns a table of level 1 that keeps the oldest table of level 0 from moving down, or number 0.
static struct table blocking_table(const rocksdb_livefiles_t *files,
                                   rocksdb_column_family_handle_t *column)
{
    struct table oldest = {.number = UINT64_MAX};
    for (int at = 0; at < rocksdb_livefiles_count(files); at++) {
        struct table table = table_at(files, at);
        if (table.level == 0 && table.number < oldest.number && is_of_column(files, at, column)) {
            oldest = table;
        }
    }
    assert(oldest.number != UINT64_MAX);
    for (int at = 0; at < rocksdb_livefiles_count(files); at++) {
        struct table table = table_at(files, at);
        if (table.level == 1 && table_overlaps(table, oldest.first, oldest.last) &&
            is_of_column(files, at, column)) {
            return table;
        }
    }
    return (struct table){0};
}

// Returns the next table to replace so that the damaged table at `at` can go, or number 0.
static struct table table_to_replace(struct rocksdb_disk *disk, const rocksdb_livefiles_t *files,
                                     int at, unsigned column)
{
    if (!is_of_column(files, at, disk->columns[column])) {
        return (struct table){0};
    }
    if (table_at(files, at).level > 0) {
        return table_at(files, at);
    }
    bool has_merge_failed = atomic_load(&disk->health.resting) & 1U << column;
    return has_merge_failed ? blocking_table(files, disk->columns[column]) : (struct table){0};
}

int tables_damaged_range(struct disk *base, unsigned family, struct buffer *first_out,
                         struct buffer *last_out)
{
    struct rocksdb_disk *disk = disk_of(base);
    struct reason path;
    int result = DISK_NOT_FOUND;
    int at = 0;
    if (!health_is_damaged(disk, &path)) {
        return result;
    }
    const rocksdb_livefiles_t *files = rocksdb_livefiles(disk->db);
    uint64_t number = damaged_table(disk, files, &at);
    struct table table =
        number != 0 ? table_to_replace(disk, files, at, family + 1) : (struct table){0};
    if (table.number != 0 && table.number != disk->health.given_up) {
        disk->health.replaced = table.number;
        buffer_clear(first_out);
        buffer_clear(last_out);
        result = buffer_append(first_out, table.first);
        result = result ? result : buffer_append(last_out, table.last);
    }
    rocksdb_livefiles_destroy(files);
    if (number == 0) {
        merge_again(disk);
    }
    return result;
}

bool tables_hold(struct disk *base, unsigned family, bool is_held)
{
    struct rocksdb_disk *disk = disk_of(base);
    bool has_rested = atomic_load(&disk->health.resting) & 1U << (family + 1);
    health_rest(disk, family + 1, is_held);
    bool is_still = health_number(disk, "rocksdb.num-running-compactions") == 0;
    if (is_held && !is_still && !has_rested) {
        health_rest(disk, family + 1, false);
    }
    return is_still;
}

int tables_drop_range(struct disk *base, unsigned family, struct bytes first, struct bytes last)
{
    struct rocksdb_disk *disk = disk_of(base);
    char *message = NULL;
    int at;
    rocksdb_delete_file_in_range_cf(disk->db, disk->columns[family + 1], (const char *)first.data,
                                    first.length, (const char *)last.data, last.length, &message);
    const rocksdb_livefiles_t *files = rocksdb_livefiles(disk->db);
    (void)damaged_table(disk, files, &at); // forgets the damage if the table is gone
    disk->health.given_up = is_live(files, disk->health.replaced) ? disk->health.replaced : 0;
    rocksdb_livefiles_destroy(files);
    bool is_dropped = !message && disk->health.given_up == 0;
    rocksdb_free(message);
    return is_dropped ? 0 : ERR_IO;
}

void tables_look(struct rocksdb_disk *disk, unsigned column)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(disk->db);
    rocksdb_readoptions_t *options = disk->read_options[0][DISK_READ_SCAN];
    bool is_large = column > 0 && disk->config.scan_family_mask & 1U << (column - 1);
    int level_max = is_large || !disk->has_write_log ? 1 : SMALL_LEVELS_LOOKED_AT;
    char *message = NULL;
    for (int at = 0; at < rocksdb_livefiles_count(files) && !message; at++) {
        struct table table = table_at(files, at);
        if (table.level > level_max || !is_of_column(files, at, disk->columns[column])) {
            continue;
        }
        rocksdb_iterator_t *pairs =
            rocksdb_create_iterator_cf(disk->db, options, disk->columns[column]);
        rocksdb_iter_seek(pairs, (const char *)table.first.data, table.first.length);
        while (rocksdb_iter_valid(pairs)) {
            size_t length;
            const char *key = rocksdb_iter_key(pairs, &length);
            if (key_compare(bytes_of(key, length), table.last) >= 0) {
                break;
            }
            rocksdb_iter_next(pairs);
        }
        rocksdb_iter_get_error(pairs, &message);
        rocksdb_iter_destroy(pairs);
    }
    if (message) {
        health_note(disk, message);
        rocksdb_free(message);
    }
    rocksdb_livefiles_destroy(files);
}

// --- Compaction on request -----------------------------------------------------------------------

uint64_t tables_bytes(struct disk *base)
{
    return health_sum(disk_of(base), "rocksdb.live-sst-files-size");
}

// The tables of one column that overlap a range of keys.
struct overlap {
    unsigned count;
    uint64_t bytes;
    uint64_t oldest;        // the lowest number, or UINT64_MAX
    uint64_t oldest_inside; // the same for tables that begin or end inside the range
    uint64_t newest;        // the highest number of any table on the disk
};

static struct overlap overlap_of(struct rocksdb_disk *disk, unsigned column, struct bytes first,
                                 struct bytes last)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(disk->db);
    struct overlap overlap = {.oldest = UINT64_MAX, .oldest_inside = UINT64_MAX};
    for (int at = 0; at < rocksdb_livefiles_count(files); at++) {
        struct table table = table_at(files, at);
        overlap.newest = table.number > overlap.newest ? table.number : overlap.newest;
        if (table_overlaps(table, first, last) && is_of_column(files, at, disk->columns[column])) {
            overlap.count++;
            overlap.bytes += rocksdb_livefiles_size(files, at);
            overlap.oldest = table.number < overlap.oldest ? table.number : overlap.oldest;
            if (table.number < overlap.oldest_inside &&
                (key_compare(table.first, first) >= 0 || key_compare(table.last, last) <= 0)) {
                overlap.oldest_inside = table.number;
            }
        }
    }
    rocksdb_livefiles_destroy(files);
    return overlap;
}

// The write-ahead log leaves once every family is flushed.
int tables_compact_begin(struct disk *base, struct disk_compaction *compaction)
{
    struct rocksdb_disk *disk = disk_of(base);
    compaction->write_log = write_log_newest(disk->directory_fd);
    int err = disk_flush(base);
    compaction->flushed = overlap_of(disk, 0, bytes_of("", 0), bytes_of("", 0)).newest;
    return err;
}

// Ends the range where the next table ends, so that it has at most one table of each level. Tables
// of the first level overlap each other, and are few.
static int choose_end(struct rocksdb_disk *disk, unsigned column, struct bytes first,
                      struct bytes last, struct buffer *end_out)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(disk->db);
    struct bytes end = {0};
    bool has_overlap = false;
    for (int at = 0; at < rocksdb_livefiles_count(files); at++) {
        struct table table = table_at(files, at);
        if (table.level > 0 && key_compare(table.last, first) >= 0 &&
            is_of_column(files, at, disk->columns[column])) {
            has_overlap |= table_overlaps(table, first, last);
            end = !end.data || key_compare(table.last, end) < 0 ? table.last : end;
        }
    }
    buffer_clear(end_out);
    int err = buffer_append(end_out, has_overlap ? end : last);
    rocksdb_livefiles_destroy(files);
    return err;
}

static void compact_range(struct rocksdb_disk *disk, unsigned column, struct bytes first,
                          struct bytes last)
{
    enum { REWRITE_LAST_LEVEL_ONCE = 3 }; // BottommostLevelCompaction::kForceOptimized
    rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
    rocksdb_compactoptions_set_bottommost_level_compaction(options, REWRITE_LAST_LEVEL_ONCE);
    // The disk's reserve has room for one merge of the log at a time.
    rocksdb_compactoptions_set_exclusive_manual_compaction(options, true);
    rocksdb_compact_range_cf_opt(disk->db, disk->columns[column], options, (const char *)first.data,
                                 first.length, (const char *)last.data, last.length);
    rocksdb_compactoptions_destroy(options);
}

// RocksDB returns no error here, so the old tables must be seen to leave. A table that spans the
// range may have no key in it, and then rightly stays unless RocksDB has counted an error. A table
// of the first level may only be moved down, and is rewritten by the second attempt.
int tables_compact(struct disk *base, struct disk_compaction *compaction, unsigned family,
                   struct bytes first, struct bytes last, struct buffer *end_out,
                   struct reason *reason)
{
    struct rocksdb_disk *disk = disk_of(base);
    unsigned column = family + 1;
    assert(disk->has_write_log);
    if (choose_end(disk, column, first, last, end_out)) {
        return reason_set(reason, ERR_MEMORY, "out of memory: cannot compact %s", disk->path);
    }
    struct bytes end = buffer_bytes(end_out);
    struct overlap left = overlap_of(disk, column, first, end);
    uint64_t newest = left.newest;
    compaction->table = newest > compaction->table ? newest : compaction->table;
    if (left.count == 1 && left.oldest > compaction->flushed) {
        return 0; // an earlier merge wrote this table, and a table has one value for each key
    }
    for (unsigned attempt = 0; left.oldest <= newest; attempt++) {
        if (attempt == 2) {
            return reason_set(reason, ERR_IO,
                              "cannot rewrite %s/%06" PRIu64 ".sst: it is damaged or the disk is "
                              "failing (see weir status)",
                              disk->path, left.oldest);
        }
        if (disk_free_bytes(base) < left.bytes) {
            return reason_set(reason, ERR_FULL,
                              "the disk is too full to rewrite the tables in %s: free %" PRIu64
                              " MiB",
                              disk->path, left.bytes / MIB + 1);
        }
        uint64_t errors = health_number(disk, "rocksdb.background-errors");
        compact_range(disk, column, first, end);
        left = overlap_of(disk, column, first, end);
        if (health_number(disk, "rocksdb.background-errors") == errors) {
            left.oldest = left.oldest_inside;
        }
    }
    return 0;
}

// A flush begins a new write-ahead log unless the newest one is empty. Empty ones from earlier
// starts may stay for long.
bool tables_has_old_files(struct disk *base, const struct disk_compaction *compaction,
                          struct reason *file_out)
{
    struct rocksdb_disk *disk = disk_of(base);
    DIR *directory = opendir(disk->path);
    if (!directory) {
        reason_set(file_out, ERR_IO, "%s", disk->path);
        return true;
    }
    const rocksdb_livefiles_t *files = rocksdb_livefiles(disk->db);
    uint64_t newest_log = write_log_newest(disk->directory_fd);
    bool is_found = false;
    for (struct dirent *entry; !is_found && (entry = readdir(directory)) != NULL;) {
        struct stat status;
        char *suffix;
        uint64_t number = strtoull(entry->d_name, &suffix, 10);
        if (strcmp(suffix, ".log") == 0) {
            is_found = number <= compaction->write_log && number < newest_log &&
                       fstatat(dirfd(directory), entry->d_name, &status, 0) == 0 &&
                       status.st_size > 0;
        } else if (strcmp(suffix, ".sst") == 0) {
            is_found = number <= compaction->table && !is_live(files, number);
        }
        if (is_found) {
            reason_set(file_out, ERR_IO, "%s/%s", disk->path, entry->d_name);
        }
    }
    rocksdb_livefiles_destroy(files);
    closedir(directory);
    return is_found;
}
