// The disk under the log: ordered key/value families, written in atomic batches. Two
// implementations: RocksDB (disk_rocksdb.h) and memory (tests/disk/, for tests and simulation).
//
// Written and synced are two things: what a batch wrote is seen by gets and iterators at once, but
// survives a crash for certain only after disk_sync returned 0. Batches survive whole or not at
// all, and in order. After ERR_IO from write or sync the outcome is unknown: no retry, the process
// must end (see docs/internals/decisions).
// Threads: writes and syncs come from one thread, but for those that mend or sweep; gets and
// iterators from any.
#pragma once

#include <pthread.h>

#include "proto/base/bytes.h"

struct disk;
struct disk_batch;
struct disk_iterator;

enum { DISK_FAMILIES_MAX = 6, DISK_KEY_BYTES_MAX = 2048, DISK_GET_MANY_MAX = 16 };

// Positive outcome of disk_get.
enum { DISK_NOT_FOUND = 1 };

// Batches, reused: put keeps copies of key and value.
struct disk_batch *disk_batch_new(struct disk *disk); // NULL: no memory
void disk_batch_free(struct disk_batch *batch);
void disk_batch_clear(struct disk_batch *batch);
void disk_batch_put(struct disk_batch *batch, unsigned family, struct bytes key,
                    struct bytes value);
void disk_batch_delete(struct disk_batch *batch, unsigned family, struct bytes key);
size_t disk_batch_bytes(const struct disk_batch *batch);

// Writes a batch atomically (ERR_IO, ERR_MEMORY; a put that found no memory makes this fail).
int disk_write(struct disk *disk, struct disk_batch *batch) MUST_CHECK;

// Returns once everything written before is durable. ERR_IO.
int disk_sync(struct disk *disk) MUST_CHECK;

// Both in one: for a disk that does it faster so. Errors of either.
int disk_write_synced(struct disk *disk, struct disk_batch *batch) MUST_CHECK;

// Like disk_write, but releases the caller's lock as soon as reads see the batch or the write has
// failed. A disk that syncs each write does so afterwards, and lets no other write in before.
int disk_write_and_unlock(struct disk *disk, struct disk_batch *batch,
                          pthread_rwlock_t *lock) MUST_CHECK;

// Appends the value to `value`. 0, DISK_NOT_FOUND, ERR_IO, ERR_CORRUPT, ERR_MEMORY.
int disk_get(struct disk *disk, unsigned family, struct bytes key, struct buffer *value) MUST_CHECK;

// Looks up several keys at once, on a disk with a log of writes. It refills `room`, and sets
// values_out[i] to a view of it. A view is empty if its value is missing, unreadable or longer than
// `length_max`; disk_get tells which. After ERR_MEMORY all views are empty.
int disk_get_many(struct disk *disk, unsigned family, const struct bytes *keys, size_t count,
                  size_t length_max, struct buffer *room, struct bytes *values_out) MUST_CHECK;

// An iterator sees the state of the moment it was opened. Every move may end up nowhere: then
// valid is false, and disk_iterator_status says whether that is the end (0) or an error
// (ERR_IO, ERR_CORRUPT); it must be asked at the end of every iteration.
// key and value are views that hold until the next move or close.
enum disk_read_pattern {
    DISK_READ_POINT,  // a few keys near each other
    DISK_READ_SCAN,   // a long run forward: read ahead
    DISK_READ_RANGES, // like POINT, but only forward, and only with disk_iterator_seek_below
};
int disk_iterator_open(struct disk *disk, unsigned family, enum disk_read_pattern pattern,
                       struct disk_iterator **iterator_out) MUST_CHECK;
