// Written beside itself and renamed over the old one, which is atomic. Then, not before, it is
// synced: a consumer that is killed as soon as it has printed must still have moved on, and a sync
// takes milliseconds. A power failure in just these may, on a file system that renames before it
// writes, leave an empty file, which is refused with what to do.
//
// Up to 1.3.0 the file had a bare cursor. FILE.cluster named its cluster, and FILE.resume had its
// accounted removals. These side files count only beside a bare cursor, and are deleted only after
// the new line is durable. So the position is whole at every moment.

#include "client-cli/consume/cursor_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client-cli/common/whole_file.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/model/reading/resume_cursor.h"

enum { CURSOR_FILE_BYTES_MAX = 4 * 1024 * 1024 };

// Reads a file as a C string without white space at its end. Returns 0 or an errno.
static int read_text(const char *path, struct buffer *text)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    int error = read_whole(fd, CURSOR_FILE_BYTES_MAX, text) ? 0 : errno;
    close(fd);
    while (text->length > 0 && memchr(" \t\r\n", text->data[text->length - 1], 4)) {
        text->length--;
    }
    if (buffer_reserve(text, 1) != 0) {
        return ENOMEM;
    }
    text->data[text->length] = '\0';
    return error;
}

// --- The side files of 1.3.0 -------------------------------------------------------------------

static int read_side(const struct cursor_file *file, const char *suffix, char path_out[PATH_MAX],
                     struct buffer *text)
{
    int length = snprintf(path_out, PATH_MAX, "%s.%s", file->path, suffix);
    int error = length < PATH_MAX ? read_text(path_out, text) : ENAMETOOLONG;
    return error == ENAMETOOLONG ? ENOENT : error;
}

static bool is_uuid(const struct buffer *text)
{
    return uuid_parse((const char *)text->data, &(struct uuid){0}) == 0;
}

static const char *find_accounted(const struct buffer *text)
{
    const char *cursor = (const char *)text->data;
    return cursor[0] == '@' ? strchr(cursor, RESUME_CURSOR_SEPARATOR) : NULL;
}

static bool is_at_or_after(struct bytes cursor, struct bytes other)
{
    struct version_vector vectors[2] = {0};
    bool result = resume_cursor_parse(cursor, &vectors[0], NULL, NULL) == 0 &&
                  resume_cursor_parse(other, &vectors[1], NULL, NULL) == 0 &&
                  version_vector_includes(&vectors[0], &vectors[1]);
    version_vector_deinit(&vectors[0]);
    version_vector_deinit(&vectors[1]);
    return result;
}

// FILE.resume counts for its own cursor and all later ones, so not if somebody has set FILE back.
// If it cannot be used, the consumer may get a notice once more.
static int add_accounted(const struct cursor_file *file, struct buffer *bare)
{
    char path[PATH_MAX];
    struct buffer text = {0};
    bool counts = !find_accounted(bare) && read_side(file, "resume", path, &text) == 0 &&
                  is_at_or_after(buffer_bytes(bare), buffer_bytes(&text));
    const char *accounted = counts ? find_accounted(&text) : NULL;
    int err = accounted ? buffer_append(bare, bytes_of(accounted, strlen(accounted) + 1)) : 0;
    buffer_deinit(&text);
    return err;
}

// The reader of such a file has begun before format 5, also if it has accounted for nothing.
static int add_old_rule(struct buffer *bare)
{
    struct version_vector vector = {0};
    struct buffer accounted = {0};
    int err =
        resume_cursor_parse(bytes_of_text((const char *)bare->data), &vector, &accounted, NULL);
    if (err == 0 && accounted.length == 0) {
        buffer_clear(bare);
        bool has_failed = accounted_set_dots(&accounted, DOTS_SKIPPED) ||
                          resume_cursor_format(&vector, buffer_bytes(&accounted), bare) ||
                          buffer_append(bare, bytes_of("", 1));
        err = has_failed ? ERR_MEMORY : 0;
    }
    buffer_deinit(&accounted);
    version_vector_deinit(&vector);
    return err;
}

