// Reads and writes that go on until everything is done, and syncs.
#pragma once

#include "proto/base/bytes.h"

// Reads to the end. False: see errno; EFBIG: there is more than `max`.
bool read_whole(int fd, size_t max, struct buffer *out) MUST_CHECK;

// Writes everything. False: see errno.
bool write_whole(int fd, struct bytes bytes) MUST_CHECK;

// Syncs a file or a directory. If the file system cannot sync it at all, as some network shares
// cannot sync directories, that is not a failure. False: see errno.
bool sync_if_supported(int fd) MUST_CHECK;

// The same for the directory that contains `path`, so that a new name survives a power failure.
bool sync_parent(const char *path) MUST_CHECK;

// Makes the next reads come from the disk: after a failed write, the page cache keeps bytes that
// the disk does not have. False: a write had failed, see errno.
bool drop_cached_pages(int fd) MUST_CHECK;

// Returns $TMPDIR, or else /var/tmp, which has room for large files.
const char *temporary_directory(void);

// Returns the descriptor of a new file without a name in that directory, or -1: see errno.
int temporary_open(void);
