// Opening the disk over RocksDB 7.8: its options, and what an error at the start means.
//
// Settings that have cost somebody data are set here even where they are the default, each with
// its reason.
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "proto/base/limits.h"
#include "storage/disk/disk_rocksdb_state.h"
#include "storage/disk/write_log.h"

#define TABLE_BYTES (64 * MIB)
#define TABLE_PIECE_BYTES (1 * MIB)
#define LEVEL_BYTES (256 * MIB)
#define INDEX_LEVEL_BYTES_MAX (32 * MIB)
#define BLOCK_BYTES_LARGE (16 * KIB) // one or two chunks
#define BLOCK_BYTES_SMALL (4 * KIB)
#define MANIFEST_BYTES_MAX (4 * MIB)
#define MANIFEST_BYTES_AHEAD (64 * KIB) // taken on the disk at each start: 4 MiB by default
#define WRITE_BUFFER_BYTES_MIN (64 * KIB)
#define BUFFER_FILTER_SHARE 0.02 // of a write buffer: about 13 bits for each row
enum {
    TABLES_OPEN_MAX = 256, // at some 10 KiB each; of them index and filter are in the block cache
    BLOOM_BITS_PER_KEY = 10,
    CACHE_SHARD_BITS = 3,
    COMPACTION_THREADS = 2,  // for the log and the index
    FIRST_LEVEL_BUFFERS = 2, // they are several times as large as their compressed tables
    FIRST_LEVEL_TABLES = 4,
    LOG_LEVEL_NOTHING = 5, // the highest, at which nothing is ever said
    TABLE_FORMAT = 5,      // that every version since 6.6 reads, 7.8 among them
};

// --- Options

static void set_durability(rocksdb_options_t *options, const struct disk_rocksdb_config *config)
{
    // The default mode drops everything behind one flipped byte without a word. Mode 0 refuses,
    // and accepts only what a crash leaves: a last record cut short.
    rocksdb_options_set_wal_recovery_mode(
        options, config->drop_torn_log ? rocksdb_point_in_time_recovery
                                       : rocksdb_tolerate_corrupted_tail_records_recovery);
    rocksdb_options_set_max_total_wal_size(options, config->write_log_bytes);
    // Each of these has had a fix for lost data after 7.8, or measurably hurts.
    rocksdb_options_set_manual_wal_flush(options, false);
    rocksdb_options_set_recycle_log_file_num(options, 0);
    rocksdb_options_set_WAL_ttl_seconds(options, 0);
    rocksdb_options_set_WAL_size_limit_MB(options, 0);
    rocksdb_options_set_wal_compression(options, rocksdb_no_compression);
    rocksdb_options_set_unordered_write(options, false);
    rocksdb_options_set_enable_pipelined_write(options, false);
    // All databases of a process share RocksDB's threads. With a single thread, every table that
    // the sweep compacts would wait for a merge of the index.
    rocksdb_options_increase_parallelism(options, COMPACTION_THREADS);
    rocksdb_options_set_max_background_flushes(options, 1);
    rocksdb_options_set_max_background_compactions(options, 1);
}

static void set_housekeeping(rocksdb_options_t *options)
{
    // RocksDB's own log must stay silent: written to a full disk it aborts the process.
    rocksdb_options_set_info_log_level(options, LOG_LEVEL_NOTHING);
    rocksdb_options_set_keep_log_file_num(options, 1);
    rocksdb_options_set_stats_dump_period_sec(options, 0);
    rocksdb_options_set_stats_persist_period_sec(options, 0);
    rocksdb_options_set_max_manifest_file_size(options, MANIFEST_BYTES_MAX);
    rocksdb_options_set_manifest_preallocation_size(options, MANIFEST_BYTES_AHEAD);
    // A table that goes to the disk in one piece holds up the syncs of commits meanwhile.
    rocksdb_options_set_bytes_per_sync(options, TABLE_PIECE_BYTES);
    rocksdb_options_set_max_open_files(options, TABLES_OPEN_MAX);
    // A start opens 16 tables at most. The default is 15 more threads per family and start.
    rocksdb_options_set_max_file_opening_threads(options, 1);
    rocksdb_options_set_skip_stats_update_on_db_open(options, true);
    rocksdb_options_set_create_missing_column_families(options, true);
}

