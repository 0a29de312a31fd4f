// Everything is opened through the directory itself, so that a path that leads elsewhere meanwhile
// changes nothing.

#include "client-cli/backup/backup_dir.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/common/whole_file.h"

#define LOCK_NAME "backup.lock" // not "lock", by which a node knows its directory
#define TEMPORARY_NAME "backup.tmp"
#define LIST_BYTES_MAX (256 * MIB)

static int fail_with(const struct backup_dir *dir, const char *what, const char *name,
                     struct reason *reason)
{
    return reason_set(reason, ERR_IO, "cannot %s %s/%s: %s", what, dir->path, name,
                      strerror(errno));
}

// Whether there is nothing that a backup has not left there.
static bool is_ours(const struct backup_dir *dir)
{
    if (faccessat(dir->fd, BACKUP_LIST_NAME, F_OK, 0) == 0 ||
        faccessat(dir->fd, BACKUP_BEGUN_NAME, F_OK, 0) == 0) {
        return true;
    }
    int fd = openat(dir->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *entries = fd < 0 ? NULL : fdopendir(fd);
    bool is_empty = entries != NULL;
    const struct dirent *entry;
    while (is_empty && (entry = readdir(entries)) != NULL) {
        const char *name = entry->d_name;
        is_empty = strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
                   strcmp(name, LOCK_NAME) == 0 || strcmp(name, TEMPORARY_NAME) == 0 ||
                   strcmp(name, "lost+found") == 0;
    }
    if (entries) {
        closedir(entries);
    }
    return is_empty;
}

static int take_lock(struct backup_dir *dir, struct reason *reason)
{
    dir->lock_fd = openat(dir->fd, LOCK_NAME, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (dir->lock_fd < 0) {
        return fail_with(dir, "create", LOCK_NAME, reason);
    }
    bool is_held = flock(dir->lock_fd, LOCK_EX | LOCK_NB) == 0;
    if (!is_held && errno != EWOULDBLOCK) {
        return fail_with(dir, "lock", LOCK_NAME, reason);
    }
    // The previous holder may have deleted the file, and then its lock keeps nobody out.
    struct stat file;
    if (!is_held || (fstat(dir->lock_fd, &file) == 0 && file.st_nlink == 0)) {
        return reason_set(reason, ERR_LOCKED,
                          "another weir backup is writing to %s: wait until it is done", dir->path);
    }
    return 0;
}

int backup_dir_open_to_read(struct backup_dir *dir, const char *path, struct reason *reason)
{
    *dir = (struct backup_dir){.path = path, .lock_fd = -1};
    dir->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return dir->fd >= 0 ? 0
                        : reason_set(reason, ERR_IO, "cannot open %s: %s", path, strerror(errno));
}

int backup_dir_open(struct backup_dir *dir, const char *path, struct reason *reason)
{
    *dir = (struct backup_dir){.path = path, .fd = -1, .lock_fd = -1};
    struct file_owner owner = file_owner_of_directory(path, LOCK_NAME);
    WRITE_AS(owner);
    bool is_new = mkdir(path, 0700) == 0;
    if (is_new ? !sync_parent(path) : errno != EEXIST) {
        return reason_set(reason, ERR_IO, "cannot create %s: %s", path, strerror(errno));
    }
    int err = backup_dir_open_to_read(dir, path, reason);
    dir->owner = owner;
    if (!err && !is_ours(dir)) {
        err = reason_set(reason, ERR_FOREIGN,
                         "%s is not empty and has no backup: name a new or empty directory", path);
    }
    err = err ? err : take_lock(dir, reason);
    if (err) {
        backup_dir_close(dir);
    }
    return err;
}

void backup_dir_close(struct backup_dir *dir)
{
    if (dir->lock_fd >= 0) {
        close(dir->lock_fd);
    }
    if (dir->fd >= 0) {
        close(dir->fd);
    }
    dir->fd = dir->lock_fd = -1;
}

static bool lacks(const struct backup_dir *dir, const char *name)
{
    return faccessat(dir->fd, name, F_OK, 0) < 0 && errno == ENOENT;
}

bool backup_dir_was_begun(const char *path)
{
    struct backup_dir dir;
    struct reason ignored;
    bool was_begun = backup_dir_open_to_read(&dir, path, &ignored) == 0 &&
                     !(lacks(&dir, BACKUP_LIST_NAME) && lacks(&dir, BACKUP_BEGUN_NAME) &&
                       lacks(&dir, LOCK_NAME));
    backup_dir_close(&dir);
    return was_begun;
}

void backup_dir_release_if_unused(const struct backup_dir *dir)
{
    assert(dir->lock_fd >= 0);
    char first[BACKUP_FILE_NAME_LENGTH + 1];
    backup_file_name(1, first);
    if (lacks(dir, BACKUP_LIST_NAME) && lacks(dir, first)) {
        (void)unlinkat(dir->fd, BACKUP_BEGUN_NAME, 0);
        (void)unlinkat(dir->fd, LOCK_NAME, 0);
    }
}

void backup_dir_remove(const char *path)
{
    static const char *const names[] = {BACKUP_LIST_NAME, BACKUP_BEGUN_NAME, TEMPORARY_NAME,
                                        LOCK_NAME};
    char file[BACKUP_FILE_NAME_LENGTH + 1];
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    uint32_t number = 1;
    do {
        backup_file_name(number++, file);
    } while (unlinkat(fd, file, 0) == 0);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        (void)unlinkat(fd, names[i], 0);
    }
    close(fd);
    (void)rmdir(path);
}

// --- Lists -------------------------------------------------------------------------------------

int backup_dir_read(const struct backup_dir *dir, const char *name, struct backup_list *list,
                    struct reason *reason)
{
    struct buffer text = {0};
    struct reason why = {0};
    int fd = openat(dir->fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? BACKUP_DIR_NONE : fail_with(dir, "read", name, reason);
    }
    bool is_read =
        (!dir->bypasses_cache || drop_cached_pages(fd)) && read_whole(fd, LIST_BYTES_MAX, &text);
    int err = is_read ? 0 : fail_with(dir, "read", name, reason);
    if (!err) {
        err = backup_list_parse(buffer_bytes(&text), list, &why);
        err = err ? reason_set(reason, err, "%s/%s: %s", dir->path, name, why.text) : 0;
    }
    close(fd);
    buffer_deinit(&text);
    return err;
}

int backup_dir_read_complete(const struct backup_dir *dir, struct backup_list *list,
                             struct reason *reason)
{
    int outcome = backup_dir_read(dir, BACKUP_LIST_NAME, list, reason);
    if (outcome != BACKUP_DIR_NONE) {
        return outcome;
    }
    return faccessat(dir->fd, BACKUP_BEGUN_NAME, F_OK, 0) == 0
               ? reason_set(reason, ERR_NOT_FOUND,
                            "%s has no complete backup: run `weir backup %s' to its end first",
                            dir->path, dir->path)
               : reason_set(reason, ERR_NOT_FOUND, "%s has no backup: the file %s is missing",
                            dir->path, BACKUP_LIST_NAME);
}

// False: see errno.
static bool write_temporary(const struct backup_dir *dir, struct bytes text)
{
    int fd = openat(dir->fd, TEMPORARY_NAME, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    if (!write_whole(fd, text) || fsync(fd) < 0) {
        int error = errno;
        close(fd);
        errno = error;
        return false;
    }
    return close(fd) == 0;
}

int backup_dir_write(const struct backup_dir *dir, const char *name, const struct backup_list *list,
                     struct reason *reason)
{
    struct buffer text = {0};
    if (backup_list_format(list, &text) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    WRITE_AS(dir->owner);
    // The first sync of the directory makes the names of the files durable that the list names.
    bool is_written = write_temporary(dir, buffer_bytes(&text)) && sync_if_supported(dir->fd) &&
                      renameat(dir->fd, TEMPORARY_NAME, dir->fd, name) == 0 &&
                      sync_if_supported(dir->fd);
    int err = is_written ? 0 : fail_with(dir, "write", name, reason);
    if (err) {
        (void)unlinkat(dir->fd, TEMPORARY_NAME, 0);
    }
    buffer_deinit(&text);
    return err;
}

int backup_dir_open_file(const struct backup_dir *dir, uint32_t number, int flags,
                         char name[BACKUP_FILE_NAME_LENGTH + 1])
{
    backup_file_name(number, name);
    WRITE_AS(dir->owner);
    return openat(dir->fd, name, flags | O_CLOEXEC, 0600);
}

uint64_t backup_list_bytes(const struct backup_list *list)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < list->files_count; i++) {
        bytes += list->files[i].length;
    }
    return bytes;
}
