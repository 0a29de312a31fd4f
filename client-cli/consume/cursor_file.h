// A file of one line that holds a consumer's opaque cursor, and is replaced as a whole.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/instant.h"
#include "proto/os/file_owner.h"

struct cursor_file {
    const char *path; // NULL: none, everything is a no-op
    char *path_temporary;
    struct file_owner owner;
    struct buffer line;     // its cursor, with a NUL that does not count; empty: it does not exist
    bool is_old;            // it has the text of libweir, and perhaps side files, as up to 1.3.0
    struct instant changed; // when it was last written
};

// Reads the file if it exists, and makes sure that it can be written. The line is opaque, unless
// neither the file nor its side files name a cluster. ERR_INVALID (not a cursor), ERR_IO or
// ERR_MEMORY, with a reason.
int cursor_file_open(struct cursor_file *file, const char *path, struct reason *reason) MUST_CHECK;
void cursor_file_close(struct cursor_file *file);

// Returns the line, or NULL if the file does not exist.
static inline const char *cursor_file_line(const struct cursor_file *file)
{
    return file->line.length > 0 ? (const char *)file->line.data : NULL;
}

// Replaces the file by this cursor of the cluster, unless it holds that already. Whenever the
// process ends, the file holds the old one or the new one. ERR_IO or ERR_MEMORY, with a reason.
int cursor_file_write(struct cursor_file *file, const char *cluster, const char *cursor,
                      struct instant now, struct reason *reason) MUST_CHECK;