// Most lookups in the index are for an idempotency key that does not exist, and filters answer
// them. The filters of many millions of keys outgrow the cache. In partitions, a miss then reads
// one small block instead of a table's whole filter.
static void set_index_filters(rocksdb_options_t *options,
                              rocksdb_block_based_table_options_t *table)
{
    rocksdb_block_based_options_set_index_type(
        table, rocksdb_block_based_table_index_type_two_level_index_search);
    rocksdb_block_based_options_set_partition_filters(table, true);
    rocksdb_block_based_options_set_pin_top_level_index_and_filter(table, true);
    rocksdb_options_set_memtable_whole_key_filtering(options, true);
    rocksdb_options_set_memtable_prefix_bloom_size_ratio(options, BUFFER_FILTER_SHARE);
}

static void set_tables(rocksdb_options_t *options, const struct disk_rocksdb_config *config,
                       rocksdb_cache_t *cache, bool is_large)
{
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_block_based_options_set_format_version(table, TABLE_FORMAT);
    rocksdb_block_based_options_set_block_cache(table, cache);
    rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, true);
    rocksdb_block_based_options_set_block_size(table,
                                               is_large ? BLOCK_BYTES_LARGE : BLOCK_BYTES_SMALL);
    rocksdb_block_based_options_set_whole_key_filtering(table, true);
    rocksdb_block_based_options_set_filter_policy(
        table, rocksdb_filterpolicy_create_bloom_full(BLOOM_BITS_PER_KEY));
    if (!config->has_write_log) {
        set_index_filters(options, table);
    }
    rocksdb_options_set_block_based_table_factory(options, table);
    rocksdb_block_based_options_destroy(table);
}

// Two buffers per column: one fills while the other is flushed. A flush of a column of large values
// becomes a table that is never rewritten, so these get most of the memory: small tables are many.
static uint64_t write_buffer_bytes(const struct disk_rocksdb_config *config, bool is_large)
{
    unsigned large_count = (unsigned)__builtin_popcount(config->scan_family_mask);
    unsigned small_count = config->families_count + 1 - large_count;
    uint64_t share = config->write_buffer_bytes;
    if (config->has_write_log && large_count > 0) {
        share = is_large ? share / 4 * 3 / large_count : share / 4 / small_count;
    } else if (config->has_write_log) {
        share /= small_count;
    }
    uint64_t bytes = share / 2;
    return bytes < WRITE_BUFFER_BYTES_MIN ? WRITE_BUFFER_BYTES_MIN : bytes;
}

// The index and the log's small families flush small tables whose keys spread over their whole
// range. Every merge of four such tables rewrites the first level, so that level must be small.
static uint64_t first_level_bytes(const struct disk_rocksdb_config *config, bool is_large)
{
    uint64_t bytes = config->level_bytes > 0 ? config->level_bytes : LEVEL_BYTES;
    if (config->has_write_log && is_large) {
        return bytes;
    }
    uint64_t bytes_max = FIRST_LEVEL_BUFFERS * write_buffer_bytes(config, false);
    if (!config->has_write_log && bytes_max > INDEX_LEVEL_BYTES_MAX) {
        bytes_max = INDEX_LEVEL_BYTES_MAX;
    }
    return bytes < bytes_max ? bytes : bytes_max;
}

