// The directory has no identity until all events are in it.
#include "server/receive_backup.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/os/file_owner.h"
#include "server/backup_intake.h"
#include "server/config/config.h"
#include "server/config/memory_budget.h"
#include "server/log/logger.h"
#include "server/node_storage.h"
#include "storage/disk/disk_rocksdb.h"
#include "storage/disk/write_log.h"
#include "storage/store.h"
#include "storage/store_threads.h"
#include "storage/unused_node.h"

enum { MEMORY_MB_AUTO = 128 }; // nobody reads meanwhile, and more does not write faster

struct receiver {
    const char *path;
    struct node_storage storage;
    struct logger *logger;
    struct store_threads *threads;
    sem_t woken;
    struct backup_intake intake;
};

static void note_done(void *context)
{
    sem_post(context);
}

static void wait_until_done(void *context)
{
    (void)sem_wait(context);
}

// What an interrupted restore has left.
static int remove_rest(const struct data_dir *dir, struct reason *reason)
{
    int log = openat(data_dir_fd(dir), "log", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (log >= 0) {
        write_log_forget(log);
        close(log);
    }
    int err = disk_rocksdb_destroy(data_dir_log_path(dir), reason);
    return err ? err : disk_rocksdb_destroy(data_dir_index_path(dir), reason);
}

// Takes a directory without a node, or with one that was never used.
static int take_directory(struct receiver *receiver, const struct config *config,
                          struct reason *reason)
{
    struct identity identity;
    int err = node_storage_lock(&receiver->storage, config, reason);
    if (err) {
        return err;
    }
    err = identity_read(receiver->storage.dir, &identity, reason);
    if (err == 0 && unused_node_is_in(receiver->storage.dir)) {
        err = unused_node_remove(receiver->storage.dir, reason);
    } else if (err == 0 || err == ERR_CORRUPT || err == ERR_VERSION) {
        return reason_set(reason, ERR_FOREIGN,
                          "%s has the events of a node: choose an empty or a new directory",
                          receiver->path);
    }
    if (err == IDENTITY_RESTORING) {
        reason_clear(reason);
        err = remove_rest(receiver->storage.dir, reason);
    }
    return err < 0 ? err : identity_begin_restore(receiver->storage.dir, reason);
}

static int open_store(struct receiver *receiver, const struct config *config, struct reason *reason)
{
    struct logger_config log = {.level = LOG_WARNING, .dest = "stderr"};
    bool is_capped = config->is_memory_auto && config->max_memory_mb > MEMORY_MB_AUTO;
    uint64_t memory_mb = is_capped ? MEMORY_MB_AUTO : config->max_memory_mb;
    struct memory_budget budget = memory_budget_divide(memory_mb * MIB, 0);
    uint64_t seed;
    receiver->storage.received_clock = backup_intake_clock(&receiver->intake);
    if (getrandom(&seed, sizeof seed, 0) != (ssize_t)sizeof seed) {
        return reason_set(reason, ERR_IO, TEXT_NO_RANDOM);
    }
    int err = logger_open(&log, &receiver->logger, reason);
    err = err ? err
              : node_storage_open(&receiver->storage, config, &budget, seed, receiver->logger,
                                  reason);
    if (err) {
        return err;
    }
    err = store_threads_start(receiver->storage.store, 0, 0, &receiver->threads);
    err = err ? err
              : store_port_open(receiver->storage.store, note_done, &receiver->woken,
                                &receiver->intake.port);
    return err ? reason_set(reason, err, "cannot start the store: %s", err_text(err)) : 0;
}

static int close_store(struct receiver *receiver)
{
    if (receiver->intake.port) {
        store_port_close(receiver->intake.port);
    }
    store_threads_stop(receiver->threads);
    struct store *store = receiver->storage.store;
    receiver->storage.store = NULL;
    return store ? store_close(store) : 0;
}

static int write_identity(struct receiver *receiver, bool joins, struct reason *reason)
{
    struct identity identity = backup_intake_identity(&receiver->intake, joins);
    if (uuid_random(&identity.node) ||
        getrandom(identity.run_randoms, sizeof identity.run_randoms[0], 0) < 0) {
        return reason_set(reason, ERR_IO, TEXT_NO_RANDOM);
    }
    struct uuid former = backup_intake_former(&receiver->intake, joins);
    if (node_storage_save_former(&receiver->storage, &former)) {
        return reason_set(reason, ERR_IO, "cannot write %s/former-cluster", receiver->path);
    }
    return identity_write(receiver->storage.dir, &identity, reason);
}

// Changes the owner of the directory and of all below it, and closes `fd`. It uses no paths and
// follows no links, because the new owner can replace any directory with a link meanwhile. 0 or an
// errno.
static int change_owner(int fd, const struct stat *owner)
{
    DIR *directory = fchown(fd, owner->st_uid, owner->st_gid) == 0 ? fdopendir(fd) : NULL;
    if (!directory) {
        int error = errno;
        close(fd);
        return error;
    }
    int error = 0;
    while (error == 0) {
        errno = 0;
        const struct dirent *entry = readdir(directory);
        if (!entry) {
            error = errno;
            break;
        }
        const char *name = entry->d_name;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
            continue;
        }
        int below = openat(fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (below >= 0) {
            error = change_owner(below, owner);
        } else if (errno != ENOTDIR ||
                   fchownat(fd, name, owner->st_uid, owner->st_gid, AT_SYMLINK_NOFOLLOW) != 0) {
            error = errno;
        }
    }
    closedir(directory);
    return error;
}

// The user who owns a link does not get root's directory that it leads to: it could be any.
static void warn_of_link(const char *path)
{
    char name[PATH_MAX];
    struct stat link;
    size_t length = strlen(path);
    while (length > 1 && path[length - 1] == '/') {
        length--;
    }
    snprintf(name, sizeof name, "%.*s", (int)length, path);
    if (lstat(name, &link) == 0 && S_ISLNK(link.st_mode)) {
        fprintf(stderr,
                "weir-server: warning: %s is a link to a directory of root, so the restored files "
                "belong to root. If the node runs as another user: chown -R USER: %s/\n",
                name, name);
    }
}

// What root restores belongs to whom the directory, or else the one above it, belongs to: that is
// mostly the server's user, who could not open it otherwise.
static int give_to_owner(int directory, const char *path, struct reason *reason)
{
    struct stat owner = {0};
    if (geteuid() != 0) {
        return 0;
    }
    if (fstat(directory, &owner) == 0 && owner.st_uid == 0) {
        (void)fstatat(directory, "..", &owner, 0);
    }
    if (owner.st_uid == 0) {
        warn_of_link(path);
        return 0;
    }
    int fd = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = fd < 0 ? errno : change_owner(fd, &owner);
    if (error != 0) {
        return reason_set(reason, ERR_IO,
                          "cannot give %s to user %u: %s. Empty it, and restore as that user", path,
                          (unsigned)owner.st_uid, strerror(error));
    }
    return 0;
}

int receive_backup(const struct config *config)
{
    struct receiver receiver = {
        .path = config->data_dir,
        .intake = {.from = stdin, .path = config->data_dir, .wait = wait_until_done},
    };
    struct backup_intake *intake = &receiver.intake;
    struct reason reason = {0};
    (void)umask(077);
    (void)sem_init(&receiver.woken, 0, 0);
    (void)setvbuf(stdin, NULL, _IOFBF, MIB);
    intake->wait_context = &receiver.woken;
    struct file_owner self = file_owner_switch(file_owner_of_directory(receiver.path, "lock"));
    int err = take_directory(&receiver, config, &reason);
    err = err ? err : backup_intake_read_list(intake, &reason);
    err = err ? err : open_store(&receiver, config, &reason);
    err = err ? err : backup_intake_read_events(intake, &reason);
    int closed = close_store(&receiver);
    if (!err && closed) {
        err =
            reason_set(&reason, closed, "cannot write to %s: %s", receiver.path, err_text(closed));
    }
    err = err ? err : write_identity(&receiver, config->joins, &reason);
    int directory = err ? -1 : fcntl(data_dir_fd(receiver.storage.dir), F_DUPFD_CLOEXEC, 0);
    if (!err && directory < 0) {
        err = reason_set(&reason, ERR_IO, "cannot open %s: %s", receiver.path, strerror(errno));
    }
    node_storage_abandon(&receiver.storage); // RocksDB may write files until it is closed
    file_owner_switch(self);
    if (!err) {
        err = give_to_owner(directory, receiver.path, &reason);
        close(directory);
    }
    logger_close(receiver.logger);
    backup_intake_deinit(intake);
    if (err) {
        fprintf(stderr, "weir-server: %s\n", reason.text);
    }
    return err ? EXIT_FAILURE : EXIT_SUCCESS;
}
