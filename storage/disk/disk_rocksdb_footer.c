// Finds a table with an impossible footer, which RocksDB reports without naming the file.

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/disk/disk_rocksdb_state.h"

enum {
    FOOTER_LENGTH = 53,
    FOOTER_FORMAT_AT = 41, // four bytes, the lowest first
    CHECKSUMS_MAX = 4,
    FORMATS_MAX = 15,
};

// The kind of checksums is in the first byte, the format before the mark at the end.
static bool has_footer(int directory_fd, const char *name)
{
    uint8_t footer[FOOTER_LENGTH] = {0};
    struct stat status;
    int fd = openat(directory_fd, name, O_RDONLY | O_CLOEXEC);
    bool is_read =
        fd >= 0 && fstat(fd, &status) == 0 && status.st_size >= FOOTER_LENGTH &&
        pread(fd, footer, sizeof footer, status.st_size - FOOTER_LENGTH) == (ssize_t)sizeof footer;
    if (fd >= 0) {
        close(fd);
    }
    return is_read && footer[0] <= CHECKSUMS_MAX && footer[FOOTER_FORMAT_AT] <= FORMATS_MAX &&
           footer[FOOTER_FORMAT_AT + 1] == 0 && footer[FOOTER_FORMAT_AT + 2] == 0 &&
           footer[FOOTER_FORMAT_AT + 3] == 0;
}

bool tables_find_footer(struct rocksdb_disk *disk, struct reason *path_out)
{
    DIR *directory = opendir(disk->path);
    bool is_found = false;
    for (struct dirent *entry; directory && !is_found && (entry = readdir(directory)) != NULL;) {
        is_found =
            rocksdb_table_suffix(entry->d_name) && !has_footer(dirfd(directory), entry->d_name);
        if (is_found) {
            reason_set(path_out, ERR_CORRUPT, "%s/%s", disk->path, entry->d_name);
        }
    }
    if (directory) {
        closedir(directory);
    }
    return is_found;
}