// Keys that begin alike are mostly written next to each other: a strand's chunks, the versions of a
// head, the sorted edits of the sweep. With a hint for each such beginning, a memtable finds their
// place in a few comparisons. The C API offers this option only as text.
static rocksdb_options_t *options_with_insert_hints(const struct disk_rocksdb_config *config)
{
    const char *text = config->has_write_log
                           ? "memtable_insert_with_hint_prefix_extractor=rocksdb.CappedPrefix.4"
                           : "memtable_insert_with_hint_prefix_extractor=rocksdb.CappedPrefix.2";
    rocksdb_options_t *defaults = rocksdb_options_create();
    rocksdb_options_t *options = rocksdb_options_create();
    char *message = NULL;
    rocksdb_get_options_from_string(defaults, text, options, &message);
    rocksdb_free(message); // a RocksDB without this option is only slower
    rocksdb_options_destroy(defaults);
    return options;
}

// A merge rewrites each table that its input touches, and the tables of several writers always
// touch. So a merged table of large values is no larger than a write buffer. A small first level is
// cut into several tables, each of which overlaps only a part of the next level, or none if keys
// come in order. These tables double with each level, or a large family would have too many.
static void set_table_sizes(rocksdb_options_t *options, const struct disk_rocksdb_config *config,
                            bool is_large)
{
    enum { DOUBLINGS = 4 }; // the fifth level has tables of at most the usual size
    uint64_t usual = config->table_bytes > 0 ? config->table_bytes : TABLE_BYTES;
    if (config->has_write_log && is_large) {
        uint64_t buffer = write_buffer_bytes(config, true);
        rocksdb_options_set_target_file_size_base(options, buffer < usual ? buffer : usual);
        return;
    }
    uint64_t level_bytes = first_level_bytes(config, false);
    if (!config->has_write_log && level_bytes == INDEX_LEVEL_BYTES_MAX) {
        rocksdb_options_set_target_file_size_base(options, usual);
        return;
    }
    uint64_t bytes = level_bytes / FIRST_LEVEL_TABLES;
    uint64_t bytes_max = usual >> DOUBLINGS;
    rocksdb_options_set_target_file_size_base(options, bytes < bytes_max ? bytes : bytes_max);
    rocksdb_options_set_target_file_size_multiplier(options, 2);
}

static rocksdb_options_t *options_new(const struct disk_rocksdb_config *config,
                                      rocksdb_cache_t *cache, bool is_large)
{
    rocksdb_options_t *options = options_with_insert_hints(config);
    set_durability(options, config);
    set_housekeeping(options);
    set_tables(options, config, cache, is_large);
    rocksdb_options_set_write_buffer_size(options, write_buffer_bytes(config, is_large));
    rocksdb_options_set_max_write_buffer_number(options, 2);
    rocksdb_options_set_compression(options, rocksdb_lz4_compression);
    // Levels, and one compression on all of them: a table that overlaps nothing is moved down
    // without being rewritten. New chunks lie behind all others, so nearly all tables are.
    rocksdb_options_set_compaction_style(options, rocksdb_level_compaction);
    // tables_look expects the levels to fill from the top, which is not the default from 8.4 on.
    rocksdb_options_set_level_compaction_dynamic_level_bytes(options, false);
    set_table_sizes(options, config, is_large);
    rocksdb_options_set_max_bytes_for_level_base(options, first_level_bytes(config, is_large));
    if (config->has_write_log) {
        // A table of the sweep's deletions is small, but may span many tables of the next level.
        // One merge must fit into the disk's reserve.
        rocksdb_options_set_max_compaction_bytes(
            options, 2 * (config->level_bytes > 0 ? config->level_bytes : LEVEL_BYTES));
        // Tables that cannot be merged (disk_rocksdb_health.c) do not hold up writes.
        rocksdb_options_set_level0_slowdown_writes_trigger(options, INT_MAX);
        rocksdb_options_set_level0_stop_writes_trigger(options, INT_MAX);
        rocksdb_options_set_soft_pending_compaction_bytes_limit(options, 0);
        rocksdb_options_set_hard_pending_compaction_bytes_limit(options, 0);
    }
    return options;
}

