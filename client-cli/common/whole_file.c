#include "client-cli/common/whole_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { READ_BYTES = 65536 };

bool read_whole(int fd, size_t max, struct buffer *out)
{
    for (;;) {
        if (out->length > max || buffer_reserve(out, READ_BYTES) != 0) {
            errno = out->length > max ? EFBIG : ENOMEM;
            return false;
        }
        ssize_t count = read(fd, out->data + out->length, out->capacity - out->length);
        if (count == 0) {
            return true;
        }
        if (count < 0 && errno != EINTR) {
            return false;
        }
        out->length += count > 0 ? (size_t)count : 0;
    }
}

bool write_whole(int fd, struct bytes bytes)
{
    while (bytes.length > 0) {
        ssize_t count = write(fd, bytes.data, bytes.length);
        if (count < 0 && errno != EINTR) {
            return false;
        }
        if (count > 0) {
            bytes = bytes_of(bytes.data + count, bytes.length - (size_t)count);
        }
    }
    return true;
}

bool sync_if_supported(int fd)
{
    return fsync(fd) == 0 || errno == EINVAL || errno == ENOTSUP || errno == ENOSYS;
}

bool sync_parent(const char *path)
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof copy, "%s", path);
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return errno == EACCES; // a directory that may only be written cannot be synced
    }
    bool is_synced = sync_if_supported(fd);
    int error = errno;
    close(fd);
    errno = error;
    return is_synced;
}

bool drop_cached_pages(int fd)
{
    // Dirty pages are not dropped. Some file systems refuse to sync what is open only for reading.
    if (!sync_if_supported(fd) && errno != EROFS && errno != EBADF) {
        return false;
    }
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); // fails only where there is no page cache
    return true;
}

const char *temporary_directory(void)
{
    const char *directory = getenv("TMPDIR");
    return directory && directory[0] ? directory : "/var/tmp";
}

int temporary_open(void)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/weir-XXXXXX", temporary_directory());
    int fd = mkostemp(path, O_CLOEXEC);
    if (fd >= 0 && unlink(path) < 0) {
        close(fd);
        return -1;
    }
    return fd;
}
