// A database that can be made again is never a reason to stop: what is damaged in it is removed,
// not repaired. RocksDB removes only files that carry names of its own; whatever else is in the way
// is somebody's, and is moved aside.
#include <errno.h>
#include <fcntl.h>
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

// Sets the path of the spare, and removes a spare that is there.
static int clear_spare(const char *path, char spare[PATH_BYTES_MAX], struct reason *reason)
{
    struct stat status;
    if (snprintf(spare, PATH_BYTES_MAX, "%s.next", path) >= PATH_BYTES_MAX) {
        return reason_set(reason, ERR_IO, "the path %s is too long", path);
    }
    return lstat(spare, &status) == 0 ? disk_rocksdb_destroy(spare, reason) : 0;
}

// The spare is only written, so it gets a smaller cache.
int disk_rocksdb_open_spare(struct disk *base, struct disk **spare_out, struct reason *reason)
{
    struct disk_rocksdb_config config = ((struct rocksdb_disk *)base)->config;
    char path[PATH_BYTES_MAX];
    int err = clear_spare(config.path, path, reason);
    config.path = path;
    config.block_cache_bytes /= 4;
    config.write_buffer_bytes /= 2;
    return err ? err : disk_rocksdb_open(&config, spare_out, reason);
}

// Readers wait meanwhile, and deleting large files can take seconds. So the old database takes the
// spare's place, and is deleted with it. On a file system that cannot exchange two directories, a
// crash may leave no database, and the next start makes a new one.
static int put_in_place(const char *spare, const char *path, struct reason *reason)
{
    struct stat status;
    if (lstat(path, &status) == 0 && S_ISDIR(status.st_mode) && // a link must stay in its place
        renameat2(AT_FDCWD, spare, AT_FDCWD, path, RENAME_EXCHANGE) == 0) {
        return 0;
    }
    int err = disk_rocksdb_destroy(path, reason);
    if (err == 0 && rename(spare, path) != 0) {
        err =
            reason_set(reason, ERR_IO, "cannot rename %s to %s: %s", spare, path, strerror(errno));
    }
    return err;
}

int disk_rocksdb_take_spare(struct disk *base, struct disk *spare, struct reason *reason)
{
    struct rocksdb_disk *disk = (struct rocksdb_disk *)base;
    struct rocksdb_disk *next = (struct rocksdb_disk *)spare;
    disk_detach(next);
    disk_detach(disk);
    int err = put_in_place(next->path, disk->path, reason);
    if (err == 0) {
        err = disk_attach(disk, reason);
    }
    atomic_store(&disk->has_failed, err != 0);
    return err;
}

void disk_rocksdb_drop_spare(struct disk *spare)
{
    struct rocksdb_disk *disk = (struct rocksdb_disk *)spare;
    struct reason ignored;
    disk_detach(disk);
    if (is_usable_directory(disk->path)) {
        (void)!disk_rocksdb_destroy(disk->path, &ignored); // the next spare tries again
    }
    disk_close(spare);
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
        char spare[PATH_BYTES_MAX];
        (void)clear_spare(disk->path, spare, &why_not); // a crash may have left one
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