void disk_iterator_close(struct disk_iterator *iterator);
void disk_iterator_seek(struct disk_iterator *iterator, struct bytes key);          // first >= key
void disk_iterator_seek_for_prev(struct disk_iterator *iterator, struct bytes key); // last <= key
void disk_iterator_seek_to_last(struct disk_iterator *iterator);
// Until the next seek, the iterator may end up nowhere instead of at a key from `limit` on. It then
// does not have to pass the deleted keys that lie there.
void disk_iterator_seek_below(struct disk_iterator *iterator, struct bytes key, struct bytes limit);
void disk_iterator_next(struct disk_iterator *iterator);
void disk_iterator_previous(struct disk_iterator *iterator);
bool disk_iterator_is_valid(const struct disk_iterator *iterator);
struct bytes disk_iterator_key(const struct disk_iterator *iterator);
struct bytes disk_iterator_value(const struct disk_iterator *iterator);
int disk_iterator_status(const struct disk_iterator *iterator) MUST_CHECK;

// Makes everything written durable in tables and drops what the log of writes no longer needs to
// hold (all families together). For disks without a log of writes this is the only durability.
int disk_flush(struct disk *disk) MUST_CHECK;

// For a disk that is derived: removes all that is on it, whatever state that is in, and begins
// anew. No iterator may be open, and no other call run. ERR_IO, ERR_LOCKED, ERR_MEMORY: every
// read and write is ERR_IO from then on, until this returns 0.
int disk_empty(struct disk *disk, struct reason *reason) MUST_CHECK;

// For a disk that is derived: opens an empty second disk with the same families, which does not
// outlive the process. Errors of disk_empty, and ERR_FULL.
int disk_open_spare(struct disk *disk, struct disk **spare_out, struct reason *reason) MUST_CHECK;
// Replaces the disk's contents with those that the spare has flushed. The rules and errors are
// those of disk_empty. Afterwards the spare can only be dropped.
int disk_take_spare(struct disk *disk, struct disk *spare, struct reason *reason) MUST_CHECK;
void disk_drop_spare(struct disk *spare); // closes and removes it; NULL is fine

// What the disk holds, in bytes on the medium; an estimate.
uint64_t disk_used_bytes(struct disk *disk);
// Free space where it lives, in bytes; 0 when it cannot be looked at. Any thread.
uint64_t disk_free_bytes(struct disk *disk);
// Memory it uses for itself (caches, write buffers, table readers), in bytes; an estimate.
uint64_t disk_memory_bytes(struct disk *disk);

// Whether a file of it is damaged, as far as anything has met that since it was opened; `file_out`
// names one.
bool disk_is_damaged(struct disk *disk, struct reason *file_out);

// A damaged file goes like this: disk_damaged_range says between which keys it lies (0,
// DISK_NOT_FOUND: there is none that can go, ERR_MEMORY). disk_hold(true) keeps everything where it
// is; false: something still moves, nothing is held, ask again. Then every pair of the family
// between these keys is written once more, and disk_drop_range (ERR_IO) drops what was there
// before, deletions included. disk_hold(false) ends it. Sound files that are in the way of the
// damaged file go first, in the same manner. One thread at a time does this, beside the one that
// writes.
int disk_damaged_range(struct disk *disk, unsigned family, struct buffer *first_out,
                       struct buffer *last_out) MUST_CHECK;
bool disk_hold(struct disk *disk, unsigned family, bool is_held);
int disk_drop_range(struct disk *disk, unsigned family, struct bytes first,
                    struct bytes last) MUST_CHECK;

// Replaced and deleted values stay in the files until they are compacted. A compaction removes
// those from before disk_compact_begin. One thread at a time compacts, beside the one that writes.
// It needs a disk with a log of writes.
struct disk_compaction {
    uint64_t write_log; // the disk's: the newest files that may hold such values
    uint64_t table;
    uint64_t flushed; // the newest table after the first flush
};

// Flushes every family. Errors of disk_flush.
int disk_compact_begin(struct disk *disk, struct disk_compaction *compaction_out) MUST_CHECK;

// Rewrites about one table: the keys from `first` up to *end_out, which may lie before or after
// `last`, but not before `first`. ERR_FULL, ERR_IO, ERR_MEMORY, with a reason; the disk stays
// usable.
int disk_compact(struct disk *disk, struct disk_compaction *compaction, unsigned family,
                 struct bytes first, struct bytes last, struct buffer *end_out,
                 struct reason *reason) MUST_CHECK;