// --- Opening

static bool has_suffix(const char *text, const char *suffix)
{
    size_t length = strlen(text);
    size_t suffix_length = strlen(suffix);
    return length >= suffix_length && strcmp(text + length - suffix_length, suffix) == 0;
}

// Of damage. What is derived is made again, without anybody's help.
static const char *remedy(const struct disk_rocksdb_config *config)
{
    return config->has_write_log
               ? ": restore it, or move the data directory away so that this node "
                 "fetches everything from its peers"
               : "";
}

// Without the file CURRENT, RocksDB would take the directory for empty and delete its tables.
// What earlier weirs left of attempts to write the options down is removed here.
static int prepare_directory(const struct disk_rocksdb_config *config, struct reason *reason)
{
    const char *path = config->path;
    DIR *directory = opendir(path);
    if (!directory) {
        return errno == ENOENT ? 0 : reason_set(reason, ERR_IO, "%s: %s", path, strerror(errno));
    }
    bool has_current = false;
    bool has_data = false;
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        has_current |= strcmp(entry->d_name, "CURRENT") == 0;
        has_data |= has_suffix(entry->d_name, ".sst") || has_suffix(entry->d_name, ".log");
        if (strncmp(entry->d_name, "OPTIONS-", 8) == 0 && has_suffix(entry->d_name, ".dbtmp")) {
            unlinkat(dirfd(directory), entry->d_name, 0);
        }
    }
    closedir(directory);
    if (has_data && !has_current) {
        return reason_set(reason, ERR_CORRUPT, "%s/CURRENT is missing%s", path, remedy(config));
    }
    return 0;
}

static int explain_corruption(const struct disk_rocksdb_config *config, const char *message,
                              struct reason *reason)
{
    struct write_log_damage damage;
    if (config->has_write_log && write_log_find_damage(config->path, &damage)) {
        if (config->drop_torn_log) {
            return reason_set(reason, ERR_CORRUPT,
                              "%s is damaged at byte %" PRIu64
                              ", and later data is already in tables%s (%s)",
                              damage.path, damage.offset, remedy(config), message);
        }
        return reason_set(reason, ERR_CORRUPT,
                          "%s is damaged at byte %" PRIu64
                          ": restore it, or start once with --drop-torn-log to continue without "
                          "its data from there on (%s)",
                          damage.path, damage.offset, message);
    }
    return reason_set(reason, ERR_CORRUPT, "%s is damaged%s (%s)", config->path, remedy(config),
                      message);
}

static int explain(const struct disk_rocksdb_config *config, char *message, struct reason *reason)
{
    int err = rocksdb_error_of(message);
    if (err == ERR_CORRUPT) {
        err = explain_corruption(config, message, reason);
    } else if (err == ERR_LOCKED) {
        err = reason_set(reason, err, "%s is in use by another process: stop that process first",
                         config->path);
    } else if (err == ERR_VERSION) {
        err = reason_set(reason, err,
                         "%s was written by a newer weir or RocksDB: start that version (%s)",
                         config->path, message);
    } else if (err == ERR_FULL) {
        err = reason_set(reason, err,
                         "cannot open %s, the disk is full: free some space, or serve the events "
                         "with weir-server --read-only DIR (%s)",
                         config->path, message);
    } else if (err == ERR_DENIED) {
        err = reason_set(reason, err,
                         "cannot write to %s: give this user write access, or serve the events "
                         "with weir-server --read-only DIR (%s)",
                         config->path, message);
    } else {
        err = reason_set(reason, err, "cannot open %s: %s", config->path, message);
    }
    rocksdb_free(message);
    return err;
}

