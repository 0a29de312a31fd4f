// The disk over RocksDB. The settings that are decisions, not tuning, are explained where they are
// made (disk_rocksdb_open.c).
#pragma once

#include "storage/disk/disk.h"

struct disk_rocksdb_config {
    const char *path;            // the database's directory; created when missing
    const char *const *families; // names, index = family number
    unsigned families_count;
    bool has_write_log;          // the log: yes; the index: no, durable by disk_flush alone
    bool is_read_only;           // nothing is written there; writes fail
    bool drop_torn_log;          // open in recovery mode 2: what is torn at the end is dropped
    uint64_t block_cache_bytes;  // index and filter blocks are charged to it
    uint64_t write_buffer_bytes; // over all families
    uint64_t write_log_bytes;    // beyond it the oldest buffers are flushed
    uint64_t table_bytes;        // about as large gets a table; 0: 64 MiB
    uint64_t level_bytes;        // and the first level of them; 0: 256 MiB
    uint64_t free_bytes_min;     // with less free space it is not opened: ERR_FULL
    unsigned scan_family_mask;   // bit f: family f is read by long scans, of large values
};

// ERR_LOCKED, ERR_VERSION, ERR_CORRUPT (the reason names the file, and for a torn log of writes
// the remedy --drop-torn-log), ERR_FULL (no space to start), ERR_DENIED (a read-only file system,
// no permission), ERR_IO, ERR_MEMORY.
int disk_rocksdb_open(const struct disk_rocksdb_config *config, struct disk **disk_out,
                      struct reason *reason) MUST_CHECK;

// Opens a database that is derived from another: what cannot be opened is removed, and it begins
// anew. What is not a database is kept, beside it under its name with ".aside". 0;
// DISK_EMPTIED: the reason says why; DISK_ABSENT: it cannot be made now, the reason says why, and
// disk_empty tries again; ERR_MEMORY.
enum { DISK_EMPTIED = 1, DISK_ABSENT = 2 };
int disk_rocksdb_open_derived(const struct disk_rocksdb_config *config, struct disk **disk_out,
                              struct reason *reason) MUST_CHECK;

// Removes a database that is derived and damaged (the index). ERR_IO.
int disk_rocksdb_destroy(const char *path, struct reason *reason) MUST_CHECK;
