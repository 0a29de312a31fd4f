// Files that a list names are never written again, so that programs that copy a backup elsewhere
// copy each file once.
//
// Linux reports a failed write to the disk only once, and keeps the bytes in the page cache. So a
// file is removed when any sync of it fails, and a file of an earlier run is read from the disk.

#include "client-cli/backup/backup_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "client-cli/backup/backup_walk.h"
#include "client-cli/common/whole_file.h"

// What is not on the disk yet; a node there waits for that, too, when it syncs its events.
#define PUSH_BYTES (2 * MIB)

static int fail_to_write(const struct backup_writer *writer, const char *name,
                         struct reason *reason)
{
    return reason_set(reason, ERR_IO,
                      "cannot write %s/%s: %s. Run the same command again when that is solved: it "
                      "continues from here",
                      writer->dir.path, name, strerror(errno));
}

static uint32_t next_number(const struct backup_writer *writer)
{
    const struct backup_list *list = &writer->list;
    return list->files_count ? list->files[list->files_count - 1].number + 1 : 1;
}

static void close_file(struct backup_writer *writer)
{
    if (writer->fd >= 0) {
        close(writer->fd);
        writer->fd = -1;
    }
}

static void remove_from(const struct backup_writer *writer, uint32_t number)
{
    char name[BACKUP_FILE_NAME_LENGTH + 1];
    do {
        backup_file_name(number++, name);
    } while (unlinkat(writer->dir.fd, name, 0) == 0);
}

// Reports errno, and removes the current file, which no list names yet.
static int discard_file(struct backup_writer *writer, const char *name, struct reason *reason)
{
    int err = fail_to_write(writer, name, reason);
    close_file(writer);
    remove_from(writer, next_number(writer));
    return err;
}

// Ends the file that is written, if there is one: it is durable, and part of the list.
static int end_file(struct backup_writer *writer, struct reason *reason)
{
    char name[BACKUP_FILE_NAME_LENGTH + 1];
    uint32_t number = next_number(writer);
    backup_file_name(number, name);
    if (writer->fd < 0) {
        return 0;
    }
    if (fsync(writer->fd) < 0) {
        return discard_file(writer, name, reason);
    }
    int fd = writer->fd;
    writer->fd = -1;
    if (close(fd) < 0) {
        return discard_file(writer, name, reason);
    }
    int err = backup_list_add_file(&writer->list, number, writer->length);
    return err == ERR_MEMORY ? reason_set(reason, err, "%s", err_text(err)) : err;
}

// --- What an interrupted run has left ----------------------------------------------------------

// Takes what is right of the file into the list, and cuts off the rest. Positive: something was.
// ERR_IO: see errno. Holes are cut off too, because no list names their removals as missing.
static int adopt_file(struct backup_writer *writer)
{
    bool is_cut = false;
    for (;;) {
        struct backup_list seen = {0};
        struct backup_walk walk = {.seen = &seen, .refuses_holes = true};
        int err = backup_list_copy(&writer->list, &seen);
        if (err) {
            return err;
        }
        err = lseek(writer->fd, 0, SEEK_SET) < 0
                  ? ERR_IO
                  : backup_walk_file(&walk, writer->fd, INT64_MAX, NULL);
        if (!err && walk.complete == walk.offset) {
            backup_list_deinit(&writer->list);
            writer->list = seen;
            writer->length = walk.offset;
            return is_cut;
        }
        backup_list_deinit(&seen);
        if (err == ERR_IO || err == ERR_MEMORY) {
            return err;
        }
        if (ftruncate(writer->fd, (off_t)walk.complete) < 0) {
            return ERR_IO;
        }
        is_cut = true;
    }
}

static int adopt_all(struct backup_writer *writer, struct reason *reason)
{
    for (;;) {
        char name[BACKUP_FILE_NAME_LENGTH + 1];
        writer->fd = backup_dir_open_file(&writer->dir, next_number(writer), O_RDWR, name);
        if (writer->fd < 0) {
            return errno == ENOENT ? 0 : fail_to_write(writer, name, reason);
        }
        int outcome = drop_cached_pages(writer->fd) ? adopt_file(writer) : ERR_IO;
        if (outcome < 0) {
            return outcome == ERR_IO ? discard_file(writer, name, reason) : outcome;
        }
        bool is_last = outcome > 0 || writer->length == 0;
        int err = writer->length > 0 ? end_file(writer, reason) : 0;
        if (err || is_last) {
            close_file(writer);
            remove_from(writer, next_number(writer)); // what was empty, too
            return err;
        }
    }
}

// --- Opening -----------------------------------------------------------------------------------