// Few shards: a filter over a million names takes 1.25 MB, and one that fits no shard is read again
// at every lookup (measured: 403 us an event instead of 8.7).
static rocksdb_cache_t *cache_new(uint64_t bytes)
{
    rocksdb_lru_cache_options_t *options = rocksdb_lru_cache_options_create();
    rocksdb_lru_cache_options_set_capacity(options, bytes);
    rocksdb_lru_cache_options_set_num_shard_bits(options, CACHE_SHARD_BITS);
    rocksdb_cache_t *cache = rocksdb_cache_create_lru_opts(options);
    rocksdb_lru_cache_options_destroy(options);
    return cache;
}

// Paranoid, damage to the log of writes is an error, and so is every table that cannot be opened;
// but one merge of tables that meets damage then ends all writes.
static char *open_database(struct rocksdb_disk *disk, const struct disk_rocksdb_config *config,
                           bool is_paranoid)
{
    rocksdb_options_t *large = options_new(config, disk->cache, true);
    rocksdb_options_t *small = options_new(config, disk->cache, false);
    rocksdb_options_set_create_if_missing(small, !config->is_read_only);
    rocksdb_options_set_paranoid_checks(small, is_paranoid);
    if (config->has_write_log && is_paranoid) {
        rocksdb_options_set_disable_auto_compactions(large, true);
        rocksdb_options_set_disable_auto_compactions(small, true);
    }
    const char *names[COLUMNS_MAX] = {"default"};
    const rocksdb_options_t *column_options[COLUMNS_MAX] = {small};
    for (unsigned column = 1; column < disk->columns_count; column++) {
        names[column] = config->families[column - 1];
        column_options[column] = config->scan_family_mask & 1U << (column - 1) ? large : small;
    }
    char *message = NULL;
    disk->db = config->is_read_only
                   ? rocksdb_open_for_read_only_column_families(
                         small, config->path, (int)disk->columns_count, names, column_options,
                         disk->columns, false, &message)
                   : rocksdb_open_column_families(small, config->path, (int)disk->columns_count,
                                                  names, column_options, disk->columns, &message);
    rocksdb_options_destroy(large);
    rocksdb_options_destroy(small);
    return message;
}

// The log is opened twice: first paranoid, which reads the log of writes and puts what it holds
// into tables; then for use. Where only tables are damaged the first attempt fails, and the log of
// writes is looked through here: what it holds is served, and reads say what is missing.
static int open_log(struct rocksdb_disk *disk, const struct disk_rocksdb_config *config,
                    struct reason *reason)
{
    struct write_log_damage ignored;
    if (!config->drop_torn_log && write_log_has_bad_header(config->path)) {
        return explain_corruption(config, "a record has a bad header", reason);
    }
    char *message = open_database(disk, config, true);
    if (message && rocksdb_error_of(message) == ERR_CORRUPT &&
        write_log_cut_torn_end(config->path)) {
        rocksdb_free(message);
        message = open_database(disk, config, true);
    }
    if (!message) {
        database_close(disk);
    } else if (rocksdb_error_of(message) != ERR_CORRUPT || !rocksdb_is_of_table(message) ||
               config->drop_torn_log || write_log_find_damage(config->path, &ignored)) {
        return explain(config, message, reason);
    } else {
        health_note(disk, message);
        rocksdb_free(message);
    }
    message = open_database(disk, config, false);
    return message ? explain(config, message, reason) : 0;
}

static void write_lock_init(struct rocksdb_disk *disk)
{
    pthread_rwlockattr_t attributes;
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&disk->write_lock, &attributes);
    pthread_rwlockattr_destroy(&attributes);
}

