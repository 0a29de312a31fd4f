// The content that `weir blob put` stores: hashed once, and then readable at any offset.
#pragma once

#include <sys/stat.h>

#include "client-cli/blobs/blob.h"

struct blob_source {
    const char *label; // for messages
    int fd;            // of the file, or of a temporary copy of a pipe; -1: closed
    uint64_t size;
    struct stat before; // of `fd`, to notice changes
    struct buffer data; // the bytes that were read last
};

// These functions return 0, or print an error and return the exit status.

// Opens the file ("-": standard input), reads all of it, and sets blob->name. Call
// blob_source_close in any case.
int blob_source_open(struct blob_source *source, const char *path, struct blob *blob);

// Reads exactly these bytes into source->data. Fails if the file has changed since it was hashed.
int blob_source_read(struct blob_source *source, uint64_t offset, size_t length);

void blob_source_close(struct blob_source *source);