// Reads the list that knows most. Positive: no list was found.
static int read_lists(struct backup_writer *writer, struct reason *reason)
{
    struct backup_list begun = {0};
    struct backup_list *list = &writer->list;
    int outcome = backup_dir_read(&writer->dir, BACKUP_LIST_NAME, list, reason);
    if (outcome < 0) {
        return outcome;
    }
    writer->old_bytes = backup_list_bytes(list);
    int other = backup_dir_read(&writer->dir, BACKUP_BEGUN_NAME, &begun, reason);
    if (other == 0 && (outcome > 0 || begun.files_count > list->files_count)) {
        backup_list_deinit(list);
        *list = begun;
        return 0;
    }
    backup_list_deinit(&begun);
    return other < 0 ? other : outcome;
}

static int begin_list(struct backup_writer *writer, const struct uuid *cluster,
                      const char *cluster_name, struct reason *reason)
{
    struct backup_list *list = &writer->list;
    int outcome = read_lists(writer, reason);
    if (outcome < 0) {
        return outcome;
    }
    if (outcome == 0 && !uuid_equal(&list->cluster, cluster)) {
        char text[UUID_TEXT_LENGTH + 1];
        uuid_format(&list->cluster, text);
        return reason_set(reason, ERR_FOREIGN,
                          "%s has a backup of cluster '%s' (%s), and this node is in another one: "
                          "name another directory",
                          writer->dir.path, list->cluster_name, text);
    }
    list->cluster = *cluster;
    snprintf(list->cluster_name, sizeof list->cluster_name, "%s", cluster_name);
    return outcome == 0 ? 0 : backup_dir_write(&writer->dir, BACKUP_BEGUN_NAME, list, reason);
}

int backup_writer_open(struct backup_writer *writer, const char *path, const struct uuid *cluster,
                       const char *cluster_name, struct reason *reason)
{
    *writer = (struct backup_writer){.fd = -1};
    int err = backup_dir_open(&writer->dir, path, reason);
    err = err ? err : begin_list(writer, cluster, cluster_name, reason);
    err = err ? err : backup_check_lengths(&writer->dir, &writer->list, reason);
    err = err ? err : adopt_all(writer, reason);
    if (err) {
        backup_writer_close(writer);
    }
    return err == ERR_MEMORY ? reason_set(reason, err, "%s", err_text(err)) : err;
}

void backup_writer_close(struct backup_writer *writer)
{
    close_file(writer);
    backup_dir_close(&writer->dir);
    backup_list_deinit(&writer->list);
}

// --- Writing -----------------------------------------------------------------------------------

// Starts writing to the disk. False: an earlier write has failed, see errno; fsync will not repeat
// that.
static bool push_to_disk(struct backup_writer *writer)
{
    uint64_t start = writer->pushed;
    if (writer->length - start < PUSH_BYTES) {
        return true;
    }
    writer->pushed = writer->length;
    if (sync_file_range(writer->fd, (off_t)start, (off_t)(writer->length - start),
                        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0) {
        return true;
    }
    // The call is missing or forbidden here: fsync does all the work.
    return errno == ENOSYS || errno == EINVAL || errno == ENOTSUP || errno == EPERM;
}

int backup_writer_append(struct backup_writer *writer, struct bytes chunks, struct reason *reason)
{
    char name[BACKUP_FILE_NAME_LENGTH + 1];
    backup_file_name(next_number(writer), name);
    if (next_number(writer) > BACKUP_FILES_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "%s has as many files as a backup can have: name a new directory",
                          writer->dir.path);
    }
    if (writer->fd < 0) {
        writer->fd = backup_dir_open_file(&writer->dir, next_number(writer),
                                          O_WRONLY | O_CREAT | O_TRUNC, name);
        writer->length = writer->pushed = 0;
    }
    if (writer->fd < 0 || !write_whole(writer->fd, chunks)) {
        return fail_to_write(writer, name, reason);
    }
    writer->length += chunks.length;
    return push_to_disk(writer) ? 0 : discard_file(writer, name, reason);
}

int backup_writer_end_file(struct backup_writer *writer, struct reason *reason)
{
    int err = end_file(writer, reason);
    return err ? err : backup_dir_write(&writer->dir, BACKUP_BEGUN_NAME, &writer->list, reason);
}

int backup_writer_finish(struct backup_writer *writer, struct reason *reason)
{
    int err = end_file(writer, reason);
    err = err ? err : backup_dir_write(&writer->dir, BACKUP_LIST_NAME, &writer->list, reason);
    if (!err) {
        (void)unlinkat(writer->dir.fd, BACKUP_BEGUN_NAME, 0);
    }
    return err;
}