// Makes the line from a bare cursor and its side files.
static int join_sides(struct cursor_file *file, struct buffer *bare, struct reason *reason)
{
    char path[PATH_MAX];
    struct buffer cluster = {0};
    int error = read_side(file, "cluster", path, &cluster);
    int err = 0;
    if (error != ENOENT && (error != 0 || !is_uuid(&cluster))) {
        err = reason_set(reason, ERR_INVALID,
                         "%s does not name a cluster: delete it if %s belongs to the cluster you "
                         "use",
                         path, file->path);
    } else if (add_accounted(file, bare) != 0 || (error == 0 && add_old_rule(bare) != 0) ||
               cursor_to_opaque((const char *)bare->data, error ? "" : (const char *)cluster.data,
                                &file->line) != 0) {
        err = reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    buffer_deinit(&cluster);
    return err;
}

// A file with such a name and other contents is the user's. After a failure the next run tries
// again.
static void delete_sides(const struct cursor_file *file)
{
    WRITE_AS(file->owner);
    char path[PATH_MAX];
    struct buffer text = {0};
    if (read_side(file, "resume", path, &text) == 0 && find_accounted(&text) && sync_parent(path)) {
        unlink(path);
    }
    buffer_clear(&text);
    if (read_side(file, "cluster", path, &text) == 0 && is_uuid(&text) && sync_parent(path)) {
        unlink(path);
    }
    buffer_deinit(&text);
}

// --- The file ----------------------------------------------------------------------------------

static int read_line(struct cursor_file *file, struct reason *reason)
{
    int error = read_text(file->path, &file->line);
    if (error != 0) {
        return error == ENOENT ? 0
                               : reason_set(reason, ERR_IO, "cannot read cursor file %s: %s",
                                            file->path, strerror(error));
    }
    const char *line = (const char *)file->line.data;
    struct reason why = {.text = "it contains a NUL"};
    struct buffer bare = {0};
    int err = strlen(line) == file->line.length ? cursor_to_bare(line, &bare, &why) : ERR_INVALID;
    if (err != 0) {
        reason_set(reason, err,
                   "cursor file %s does not contain a cursor: %s; delete it to start over",
                   file->path,
                   file->line.length == 0 ? "it is empty"
                   : line[0] == 'c'       ? "it is cut off or changed"
                                          : why.text);
    } else if (!cursor_is_opaque(line)) {
        file->is_old = true;
        err = join_sides(file, &bare, reason);
    }
    buffer_deinit(&bare);
    return err;
}

static int fail_to_write(const struct cursor_file *file, struct reason *reason)
{
    return reason_set(reason, ERR_IO, "cannot write cursor file %s: %s", file->path,
                      strerror(errno));
}

static int try_writing(const struct cursor_file *file, struct reason *reason)
{
    WRITE_AS(file->owner);
    int fd = open(file->path_temporary, O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
    if (fd < 0) {
        return fail_to_write(file, reason);
    }
    close(fd);
    unlink(file->path_temporary);
    return 0;
}

int cursor_file_open(struct cursor_file *file, const char *path, struct reason *reason)
{
    *file = (struct cursor_file){.path = path};
    if (!path) {
        return 0;
    }
    if (asprintf(&file->path_temporary, "%s.tmp", path) < 0) {
        file->path_temporary = NULL;
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    file->owner = file_owner_of_file(path);
    int err = read_line(file, reason);
    if (err == 0 && !file->is_old) {
        delete_sides(file);
    }
    return err != 0 ? err : try_writing(file, reason);
}

void cursor_file_close(struct cursor_file *file)
{
    free(file->path_temporary);
    buffer_deinit(&file->line);
}

static bool replace(const struct cursor_file *file, struct bytes line)
{
    WRITE_AS(file->owner);
    int fd = open(file->path_temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    if (fd < 0) {
        return false;
    }
    bool is_written = write_whole(fd, line) && write_whole(fd, bytes_of("\n", 1)) &&
                      rename(file->path_temporary, file->path) == 0;
    if (is_written && sync_if_supported(fd)) {
        return close(fd) == 0;
    }
    int error = errno;
    unlink(file->path_temporary);
    close(fd);
    errno = error;
    return false;
}

int cursor_file_write(struct cursor_file *file, const char *cluster, const char *cursor,
                      struct instant now, struct reason *reason)
{
    if (!file->path) {
        return 0;
    }
    struct buffer line = {0};
    int err = cursor_to_opaque(cursor, cluster, &line);
    bool is_due = file->is_old || !bytes_equal(buffer_bytes(&line), buffer_bytes(&file->line));
    if (err != 0) {
        reason_set(reason, err, "%s", err_text(err));
    } else if (is_due && !replace(file, buffer_bytes(&line))) {
        err = fail_to_write(file, reason);
    }
    if (err != 0) {
        buffer_deinit(&line);
        return err;
    }
    if (file->is_old) {
        delete_sides(file);
        file->is_old = false;
    }
    buffer_deinit(&file->line);
    file->line = line;
    file->changed = is_due ? now : file->changed;
    return 0;
}
