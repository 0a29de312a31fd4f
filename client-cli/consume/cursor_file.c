// Written beside itself and renamed over the old one, which is atomic. Then, not before, it is
// synced: a consumer that is killed as soon as it has printed must still have moved on, and a sync
// takes milliseconds. A power failure in just these may, on a file system that renames before it
// writes, leave an empty file, which is refused with what to do.
//
// A file without a cluster beside it counts in the one that it is used with next.

#include "client-cli/consume/cursor_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client-cli/common/whole_file.h"
#include "client/weir.h"
#include "proto/model/reading/resume_cursor.h"

enum { CURSOR_FILE_BYTES_MAX = 4 * 1024 * 1024 };

static int parse(const char *path, struct buffer *text, struct reason *reason)
{
    struct weir_reason why = {.text = "it contains a NUL"};
    while (text->length > 0 && memchr(" \t\r\n", text->data[text->length - 1], 4)) {
        text->length--;
    }
    if (buffer_reserve(text, 1) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    text->data[text->length] = '\0';
    const char *cursor = (const char *)text->data;
    if (strlen(cursor) != text->length || weir_cursor_check(cursor, &why) != 0) {
        return reason_set(reason, ERR_INVALID,
                          "cursor file %s does not contain a cursor: %s; delete it to start over",
                          path, why.text);
    }
    return 0;
}

// Of a cursor that is there already.
static int read_cluster(struct cursor_file *file, struct reason *reason)
{
    FILE *from = fopen(file->path_cluster, "re");
    if (!from && errno == ENOENT) {
        return 0;
    }
    size_t length = from ? fread(file->cluster, 1, sizeof file->cluster - 1, from) : 0;
    if (from) {
        fclose(from);
    }
    file->cluster[length] = '\0';
    return length == sizeof file->cluster - 1
               ? 0
               : reason_set(reason, ERR_INVALID,
                            "%s does not name a cluster: delete it if %s belongs to the cluster "
                            "you use",
                            file->path_cluster, file->path);
}

// Returns the end of a resume cursor, from its separator on, or empty bytes.
static struct bytes accounted_part(struct bytes cursor)
{
    const uint8_t *at =
        cursor.length > 0 ? memchr(cursor.data, RESUME_CURSOR_SEPARATOR, cursor.length) : NULL;
    return at ? bytes_of(at, cursor.length - (size_t)(at - cursor.data)) : (struct bytes){0};
}

static bool is_at_or_after(struct bytes cursor, struct bytes other)
{
    struct version_vector vectors[2] = {0};
    struct reason ignored;
    bool result = resume_cursor_parse(cursor, &vectors[0], NULL, &ignored) == 0 &&
                  resume_cursor_parse(other, &vectors[1], NULL, &ignored) == 0 &&
                  version_vector_includes(&vectors[0], &vectors[1]);
    version_vector_deinit(&vectors[0]);
    version_vector_deinit(&vectors[1]);
    return result;
}

// FILE.resume counts for its own cursor and all later ones, so not if somebody has set FILE back.
// If it cannot be used, the consumer may get a notice once more.
static int add_accounted(struct cursor_file *file, struct buffer *cursor)
{
    struct buffer text = {0};
    struct reason ignored;
    int fd = open(file->path_resume, O_RDONLY | O_CLOEXEC);
    bool is_valid = fd >= 0 && read_whole(fd, CURSOR_FILE_BYTES_MAX, &text) &&
                    parse(file->path_resume, &text, &ignored) == 0 &&
                    accounted_part(buffer_bytes(cursor)).length == 0 &&
                    is_at_or_after(buffer_bytes(cursor), buffer_bytes(&text));
    struct bytes accounted = is_valid ? accounted_part(buffer_bytes(&text)) : (struct bytes){0};
    bool has_failed = buffer_append(&file->accounted, accounted) ||
                      buffer_append(cursor, accounted) || buffer_append(cursor, bytes_of("", 1));
    cursor->length -= !has_failed;
    if (fd >= 0) {
        close(fd);
    }
    buffer_deinit(&text);
    return has_failed ? ERR_MEMORY : 0;
}

int cursor_file_open(struct cursor_file *file, const char *path, struct buffer *cursor_out,
                     struct reason *reason)
{
    *file = (struct cursor_file){.path = path};
    if (!path) {
        return CURSOR_FILE_NEW;
    }
    bool has_paths = asprintf(&file->path_temporary, "%s.tmp", path) >= 0 &&
                     asprintf(&file->path_cluster, "%s.cluster", path) >= 0 &&
                     asprintf(&file->path_resume, "%s.resume", path) >= 0;
    if (!has_paths) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    file->owner = file_owner_of_file(path);
    WRITE_AS(file->owner);
    int outcome = CURSOR_FILE_NEW;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno != ENOENT) {
        return reason_set(reason, ERR_IO, "cannot read cursor file %s: %s", path, strerror(errno));
    }
    if (fd >= 0) {
        if (!read_whole(fd, CURSOR_FILE_BYTES_MAX, cursor_out)) {
            outcome =
                reason_set(reason, ERR_IO, "cannot read cursor file %s: %s", path, strerror(errno));
        } else {
            outcome = parse(path, cursor_out, reason);
            outcome = outcome != 0 ? outcome : read_cluster(file, reason);
        }
        close(fd);
    }
    if (outcome < 0) {
        return outcome;
    }
    file->is_new = outcome == CURSOR_FILE_NEW;
    if (!file->is_new && add_accounted(file, cursor_out) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    if (file->accounted.length == 0) {
        unlink(file->path_resume); // a later cursor would make it count
    }
    fd = open(file->path_temporary, O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
    if (fd < 0) {
        return reason_set(reason, ERR_IO, "cannot write cursor file %s: %s", path, strerror(errno));
    }
    close(fd);
    unlink(file->path_temporary);
    return outcome;
}

void cursor_file_close(struct cursor_file *file)
{
    free(file->path_temporary);
    free(file->path_cluster);
    free(file->path_resume);
    buffer_deinit(&file->accounted);
    buffer_deinit(&file->written);
}

static bool replace(const struct cursor_file *file, const char *path, struct bytes text)
{
    WRITE_AS(file->owner);
    int fd = open(file->path_temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    if (fd < 0) {
        return false;
    }
    bool is_written = write_whole(fd, text) && rename(file->path_temporary, path) == 0;
    if (is_written && sync_if_supported(fd)) {
        return close(fd) == 0;
    }
    int error = errno;
    unlink(file->path_temporary);
    close(fd);
    errno = error;
    return false;
}

int cursor_file_belongs(struct cursor_file *file, const char *cluster, struct reason *reason)
{
    char line[CURSOR_FILE_CLUSTER_SIZE + 1];
    bool is_none = strspn(cluster, "0-") == strlen(cluster);
    if (!file->path || file->cluster[0] || is_none) {
        return 0;
    }
    int length = snprintf(line, sizeof line, "%s\n", cluster);
    if (!replace(file, file->path_cluster, bytes_of(line, (size_t)length))) {
        return reason_set(reason, ERR_IO, "cannot write %s: %s", file->path_cluster,
                          strerror(errno));
    }
    snprintf(file->cluster, sizeof file->cluster, "%s", cluster);
    return 0;
}

static int write_accounted(struct cursor_file *file, struct bytes cursor, struct reason *reason)
{
    struct bytes accounted = accounted_part(cursor);
    if (accounted.length == 0 || bytes_equal(accounted, buffer_bytes(&file->accounted))) {
        return 0;
    }
    if (!replace(file, file->path_resume, cursor)) {
        return reason_set(reason, ERR_IO, "cannot write %s: %s", file->path_resume,
                          strerror(errno));
    }
    buffer_clear(&file->accounted);
    int err = buffer_append(&file->accounted, accounted);
    return err != 0 ? reason_set(reason, err, "%s", err_text(err)) : 0;
}

static int write_position(struct cursor_file *file, struct bytes cursor, struct instant now,
                          struct reason *reason)
{
    struct buffer text = {0};
    int err = buffer_append(&text, cursor);
    err = err != 0 ? err : buffer_append(&text, bytes_of("\n", 1));
    if (err != 0) {
        buffer_deinit(&text);
        return reason_set(reason, err, "%s", err_text(err));
    }
    if (!bytes_equal(buffer_bytes(&text), buffer_bytes(&file->written)) &&
        !replace(file, file->path, buffer_bytes(&text))) {
        buffer_deinit(&text);
        return reason_set(reason, ERR_IO, "cannot write cursor file %s: %s", file->path,
                          strerror(errno));
    }
    buffer_deinit(&file->written);
    file->written = text;
    file->changed = now;
    return 0;
}

// FILE.resume must not get ahead of FILE, because it would not count then. A new FILE comes second,
// so that it never exists alone.
int cursor_file_write(struct cursor_file *file, struct bytes cursor, struct instant now,
                      struct reason *reason)
{
    if (!file->path) {
        return 0;
    }
    int err = file->is_new ? write_accounted(file, cursor, reason) : 0;
    if (err != 0) {
        return err;
    }
    file->is_new = false;
    struct bytes position = bytes_of(cursor.data, cursor.length - accounted_part(cursor).length);
    err = write_position(file, position, now, reason);
    return err != 0 ? err : write_accounted(file, cursor, reason);
}

static int sync_names(const struct cursor_file *file, struct reason *reason)
{
    return sync_parent(file->path)
               ? 0
               : reason_set(reason, ERR_IO, "cannot sync the directory of %s: %s", file->path,
                            strerror(errno));
}

// The cursor may move back, so FILE.resume comes first, as for a new file.
int cursor_file_move(struct cursor_file *file, const char *cluster, struct bytes cursor,
                     struct reason *reason)
{
    if (!file->path) {
        return 0;
    }
    if (accounted_part(cursor).length == 0) {
        unlink(file->path_resume);
    }
    buffer_clear(&file->accounted);
    file->is_new = true;
    int err = cursor_file_write(file, cursor, file->changed, reason);
    if (err != 0) {
        return err;
    }
    err = sync_names(file, reason);
    if (err != 0) {
        return err;
    }
    file->cluster[0] = '\0';
    err = cursor_file_belongs(file, cluster, reason);
    return err != 0 ? err : sync_names(file, reason);
}
