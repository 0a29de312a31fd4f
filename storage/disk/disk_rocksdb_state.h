// The inside of the disk over RocksDB, shared by disk_rocksdb.c (what it does), disk_rocksdb_open.c
// (how it is set up), disk_rocksdb_derived.c (how it begins anew), disk_rocksdb_health.c and
// disk_rocksdb_tables.c (what fails behind its back, and its remedy), disk_rocksdb_errors.c,
// disk_rocksdb_footer.c, and nobody else.
#pragma once

#include <pthread.h>
#include <rocksdb/c.h>
#include <stdatomic.h>
#include <time.h>

#include "storage/disk/disk_rocksdb.h"
#include "storage/disk/write_log_space.h"

enum { COLUMNS_MAX = DISK_FAMILIES_MAX + 1 };

struct rocksdb_health {
    pthread_t thread;
    bool has_thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool is_stopping;     // under the lock
    struct reason damage; // under the lock: what the last read that met damage said
    uint64_t errors;      // of background work, as far as they have been dealt with
    atomic_uint resting;  // bit c: the tables of column c are not merged
    uint64_t newest_log;  // the number of the newest file of the log of writes
    bool is_log_lost;     // it was removed: what only that held is on its way into tables
    struct timespec seen; // when the directory had changed as that was looked for
    uint64_t suspect_entries[COLUMNS_MAX]; // of the memtables whose flush may have failed
    unsigned stuck_looks;                  // for how long no flush has helped them
    // The mender's:
    uint64_t replaced; // the number of the table whose range is being written again
    uint64_t given_up; // the number of a table that could not be dropped
    unsigned asked;    // how often it has asked since tables rest without a known reason
    unsigned patience; // how often it asks before they are merged again
};

struct rocksdb_disk {
    struct disk disk;
    rocksdb_t *db;
    rocksdb_column_family_handle_t *columns[COLUMNS_MAX]; // 0: "default"
    unsigned columns_count;
    unsigned families_count;
    bool has_write_log;
    atomic_bool has_failed;
    // Synced writes share it. A write whose sync is a separate call holds it alone until then.
    // So does the lengthening of the write-ahead log.
    pthread_rwlock_t write_lock;
    rocksdb_cache_t *cache;
    rocksdb_writeoptions_t *write_options;
    rocksdb_writeoptions_t *synced_options;
    rocksdb_flushoptions_t *flush_options;
    rocksdb_readoptions_t *read_options[DISK_FAMILIES_MAX][DISK_READ_SCAN + 1];
    char prefixes[DISK_FAMILIES_MAX + 1]; // prefixes[f] == f: first key bytes, bounds of iterators
    char *path;
    _Atomic uint64_t used_bytes;    // the last sum of the files' sizes
    _Atomic uint64_t used_until_ms; // it is reused until then, by the monotonic clock
    struct rocksdb_health health;
    struct write_log_space space;
    int directory_fd;                  // of path; -1: no database is open
    struct disk_rocksdb_config config; // as it was opened
};

extern const struct disk_ops ROCKSDB_OPS;

// What a message of RocksDB means: ERR_CORRUPT, ERR_LOCKED, ERR_VERSION, ERR_FULL, ERR_DENIED,
// ERR_IO.
int rocksdb_error_of(const char *message);
// Where the name of a table ends in it; NULL: it names none.
const char *rocksdb_table_suffix(const char *message);
bool rocksdb_is_of_table(const char *message);  // a damaged one, named or not
void database_close(struct rocksdb_disk *disk); // the disk can be opened again

// A disk without its database, and how it gets one.
int disk_new(const struct disk_rocksdb_config *config, struct rocksdb_disk **disk_out,
             struct reason *reason) MUST_CHECK;
int disk_attach(struct rocksdb_disk *disk, struct reason *reason) MUST_CHECK;

int disk_rocksdb_empty(struct disk *base, struct reason *reason) MUST_CHECK; // of a derived one
int disk_rocksdb_open_spare(struct disk *base, struct disk **spare_out,
                            struct reason *reason) MUST_CHECK;
int disk_rocksdb_take_spare(struct disk *base, struct disk *spare,
                            struct reason *reason) MUST_CHECK;
void disk_rocksdb_drop_spare(struct disk *spare);

// --- disk_rocksdb_health.c -----------------------------------------------------------------------

void health_init(struct rocksdb_disk *disk);
int health_start(struct rocksdb_disk *disk) MUST_CHECK; // once it is open
void health_stop(struct rocksdb_disk *disk);            // and what health_init made
// A read met damage; the message of RocksDB names the file.
void health_note(struct rocksdb_disk *disk, const char *message);
bool health_is_damaged(struct rocksdb_disk *disk, struct reason *file_out);
uint64_t health_number(struct rocksdb_disk *disk, const char *property);
uint64_t health_sum(struct rocksdb_disk *disk, const char *property); // over all columns
// Whether the tables of a column are left as they are, or merged.
void health_rest(struct rocksdb_disk *disk, unsigned column, bool rests);
void health_forget(struct rocksdb_disk *disk); // the damage that was noted is no more

// --- disk_rocksdb_tables.c -----------------------------------------------------------------------

bool tables_is_damaged(struct disk *disk, struct reason *file_out);
int tables_damaged_range(struct disk *disk, unsigned family, struct buffer *first_out,
                         struct buffer *last_out) MUST_CHECK;
bool tables_hold(struct disk *disk, unsigned family, bool is_held);
int tables_drop_range(struct disk *disk, unsigned family, struct bytes first,
                      struct bytes last) MUST_CHECK;
// Reads the tables that merging starts with, so that the damaged one is noted.
void tables_look(struct rocksdb_disk *disk, unsigned column);

uint64_t tables_bytes(struct disk *disk);
int tables_compact_begin(struct disk *disk, struct disk_compaction *compaction) MUST_CHECK;
int tables_compact(struct disk *disk, struct disk_compaction *compaction, unsigned family,
                   struct bytes first, struct bytes last, struct buffer *end_out,
                   struct reason *reason) MUST_CHECK;
bool tables_has_old_files(struct disk *disk, const struct disk_compaction *compaction,
                          struct reason *file_out);

// --- disk_rocksdb_footer.c

// RocksDB does not name a table whose footer tells of a format that does not exist. False: all do.
bool tables_find_footer(struct rocksdb_disk *disk, struct reason *path_out);

// --- disk_rocksdb_get_many.c

int disk_rocksdb_get_many(struct disk *base, unsigned family, const struct bytes *keys,
                          size_t count, size_t length_max, struct buffer *room,
                          size_t *lengths_out) MUST_CHECK;

// --- disk_rocksdb_ranges.c

// The key as it is stored: `room` holds it if it needs a prefix.
struct bytes stored_key(const struct rocksdb_disk *disk, unsigned family, struct bytes key,
                        uint8_t room[1 + DISK_KEY_BYTES_MAX]);

// The caller destroys the options.
rocksdb_readoptions_t *read_options_new(const struct rocksdb_disk *disk, unsigned family,
                                        enum disk_read_pattern pattern);

// An iterator that was opened with these options looks at the key at each move.
struct read_limit {
    rocksdb_readoptions_t *options;
    uint8_t key[1 + DISK_KEY_BYTES_MAX];
};

struct read_limit *read_limit_new(const struct rocksdb_disk *disk,
                                  unsigned family); // NULL: no memory
void read_limit_free(struct read_limit *limit);     // NULL is fine
void read_limit_set(struct read_limit *limit, const struct rocksdb_disk *disk, unsigned family,
                    struct bytes key);
