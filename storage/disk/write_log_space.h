// Space at the end of the write-ahead log, allocated before small writes need it.
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

// Zero-initialised is valid.
struct write_log_space {
    atomic_uint_fast64_t left_bytes; // an estimate: RocksDB does not say where it writes
    atomic_uint small_writes;        // in a row
};

// Call before each synced write of `bytes` to the database in this directory. Lengthens the newest
// file with zeros if that will make the next syncs faster. A failure only costs that gain. Every
// write to the database must hold `write_lock`, and the caller must not hold it.
void write_log_space_prepare(struct write_log_space *space, int directory_fd,
                             pthread_rwlock_t *write_lock, size_t bytes);
