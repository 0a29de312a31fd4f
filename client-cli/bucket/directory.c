// Objects as files. A put writes and syncs a hidden file, and then gives it its name by a call that
// fails if the name is taken, so a reader never sees a part of an object. The writer locks its
// hidden file; one without a lock was left by a crash, and the next writer removes it.

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/bucket/backend.h"
#include "client-cli/bucket/listing.h"
#include "client-cli/common/whole_file.h"
#include "proto/os/file_owner.h"

#define HIDDEN_PREFIX ".weir-put-"

enum { ATTEMPTS_MAX = 8, HIDDEN_NAME_SIZE = 32 };

struct directory {
    int fd;
    struct file_owner owner;
};

static int root_of(const struct bucket *bucket)
{
    return ((const struct directory *)bucket->state)->fd;
}

static struct file_owner owner_of(const struct bucket *bucket)
{
    return ((const struct directory *)bucket->state)->owner;
}

static mode_t file_mode_of(const struct bucket *bucket)
{
    struct stat model;
    bool has_model = fstatat(root_of(bucket), bucket->model, &model, 0) == 0;
    return 0600 | (has_model ? model.st_mode & 0066 : 0);
}

// Everyone who may read the files may enter their folders.
static mode_t folder_mode_of(const struct bucket *bucket)
{
    mode_t mode = file_mode_of(bucket);
    return mode | (mode & 0444) >> 2;
}

// Turns errno into a reason.
static int fail_with_errno(const struct bucket *bucket, const char *verb, const char *key,
                           struct reason *reason)
{
    int error = errno;
    const char *remedy = error == ENOSPC || error == EDQUOT    ? ": make room on that disk"
                         : error == EACCES || error == EPERM   ? ": check its owner and permissions"
                         : error == ENOENT || error == ENOTDIR ? ": check the path"
                                                               : "";
    return reason_set(reason, error == ENOENT && !bucket->is_open ? ERR_NOT_FOUND : ERR_IO,
                      "cannot %s %s%s%s: %s%s", verb, bucket->location, key[0] ? "/" : "", key,
                      strerror(error), remedy);
}

static void close_keeping_errno(int fd)
{
    int error = errno;
    close(fd);
    errno = error;
}

