// The sync of an append also commits the file's new length, which costs a small write as much time
// as its data. RocksDB allocates blocks ahead, but keeps the length (FALLOC_FL_KEEP_SIZE). It
// writes at its own offset and reads zeros as unused space, so the file can be lengthened from
// outside. The new space is also written, because the first sync of a block that is only allocated
// commits that change too: 10 KB took 230 µs instead of 130. The zeros go after the end of the
// file while no other write runs, so a wrong estimate does no harm.
//
// A crash can now leave a partial write followed by zeros: see write_log_cut_torn_end.
#include "storage/disk/write_log_space.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base/limits.h"
#include "storage/disk/write_log.h"

enum {
    STEP_BYTES = 1 * MIB,
    PIECE_BYTES = 16 * KIB,
    SMALL_BYTES_MAX = 32 * KIB, // larger writes gain nothing
    SMALL_WRITES_MIN = 32,
    RECORD_HEADER_BYTES = 7,
};

// The next sync of the file writes the zeros to the disk. Until then, the allocation makes sure
// that a crash leaves no other bytes there.
static void append_zeros(int fd, off_t length)
{
    void *zeros = calloc(1, PIECE_BYTES);
    bool goes_on = zeros && fallocate(fd, 0, length, STEP_BYTES) == 0;
    for (off_t offset = 0; goes_on && offset < STEP_BYTES; offset += PIECE_BYTES) {
        goes_on = pwrite(fd, zeros, PIECE_BYTES, length + offset) == PIECE_BYTES;
    }
    free(zeros);
}

static void lengthen_newest_file(int directory_fd)
{
    char name[32];
    struct stat status;
    snprintf(name, sizeof name, "%06" PRIu64 ".log", write_log_newest(directory_fd));
    int fd = openat(directory_fd, name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) {
        return;
    }
    if (fstat(fd, &status) == 0) {
        append_zeros(fd, status.st_size);
    }
    close(fd);
}

void write_log_space_prepare(struct write_log_space *space, int directory_fd,
                             pthread_rwlock_t *write_lock, size_t bytes)
{
    uint64_t left = atomic_load(&space->left_bytes);
    uint64_t needed = bytes + RECORD_HEADER_BYTES;
    if (bytes > SMALL_BYTES_MAX) {
        atomic_store(&space->small_writes, 0);
    } else if (atomic_load(&space->small_writes) < SMALL_WRITES_MIN) {
        atomic_fetch_add(&space->small_writes, 1);
    } else if (left < needed) {
        pthread_rwlock_wrlock(write_lock);
        lengthen_newest_file(directory_fd);
        pthread_rwlock_unlock(write_lock);
        left += STEP_BYTES;
    }
    atomic_store(&space->left_bytes, left > needed ? left - needed : 0);
}
