// The log is judged by a list of the keys that an idle founder writes, so that any key which is
// added to weir later keeps a node instead of losing it. RocksDB removes its files one by one, and
// half of a log looks damaged: so the log is first renamed, which is atomic.
#include "storage/unused_node.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/commit/lifetime.h"
#include "storage/disk/disk_rocksdb.h"
#include "storage/disk/write_log.h"
#include "storage/identity.h"
#include "storage/store_state.h"

#define OLD_LOG "log.unused"
#define META_ACCESS_COPIED "access copied"     // written by version 1.0.0
#define RUN_RECORD META_RECORD "run/"          // and an actor: the last known start of that member
#define PROMISES_RECORD META_RECORD "promises" // a restart skips ids, and remembers that here

enum { UNUSED_TABLE_BYTES_MAX = 64 * 1024 };

static bool is_key_of_every_log(struct bytes key)
{
    static const char *const KEYS[] = {META_FORMAT,     META_LEASE,         META_CLEAN,
                                       META_TOTALS,     META_SCRUB,         META_BORN,
                                       PROMISES_RECORD, META_ACCESS_COPIED, META_TAGS};
    for (size_t i = 0; i < sizeof KEYS / sizeof KEYS[0]; i++) {
        if (bytes_equal(key, bytes_of_text(KEYS[i]))) {
            return true;
        }
    }
    return false;
}

static bool is_family_unused(struct disk *log, unsigned family)
{
    struct disk_iterator *iterator;
    if (disk_iterator_open(log, family, DISK_READ_POINT, &iterator) != 0) {
        return false;
    }
    unsigned runs_count = 0;
    disk_iterator_seek(iterator, bytes_of_text(""));
    while (family == LOG_META && disk_iterator_is_valid(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        bool is_run = key.length > strlen(RUN_RECORD) &&
                      memcmp(key.data, RUN_RECORD, strlen(RUN_RECORD)) == 0;
        runs_count += is_run;
        if (runs_count > 1 || !(is_run || is_key_of_every_log(key))) {
            break;
        }
        disk_iterator_next(iterator);
    }
    bool is_unused = !disk_iterator_is_valid(iterator) && disk_iterator_status(iterator) == 0;
    disk_iterator_close(iterator);
    return is_unused;
}

static bool is_missing(const struct data_dir *dir, const char *name)
{
    return faccessat(data_dir_fd(dir), name, F_OK, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT;
}

// Every start with peers asks whether the node is unused, and a large log takes long to open.
static bool has_large_table(const struct data_dir *dir)
{
    DIR *log = opendir(data_dir_log_path(dir));
    bool is_large = false;
    const struct dirent *entry;
    while (log && !is_large && (entry = readdir(log)) != NULL) {
        const char *suffix = strrchr(entry->d_name, '.');
        struct stat status;
        is_large = suffix && strcmp(suffix, ".sst") == 0 &&
                   fstatat(dirfd(log), entry->d_name, &status, 0) == 0 &&
                   status.st_size > UNUSED_TABLE_BYTES_MAX;
    }
    if (log) {
        closedir(log);
    }
    return is_large;
}

bool unused_node_is_in(const struct data_dir *dir)
{
    if (!is_missing(dir, "access-on")) {
        return false;
    }
    if (is_missing(dir, "log")) {
        return !is_missing(dir, OLD_LOG); // unused_node_remove was interrupted
    }
    char path[PATH_MAX];
    struct stat status;
    struct write_log_damage damage;
    if (lstat(data_dir_log_path(dir), &status) != 0 || !S_ISDIR(status.st_mode) ||
        has_large_table(dir) || write_log_is_missing(data_dir_log_path(dir), path) ||
        write_log_find_damage(data_dir_log_path(dir), &damage)) {
        return false;
    }
    struct disk_rocksdb_config config = {
        .path = data_dir_log_path(dir),
        .families = LOG_FAMILY_NAMES,
        .families_count = LOG_FAMILIES,
        .has_write_log = true,
        .is_read_only = true,
        .block_cache_bytes = 4 * MIB,
        .write_buffer_bytes = 16 * MIB,
    };
    struct disk *log;
    struct reason reason = {0};
    if (disk_rocksdb_open(&config, &log, &reason) != 0) {
        return false;
    }
    bool is_unused = true;
    for (unsigned family = 0; family < LOG_FAMILIES && is_unused; family++) {
        is_unused = is_family_unused(log, family);
    }
    disk_close(log);
    return is_unused;
}

static int remove_old_log(const struct data_dir *dir, struct reason *reason)
{
    int fd = openat(data_dir_fd(dir), OLD_LOG, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    write_log_forget(fd);
    close(fd);
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/" OLD_LOG, data_dir_path(dir));
    return disk_rocksdb_destroy(path, reason);
}

static int cannot_remove(const struct data_dir *dir, struct reason *reason)
{
    return reason_set(reason, ERR_IO,
                      "cannot remove the unused node in %s: %s: choose another --data-dir",
                      data_dir_path(dir), strerror(errno));
}

// The index goes first: an index without a log means that the log was lost.
static int move_log_aside(struct data_dir *dir, struct reason *reason)
{
    int fd = data_dir_fd(dir);
    int err = disk_rocksdb_destroy(data_dir_index_path(dir), reason);
    if (err == 0) {
        err = remove_old_log(dir, reason);
    }
    if (err != 0) {
        return err;
    }
    if (renameat(fd, "log", fd, OLD_LOG) != 0 || fsync(fd) != 0) {
        return cannot_remove(dir, reason);
    }
    data_dir_forget_log(dir);
    return 0;
}

int unused_node_remove(struct data_dir *dir, struct reason *reason)
{
    int fd = data_dir_fd(dir);
    int err = is_missing(dir, "log") ? 0 : move_log_aside(dir, reason);
    if (err != 0) {
        return err;
    }
    if ((unlinkat(fd, "stamp", 0) != 0 && errno != ENOENT) || unlinkat(fd, "identity", 0) != 0 ||
        fsync(fd) != 0) {
        return cannot_remove(dir, reason);
    }
    return remove_old_log(dir, reason);
}