// `folder` is empty, or ends with a slash. Returns -1 with errno.
static int open_folder(const struct bucket *bucket, const char *folder)
{
    return openat(root_of(bucket), folder[0] ? folder : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static DIR *read_folder(const struct bucket *bucket, const char *folder)
{
    int fd = open_folder(bucket, folder);
    DIR *stream = fd < 0 ? NULL : fdopendir(fd);
    if (fd >= 0 && !stream) {
        close_keeping_errno(fd);
    }
    return stream;
}

// Shortens "a/b/c" or "a/b/c/" to "a/b/", and "a" to "". False: it was empty.
static bool go_up(char *path)
{
    size_t length = strlen(path);
    if (length == 0) {
        return false;
    }
    char *slash = memrchr(path, '/', length - 1);
    *(slash ? slash + 1 : path) = '\0';
    return true;
}

// Syncs every folder above the key: a rival may have made one, and died before it synced.
static bool sync_folders(const struct bucket *bucket, const char *key)
{
    char folder[BUCKET_KEY_SIZE];
    snprintf(folder, sizeof folder, "%s", key);
    while (go_up(folder)) {
        int fd = open_folder(bucket, folder);
        bool is_synced = fd < 0 ? errno == ENOENT : sync_if_supported(fd);
        if (fd >= 0) {
            close_keeping_errno(fd);
        }
        if (!is_synced) {
            return false;
        }
    }
    return true;
}

static void remove_abandoned(const struct bucket *bucket)
{
    DIR *stream = read_folder(bucket, "");
    if (!stream) {
        return;
    }
    for (const struct dirent *entry; (entry = readdir(stream));) {
        if (strncmp(entry->d_name, HIDDEN_PREFIX, strlen(HIDDEN_PREFIX)) != 0) {
            continue;
        }
        int fd = openat(root_of(bucket), entry->d_name, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
        if (fd < 0) {
            continue;
        }
        if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
            (void)unlinkat(root_of(bucket), entry->d_name, 0);
        }
        close(fd);
    }
    closedir(stream);
}

static int open_directory(struct bucket *bucket, struct reason *reason)
{
    struct directory *directory = malloc(sizeof *directory);
    if (!directory) {
        return ERR_MEMORY;
    }
    bucket->state = directory;
    directory->fd = -1;
    directory->owner = file_owner_of_directory(bucket->location, NULL);
    WRITE_AS(directory->owner);
    bool writes = bucket->options.writes;
    if (writes && mkdir(bucket->location, 0700) < 0 && errno != EEXIST) {
        return fail_with_errno(bucket, "create", "", reason);
    }
    directory->fd = open(bucket->location, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory->fd < 0 || (writes && !sync_parent(bucket->location))) {
        return fail_with_errno(bucket, "open", "", reason);
    }
    if (writes) {
        remove_abandoned(bucket);
    }
    return 0;
}

static void close_directory(struct bucket *bucket)
{
    if (root_of(bucket) >= 0) {
        close(root_of(bucket));
    }
    free(bucket->state);
}

static bool make_folders(const struct bucket *bucket, const char *key)
{
    for (const char *slash = strchr(key, '/'); slash; slash = strchr(slash + 1, '/')) {
        char folder[BUCKET_KEY_SIZE];
        snprintf(folder, sizeof folder, "%.*s", (int)(slash - key), key);
        if (mkdirat(root_of(bucket), folder, folder_mode_of(bucket)) < 0 && errno != EEXIST) {
            return false;
        }
    }
    return true;
}

// NFS lacks the first call, and FAT the second.
static bool give_name(int root, const char *hidden, const char *key)
{
    return renameat2(root, hidden, root, key, RENAME_NOREPLACE) == 0 ||
           (errno != EEXIST && errno != ENOENT && linkat(root, hidden, root, key, 0) == 0);
}

// False: see errno.
static bool put_once(const struct bucket *bucket, const char *key, struct bytes data)
{
    int root = root_of(bucket);
    char hidden[HIDDEN_NAME_SIZE];
    uint64_t number;
    if (getrandom(&number, sizeof number, 0) != sizeof number) {
        return false;
    }
    snprintf(hidden, sizeof hidden, HIDDEN_PREFIX "%016" PRIx64, number);
    int fd = openat(root, hidden, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, file_mode_of(bucket));
    if (fd < 0) {
        return false;
    }
    (void)flock(fd, LOCK_EX | LOCK_NB); // without the lock, the worst case is another attempt
    bool is_stored = write_whole(fd, data) && sync_if_supported(fd) && make_folders(bucket, key) &&
                     give_name(root, hidden, key);
    int error = errno;
    close(fd);
    (void)unlinkat(root, hidden, 0);
    errno = error;
    return is_stored;
}

static int put_file(struct bucket *bucket, const char *key, struct bytes data,
                    struct reason *reason)
{
    WRITE_AS(owner_of(bucket));
    // ENOENT: another process removed the empty folder, or the hidden file before it was locked.
    bool is_stored = put_once(bucket, key, data);
    for (int i = 1; !is_stored && errno == ENOENT && i < ATTEMPTS_MAX; i++) {
        is_stored = put_once(bucket, key, data);
    }
    if ((!is_stored && errno != EEXIST) || !sync_folders(bucket, key)) {
        return fail_with_errno(bucket, "write", key, reason);
    }
    return is_stored ? 0 : BUCKET_EXISTS;
}

static int read_file(int fd, size_t length, struct buffer *out)
{
    struct stat status;
    if (fstat(fd, &status) < 0) {
        return ERR_IO;
    }
    if (length == 0 && status.st_size > BUCKET_OBJECT_BYTES_MAX) {
        return ERR_LIMIT;
    }
    size_t wanted = length > 0 && (off_t)length < status.st_size ? length : (size_t)status.st_size;
    if (buffer_reserve(out, wanted) != 0) {
        return ERR_MEMORY;
    }
    while (out->length < wanted) {
        ssize_t count = read(fd, out->data + out->length, wanted - out->length);
        if (count == 0) {
            break;
        }
        if (count < 0 && errno != EINTR) {
            return ERR_IO;
        }
        out->length += count > 0 ? (size_t)count : 0;
    }
    return 0;
}

static int get_file(struct bucket *bucket, const char *key, size_t length, struct buffer *out,
                    struct reason *reason)
{
    int fd = openat(root_of(bucket), key, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? BUCKET_MISSING : fail_with_errno(bucket, "read", key, reason);
    }
    bool is_ready = !bucket->options.bypasses_cache || drop_cached_pages(fd);
    int err = is_ready ? read_file(fd, length, out) : ERR_IO;
    close_keeping_errno(fd);
    return err == ERR_IO ? fail_with_errno(bucket, "read", key, reason) : err;
}

static int remove_file(struct bucket *bucket, const char *key, struct reason *reason)
{
    WRITE_AS(owner_of(bucket));
    if (unlinkat(root_of(bucket), key, 0) < 0 && errno != ENOENT) {
        return fail_with_errno(bucket, "delete", key, reason);
    }
    char folder[BUCKET_KEY_SIZE];
    snprintf(folder, sizeof folder, "%s", key);
    while (go_up(folder) && folder[0] && unlinkat(root_of(bucket), folder, AT_REMOVEDIR) == 0) {
    }
    return sync_folders(bucket, key) ? 0 : fail_with_errno(bucket, "delete", key, reason);
}

// Adds the files of one folder that the query selects, and the folders that may hold such files.
static int read_entries(struct bucket *bucket, const struct bucket_query *query, const char *folder,
                        struct bucket_listing *out, struct reason *reason)
{
    DIR *stream = read_folder(bucket, folder);
    if (!stream) {
        return errno == ENOENT || errno == ENOTDIR
                   ? 0
                   : fail_with_errno(bucket, "list", folder, reason);
    }
    const struct bucket_query all = {.prefix = query->prefix, .after = "", .folds = true};
    int err = 0;
    while (err == 0) {
        errno = 0;
        const struct dirent *entry = readdir(stream);
        if (!entry) {
            err = errno ? fail_with_errno(bucket, "list", folder, reason) : 0;
            break;
        }
        char key[2 * BUCKET_KEY_SIZE + 1];
        struct stat status;
        size_t length = (size_t)snprintf(key, sizeof key, "%s%s/", folder, entry->d_name);
        if (entry->d_name[0] == '.' || strcmp(entry->d_name, "lost+found") == 0 ||
            strncmp(key, query->after, length) < 0) {
            continue;
        }
        if (fstatat(dirfd(stream), entry->d_name, &status, 0) < 0) {
            err = errno == ENOENT ? 0 : fail_with_errno(bucket, "list", folder, reason);
        } else if (S_ISDIR(status.st_mode)) {
            err = listing_add(out, &all, key, 0);
        } else {
            key[length - 1] = '\0';
            err = listing_add(out, query, key, (uint64_t)status.st_size);
        }
    }
    closedir(stream);
    listing_finish(out, 0);
    return err;
}

// Recurses at most BUCKET_KEY_SIZE / 2 deep. As in S3, a folder exists only if it holds an object.
// NOLINTNEXTLINE(misc-no-recursion)
static int walk_folder(struct bucket *bucket, const struct bucket_query *query, const char *folder,
                       struct bucket_listing *out, struct reason *reason)
{
    struct bucket_listing here = {0};
    int err = read_entries(bucket, query, folder, &here, reason);
    for (size_t i = 0; !err && i < here.count && (!query->max || out->count < query->max); i++) {
        const char *key = here.entries[i].key;
        if (key[strlen(key) - 1] != '/') {
            err = listing_add(out, query, key, here.entries[i].size);
        } else if (!query->folds) {
            err = walk_folder(bucket, query, key, out, reason);
        } else {
            const struct bucket_query any = {.prefix = key, .after = "", .max = 1};
            struct bucket_listing inside = {0};
            err = walk_folder(bucket, &any, key, &inside, reason);
            err = err || inside.count == 0 ? err : listing_add(out, query, key, 0);
            bucket_listing_deinit(&inside);
        }
    }
    bucket_listing_deinit(&here);
    return err;
}

static int list_files(struct bucket *bucket, const struct bucket_query *query,
                      struct bucket_listing *out, struct reason *reason)
{
    char folder[BUCKET_KEY_SIZE];
    const char *slash = strrchr(query->prefix, '/');
    snprintf(folder, sizeof folder, "%.*s", slash ? (int)(slash + 1 - query->prefix) : 0,
             query->prefix);
    return walk_folder(bucket, query, folder, out, reason);
}

const struct backend backend_directory = {
    .open = open_directory,
    .close = close_directory,
    .put = put_file,
    .get = get_file,
    .remove = remove_file,
    .list = list_files,
};
