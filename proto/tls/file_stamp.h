// Detects that a file with certificates or a key was rewritten or replaced.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct file_stamp {
    uint64_t device;
    uint64_t inode;
    int64_t size;
    int64_t changed_s; // ctime: unlike mtime, `cp -p` cannot keep it, and chmod changes it
    int64_t changed_ns;
    bool is_regular; // false, and all else zero: it is missing, or is a pipe or the like
};

// Follows symbolic links. Take the stamp before you read the file.
struct file_stamp file_stamp_of(const char *path);
bool file_stamp_equal(const struct file_stamp *a, const struct file_stamp *b);
