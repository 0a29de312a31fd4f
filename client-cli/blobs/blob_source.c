// The hash names the namespace, so the content is read twice. Input that cannot be read again goes
// to a temporary file. So do files that claim to be empty, as those in /proc do.

#include "client-cli/blobs/blob_source.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/whole_file.h"

enum { HASH_BLOCK_BYTES = 256 * 1024 };

static int fail_to_read(const struct blob_source *source)
{
    cli_say("cannot read %s: %s", source->label, strerror(errno));
    return STATUS_FAILURE;
}

static int fail_to_copy(const struct blob_source *source)
{
    cli_say("cannot copy %s to a temporary file in %s: %s; set TMPDIR to another directory",
            source->label, temporary_directory(), strerror(errno));
    return STATUS_FAILURE;
}

// Reads `input` to its end. If it is not source->fd, copies it there.
static int hash_input(struct blob_source *source, int input, struct blob *blob)
{
    struct sha256 hash;
    uint8_t digest[HMAC_LENGTH];
    sha256_begin(&hash);
    while (*blob->cli->signal == 0) {
        ssize_t count = read(input, source->data.data, HASH_BLOCK_BYTES);
        if (count == 0) {
            sha256_end(&hash, digest);
            blob_name_format(digest, blob->name);
            return 0;
        }
        const struct bytes block = bytes_of(source->data.data, count > 0 ? (size_t)count : 0);
        if ((count < 0 && errno != EINTR) ||
            (input != source->fd && !write_whole(source->fd, block))) {
            progress_clear(&blob->progress);
            return count < 0 ? fail_to_read(source) : fail_to_copy(source);
        }
        sha256_add(&hash, block);
        source->size += block.length;
        progress_update(&blob->progress, source->size, clock_now());
    }
    return cli_status_of_signal(blob->cli);
}

static int copy_and_hash(struct blob_source *source, struct blob *blob)
{
    int input = source->fd;
    source->fd = temporary_open();
    int status = source->fd < 0 ? fail_to_copy(source) : hash_input(source, input, blob);
    if (status == 0 && fstat(source->fd, &source->before) < 0) {
        status = fail_to_copy(source);
    }
    close(input);
    return status;
}

int blob_source_open(struct blob_source *source, const char *path, struct blob *blob)
{
    bool is_input = strcmp(path, "-") == 0;
    *source = (struct blob_source){
        .label = is_input ? "standard input" : path,
        .fd = is_input ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0) : open(path, O_RDONLY | O_CLOEXEC),
    };
    if (source->fd < 0 || fstat(source->fd, &source->before) < 0 ||
        buffer_reserve(&source->data, HASH_BLOCK_BYTES) != 0) {
        return fail_to_read(source);
    }
    if (!S_ISREG(source->before.st_mode) || source->before.st_size == 0 ||
        lseek(source->fd, 0, SEEK_CUR) != 0) {
        return copy_and_hash(source, blob);
    }
    blob->progress.expected = (uint64_t)source->before.st_size;
    return hash_input(source, source->fd, blob);
}

int blob_source_read(struct blob_source *source, uint64_t offset, size_t length)
{
    struct buffer *data = &source->data;
    buffer_clear(data);
    if (buffer_reserve(data, length) != 0) {
        return fail_to_read(source);
    }
    for (ssize_t count = 1; data->length < length && count != 0;) {
        count = pread(source->fd, data->data + data->length, length - data->length,
                      (off_t)(offset + data->length));
        if (count < 0 && errno != EINTR) {
            return fail_to_read(source);
        }
        data->length += count > 0 ? (size_t)count : 0;
    }
    struct stat now;
    if (fstat(source->fd, &now) < 0) {
        return fail_to_read(source);
    }
    if (data->length < length || now.st_size != source->before.st_size ||
        now.st_mtim.tv_sec != source->before.st_mtim.tv_sec ||
        now.st_mtim.tv_nsec != source->before.st_mtim.tv_nsec) {
        cli_say("%s changed while it was being stored: try again when it is complete",
                source->label);
        return STATUS_FAILURE;
    }
    return 0;
}

void blob_source_close(struct blob_source *source)
{
    if (source->fd >= 0) {
        close(source->fd);
    }
    buffer_deinit(&source->data);
}
