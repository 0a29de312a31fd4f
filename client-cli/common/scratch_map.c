#include "client-cli/common/scratch_map.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "client-cli/common/whole_file.h"
#include "proto/base/limits.h"

enum { IN_MEMORY_BYTES_MAX = 32 * MIB };

// The space is allocated at once: on a full disk, a write to the mapping would raise SIGBUS.
static int open_temporary(size_t bytes, int *fd_out, struct reason *reason)
{
    int fd = temporary_open();
    int why = fd < 0 ? errno : posix_fallocate(fd, 0, (off_t)bytes);
    if (why == 0) {
        *fd_out = fd;
        return 0;
    }
    if (fd >= 0) {
        close(fd);
    }
    return reason_set(reason, ERR_IO,
                      "cannot make a temporary file of %zu MiB in %s: %s; set TMPDIR to another "
                      "directory",
                      (size_t)(bytes / MIB), temporary_directory(), strerror(why));
}

int scratch_map_open(size_t bytes, void **map_out, struct reason *reason)
{
    int fd = -1;
    int err = bytes > IN_MEMORY_BYTES_MAX ? open_temporary(bytes, &fd, reason) : 0;
    if (err != 0) {
        return err;
    }
    int flags = fd < 0 ? MAP_PRIVATE | MAP_ANONYMOUS : MAP_SHARED;
    void *map = mmap(NULL, bytes, PROT_READ | PROT_WRITE, flags, fd, 0);
    if (fd >= 0) {
        close(fd);
    }
    if (map == MAP_FAILED) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    *map_out = map;
    return 0;
}

void scratch_map_close(void *map, size_t bytes)
{
    if (map) {
        munmap(map, bytes);
    }
}