// Whether a file that the compaction has replaced is still there; `file_out` names it. An open
// iterator keeps such files.
bool disk_has_old_files(struct disk *disk, const struct disk_compaction *compaction,
                        struct reason *file_out);

// The size of all current tables.
uint64_t disk_table_bytes(struct disk *disk);

void disk_close(struct disk *disk); // NULL is fine

// What an implementation provides; the functions above call it and assert their contracts.
struct disk_ops {
    const char *name;
    struct disk_batch *(*batch_new)(struct disk *disk);
    void (*batch_free)(struct disk_batch *batch);
    void (*batch_clear)(struct disk_batch *batch);
    void (*batch_put)(struct disk_batch *batch, unsigned family, struct bytes key,
                      struct bytes value);
    void (*batch_delete)(struct disk_batch *batch, unsigned family, struct bytes key);
    size_t (*batch_bytes)(const struct disk_batch *batch);
    int (*write)(struct disk *disk, struct disk_batch *batch);
    int (*sync)(struct disk *disk);
    int (*write_synced)(struct disk *disk, struct disk_batch *batch);    // NULL: write, then sync
    int (*write_and_unlock)(struct disk *disk, struct disk_batch *batch, // NULL: write, then unlock
                            pthread_rwlock_t *lock);
    int (*get)(struct disk *disk, unsigned family, struct bytes key, struct buffer *value);
    // Appends the values to `room`, and sets their lengths. NULL: a get for each key.
    int (*get_many)(struct disk *disk, unsigned family, const struct bytes *keys, size_t count,
                    size_t length_max, struct buffer *room, size_t *lengths_out);
    int (*iterator_open)(struct disk *disk, unsigned family, enum disk_read_pattern pattern,
                         struct disk_iterator **iterator_out);
    void (*iterator_close)(struct disk_iterator *iterator);
    void (*iterator_seek)(struct disk_iterator *iterator, struct bytes key);
    void (*iterator_seek_for_prev)(struct disk_iterator *iterator, struct bytes key);
    void (*iterator_set_limit)(struct disk_iterator *iterator, struct bytes limit); // may be NULL
    void (*iterator_seek_to_last)(struct disk_iterator *iterator);
    void (*iterator_next)(struct disk_iterator *iterator);
    void (*iterator_previous)(struct disk_iterator *iterator);
    bool (*iterator_is_valid)(const struct disk_iterator *iterator);
    struct bytes (*iterator_key)(const struct disk_iterator *iterator);
    struct bytes (*iterator_value)(const struct disk_iterator *iterator);
    int (*iterator_status)(const struct disk_iterator *iterator);
    int (*flush)(struct disk *disk);
    int (*empty)(struct disk *disk, struct reason *reason);
    int (*open_spare)(struct disk *disk, struct disk **spare_out, struct reason *reason);
    int (*take_spare)(struct disk *disk, struct disk *spare, struct reason *reason);
    void (*drop_spare)(struct disk *spare);
    uint64_t (*used_bytes)(struct disk *disk);
    uint64_t (*free_bytes)(struct disk *disk);
    uint64_t (*memory_bytes)(struct disk *disk);
    bool (*is_damaged)(struct disk *disk, struct reason *file_out); // NULL: it has no files
    int (*damaged_range)(struct disk *disk, unsigned family, struct buffer *first_out,
                         struct buffer *last_out);
    bool (*hold)(struct disk *disk, unsigned family, bool is_held);
    int (*drop_range)(struct disk *disk, unsigned family, struct bytes first, struct bytes last);
    int (*compact_begin)(struct disk *disk, struct disk_compaction *compaction);
    int (*compact)(struct disk *disk, struct disk_compaction *compaction, unsigned family,
                   struct bytes first, struct bytes last, struct buffer *end_out,
                   struct reason *reason);
    bool (*has_old_files)(struct disk *disk, const struct disk_compaction *compaction,
                          struct reason *file_out);
    uint64_t (*table_bytes)(struct disk *disk);
    void (*close)(struct disk *disk);
};

// Implementations embed these as their first member.
struct disk {
    const struct disk_ops *ops;
};
struct disk_batch {
    struct disk *disk;
};
struct disk_iterator {
    struct disk *disk;
};
