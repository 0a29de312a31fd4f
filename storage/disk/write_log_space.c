// The sync of an append also commits the file's new length, which costs a small write as much time
// as its data. RocksDB allocates blocks ahead, but keeps the length (FALLOC_FL_KEEP_SIZE). It
// writes at its own offset and reads zeros as unused space, so the file can be lengthened from
// outside. fallocate never changes written bytes: it needs no lock, and a wrong estimate does no
// harm.
//
// A crash can now leave a partial write followed by zeros: see write_log_cut_torn_end.
#include "storage/disk/write_log_space.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base/limits.h"
#include "storage/disk/write_log.h"

enum {
    STEP_BYTES = 1 * MIB,
    SMALL_BYTES_MAX = 32 * KIB, // larger writes gain nothing
    SMALL_WRITES_MIN = 32,
    RECORD_HEADER_BYTES = 7,
};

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
        (void)fallocate(fd, 0, status.st_size, STEP_BYTES);
    }
    close(fd);
}

void write_log_space_prepare(struct write_log_space *space, int directory_fd, size_t bytes)
{
    uint64_t left = atomic_load(&space->left_bytes);
    uint64_t needed = bytes + RECORD_HEADER_BYTES;
    if (bytes > SMALL_BYTES_MAX) {
        atomic_store(&space->small_writes, 0);
    } else if (atomic_load(&space->small_writes) < SMALL_WRITES_MIN) {
        atomic_fetch_add(&space->small_writes, 1);
    } else if (left < needed) {
        lengthen_newest_file(directory_fd);
        left += STEP_BYTES;
    }
    atomic_store(&space->left_bytes, left > needed ? left - needed : 0);
}
