// A database that can be made again is never a reason to stop: what is damaged in it is removed,
// not repaired. RocksDB removes only files that carry names of its own; whatever else is in the way
// is somebody's, and is moved aside.
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/disk/disk_rocksdb_state.h"

enum { PATH_BYTES_MAX = 4096 };

static bool is_usable_directory(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && S_ISDIR(status.st_mode) &&
           access(path, R_OK | W_OK | X_OK) == 0;
}

static int move_aside(const char *path, struct reason *reason)
{
    char aside[PATH_BYTES_MAX];
    int length = snprintf(aside, sizeof aside, "%s.aside", path);
    if (length >= (int)sizeof aside || rename(path, aside) != 0) {
        return reason_set(reason, ERR_IO, "%s is in the way and cannot be renamed to %s: %s", path,
                          aside, strerror(errno));
    }
    return 0;
}

static void disk_detach(struct rocksdb_disk *disk)
{
    database_close(disk);
    if (disk->directory_fd >= 0) {
        close(disk->directory_fd);
        disk->directory_fd = -1;
    }
    atomic_store(&disk->has_failed, true);
}

int disk_rocksdb_empty(struct disk *base, struct reason *reason)
{
    struct rocksdb_disk *disk = (struct rocksdb_disk *)base;
    struct reason ignored;
    struct stat status;
    disk_detach(disk);
    bool is_there = lstat(disk->path, &status) == 0;
    bool is_removed = !is_there || disk_rocksdb_destroy(disk->path, &ignored) == 0;
    is_there = lstat(disk->path, &status) == 0;
    int result = 0;
    if (is_there && (!is_removed || !is_usable_directory(disk->path))) {
        result = move_aside(disk->path, reason);
    }
    result = result == 0 ? disk_attach(disk, reason) : result;
    atomic_store(&disk->has_failed, result != 0);
    return result;
}

int disk_rocksdb_open_derived(const struct disk_rocksdb_config *config, struct disk **disk_out,
                              struct reason *reason)
{
    struct rocksdb_disk *disk;
    struct reason why_not;
    int result = disk_new(config, &disk, reason);
    if (result != 0) {
        return result;
    }
    *disk_out = &disk->disk;
    result = disk_attach(disk, reason);
    if (result == 0) {
        return 0;
    }
    atomic_store(&disk->has_failed, true);
    if (result == ERR_LOCKED) {
        return DISK_ABSENT; // somebody looks at it
    }
    if (disk_rocksdb_empty(&disk->disk, &why_not) != 0) {
        *reason = why_not;
        return DISK_ABSENT;
    }
    return DISK_EMPTIED;
}
