// A file is read in pieces of a megabyte, or as large as a chunk is.

#include "client-cli/backup/backup_walk.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/common/whole_file.h"

#define PIECE_BYTES (1 * MIB)
#define REMEDY                                                                                     \
    "copy the file from another copy of the backup, or make a new one in another directory"

int backup_take_chunk(struct backup_list *seen, struct bytes *rest, struct chunk_header *header_out,
                      struct reason *reason)
{
    static const struct backup_held none = {0};
    struct bytes chunk;
    int err = chunk_next(rest, header_out, &chunk);
    err = err ? err : chunk_verify(header_out, chunk);
    if (err) {
        return reason_set(reason, err == ERR_VERSION ? err : ERR_CORRUPT, "%s",
                          err == ERR_VERSION ? "a newer version of weir has written it"
                                             : "its checksum is wrong");
    }
    const struct backup_held *held = backup_list_find(seen, header_out->actor);
    held = held ? held : &none;
    if (header_out->prev < held->last ||
        (header_out->prev == held->last && !hash128_equal(&header_out->prev_hash, &held->hash))) {
        return reason_set(reason, ERR_CORRUPT,
                          "event %" PRIu64 ".%u does not follow what is before it",
                          header_out->first, header_out->actor);
    }
    if (header_out->prev > held->last) {
        err = backup_list_lose(seen, &(struct backup_lost){.actor = header_out->actor,
                                                           .first = held->last + 1,
                                                           .last = header_out->prev,
                                                           .hash = header_out->prev_hash});
    }
    err = err ? err
              : backup_list_hold(seen, &(struct backup_held){.actor = header_out->actor,
                                                             .last = chunk_last(header_out),
                                                             .hash = chunk_hash(chunk.data)});
    return err ? reason_set(reason, err, "%s", err_text(err)) : 0;
}

// How many bytes must be there for the next chunk to be taken, be it only to say what is wrong.
static size_t bytes_wanted(struct bytes rest)
{
    struct chunk_header header;
    size_t header_length = rest.length > 0 ? chunk_header_length(rest.data[0]) : 1;
    if (rest.length < header_length) {
        return header_length;
    }
    return chunk_header_parse(rest, &header) ? 0
                                             : CHUNK_HEADER_LENGTH + (size_t)header.encoded_length;
}

// Takes all whole chunks of the buffer.
static int take_whole(struct backup_walk *walk, struct buffer *buffer, struct reason *reason)
{
    struct bytes rest = buffer_bytes(buffer);
    uint64_t events = 0;
    int err = 0;
    while (!err && rest.length > 0 && bytes_wanted(rest) <= rest.length) {
        struct chunk_header header;
        struct bytes before = rest;
        err = backup_take_chunk(walk->seen, &rest, &header, reason);
        if (!err && walk->refuses_holes && header.gone != 0) {
            err = reason_set(reason, ERR_INVALID, "it has a hole");
        }
        if (err) {
            rest = before;
            break;
        }
        events += chunk_events(&header);
        if (header.open == 0) {
            walk->complete = walk->offset + (buffer->length - rest.length);
        }
    }
    size_t length = buffer->length - rest.length;
    if (!err && length > 0 && walk->sink) {
        err = walk->sink(walk->context, bytes_of(buffer->data, length), events);
    }
    walk->offset += length;
    buffer_consume(buffer, length);
    return err;
}

// Positive: the file is at its end.
static int read_piece(int fd, struct buffer *buffer, uint64_t left, struct reason *reason)
{
    size_t missing = bytes_wanted(buffer_bytes(buffer));
    missing = missing > buffer->length ? missing - buffer->length : 0;
    if (buffer_reserve(buffer, missing > PIECE_BYTES ? missing : PIECE_BYTES) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    size_t room = buffer->capacity - buffer->length;
    ssize_t count;
    do {
        count = read(fd, buffer->data + buffer->length, left < room ? left : room);
    } while (count < 0 && errno == EINTR);
    if (count < 0) {
        return reason_set(reason, ERR_IO, "cannot read it: %s", strerror(errno));
    }
    buffer->length += (size_t)count;
    return count == 0;
}

int backup_walk_file(struct backup_walk *walk, int fd, uint64_t length, struct reason *reason)
{
    struct buffer buffer = {0};
    walk->offset = walk->complete = 0;
    int outcome = 0;
    while (outcome == 0) {
        outcome = read_piece(fd, &buffer, length - walk->offset - buffer.length, reason);
        int err = outcome < 0 ? outcome : take_whole(walk, &buffer, reason);
        outcome = err ? err : outcome;
    }
    if (outcome > 0 && buffer.length > 0) {
        outcome = reason_set(reason, ERR_CORRUPT, "it ends too early");
    }
    buffer_deinit(&buffer);
    return outcome < 0 ? outcome : 0;
}

int backup_check_lengths(const struct backup_dir *dir, const struct backup_list *list,
                         struct reason *reason)
{
    int err = 0;
    for (uint32_t i = 0; !err && i < list->files_count; i++) {
        const struct backup_file *file = &list->files[i];
        char name[BACKUP_FILE_NAME_LENGTH + 1];
        struct stat status;
        backup_file_name(file->number, name);
        if (fstatat(dir->fd, name, &status, 0) < 0) {
            err = reason_set(reason, ERR_IO, "cannot read %s/%s: %s; " REMEDY, dir->path, name,
                             strerror(errno));
        } else if ((uint64_t)status.st_size != file->length) {
            err = reason_set(reason, ERR_CORRUPT,
                             "%s/%s has %" PRIu64 " bytes instead of %" PRIu64 "; " REMEDY,
                             dir->path, name, (uint64_t)status.st_size, file->length);
        }
    }
    return err;
}

static int walk_listed(struct backup_walk *walk, const struct backup_dir *dir,
                       const struct backup_file *file, struct reason *reason)
{
    char name[BACKUP_FILE_NAME_LENGTH + 1];
    struct reason why = {0};
    int fd = backup_dir_open_file(dir, file->number, O_RDONLY, name);
    if (fd < 0) {
        return reason_set(reason, ERR_IO, "cannot read %s/%s: %s; " REMEDY, dir->path, name,
                          strerror(errno));
    }
    if (dir->bypasses_cache && !drop_cached_pages(fd)) {
        int error = errno;
        close(fd);
        return reason_set(reason, ERR_IO, "%s/%s was not written to the disk: %s; " REMEDY,
                          dir->path, name, strerror(error));
    }
    int err = backup_walk_file(walk, fd, file->length, &why);
    close(fd);
    if (err == ERR_CORRUPT || err == ERR_VERSION || err == ERR_IO) {
        return reason_set(reason, err, "%s/%s is damaged at byte %" PRIu64 ": %s; " REMEDY,
                          dir->path, name, walk->offset, why.text);
    }
    return err;
}

int backup_walk_all(const struct backup_dir *dir, const struct backup_list *list, backup_sink *sink,
                    void *context, struct reason *reason)
{
    struct backup_list seen = {0};
    struct backup_walk walk = {.seen = &seen, .sink = sink, .context = context};
    int err = backup_check_lengths(dir, list, reason);
    for (uint32_t i = 0; !err && i < list->files_count; i++) {
        err = walk_listed(&walk, dir, &list->files[i], reason);
    }
    if (!err && !backup_list_has_same_strands(list, &seen)) {
        err = reason_set(reason, ERR_CORRUPT,
                         "the files in %s do not have the events that %s/" BACKUP_LIST_NAME
                         " names: they are from different backups",
                         dir->path, dir->path);
    }
    backup_list_deinit(&seen);
    return err;
}