int disk_new(const struct disk_rocksdb_config *config, struct rocksdb_disk **disk_out,
             struct reason *reason)
{
    assert(config->families_count > 0 && config->families_count <= DISK_FAMILIES_MAX);
    assert(config->scan_family_mask < 1U << config->families_count);
    struct rocksdb_disk *disk = calloc(1, sizeof *disk);
    char *path = strdup(config->path);
    if (!disk || !path) {
        free(disk);
        free(path);
        return reason_set(reason, ERR_MEMORY, "out of memory: cannot open %s", config->path);
    }
    disk->disk.ops = &ROCKSDB_OPS;
    disk->path = path;
    disk->directory_fd = -1;
    disk->config = *config;
    disk->config.path = path;
    disk->has_write_log = config->has_write_log;
    disk->families_count = config->families_count;
    disk->columns_count = config->has_write_log ? config->families_count + 1 : 1;
    write_lock_init(disk);
    disk->cache = cache_new(config->block_cache_bytes);
    disk->flush_options = rocksdb_flushoptions_create();
    disk->write_options = rocksdb_writeoptions_create();
    rocksdb_writeoptions_disable_WAL(disk->write_options, !config->has_write_log);
    disk->synced_options = rocksdb_writeoptions_create();
    rocksdb_writeoptions_set_sync(disk->synced_options, true);
    for (unsigned family = 0; family <= DISK_FAMILIES_MAX; family++) {
        disk->prefixes[family] = (char)family;
    }
    for (unsigned family = 0; family < disk->families_count; family++) {
        disk->read_options[family][DISK_READ_POINT] =
            read_options_new(disk, family, DISK_READ_POINT);
        disk->read_options[family][DISK_READ_SCAN] = read_options_new(disk, family, DISK_READ_SCAN);
    }
    health_init(disk);
    *disk_out = disk;
    return 0;
}

// Where its directory is, or will be made.
static int check_room(const struct disk_rocksdb_config *config, struct reason *reason)
{
    struct statvfs status;
    char above[PATH_MAX];
    const char *name = strrchr(config->path, '/');
    int length = name ? (int)(name - config->path) : 0;
    if (config->free_bytes_min == 0 || length == 0 || length >= (int)sizeof above) {
        return 0;
    }
    snprintf(above, sizeof above, "%.*s", length, config->path);
    if (statvfs(above, &status) != 0 ||
        (uint64_t)status.f_bavail * status.f_frsize >= config->free_bytes_min) {
        return 0;
    }
    return reason_set(reason, ERR_FULL, "%s has less than %" PRIu64 " MiB free", above,
                      config->free_bytes_min / MIB);
}

int disk_attach(struct rocksdb_disk *disk, struct reason *reason)
{
    const struct disk_rocksdb_config *config = &disk->config;
    int result = check_room(config, reason);
    result = result || config->is_read_only ? result : prepare_directory(config, reason);
    if (!result && disk->has_write_log && !config->is_read_only) {
        result = open_log(disk, config, reason);
    } else if (!result) {
        char *message = open_database(disk, config, !config->is_read_only);
        result = message ? explain(config, message, reason) : 0;
    }
    if (!result) {
        disk->directory_fd = open(disk->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        result = disk->directory_fd < 0
                     ? reason_set(reason, ERR_IO, "cannot open %s: %s", disk->path, strerror(errno))
                     : 0;
    }
    if (!result && disk->has_write_log && !config->is_read_only) {
        result = health_start(disk);
    }
    return result;
}

int disk_rocksdb_open(const struct disk_rocksdb_config *config, struct disk **disk_out,
                      struct reason *reason)
{
    struct rocksdb_disk *disk;
    int result = disk_new(config, &disk, reason);
    if (result) {
        return result;
    }
    result = disk_attach(disk, reason);
    if (result) {
        disk_close(&disk->disk);
        return result;
    }
    *disk_out = &disk->disk;
    return 0;
}

int disk_rocksdb_destroy(const char *path, struct reason *reason)
{
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_options_set_info_log_level(options, LOG_LEVEL_NOTHING);
    char *message = NULL;
    rocksdb_destroy_db(options, path, &message);
    rocksdb_options_destroy(options);
    if (!message) {
        return 0;
    }
    int result = reason_set(reason, ERR_IO, "cannot remove %s: %s", path, message);
    rocksdb_free(message);
    return result;
}
