// The gzip format, in memory.
#pragma once

#include "proto/base/bytes.h"

// Zero-initialised is valid.
struct gzip_writer {
    struct z_stream_s *stream;
    struct buffer output; // complete after gzip_writer_finish
};

void gzip_writer_deinit(struct gzip_writer *writer);

// Empties the output and begins a new file. ERR_MEMORY.
int gzip_writer_begin(struct gzip_writer *writer) MUST_CHECK;

// Compresses less than 4 GiB of text. ERR_MEMORY.
int gzip_writer_append(struct gzip_writer *writer, struct bytes text) MUST_CHECK;

// ERR_MEMORY.
int gzip_writer_finish(struct gzip_writer *writer) MUST_CHECK;

// Replaces the contents of `out` with the text of a file of less than 4 GiB, which may have several
// members. ERR_CORRUPT, ERR_LIMIT (more than `bytes_max` of text) and ERR_MEMORY, with a reason.
int gzip_read(struct bytes file, size_t bytes_max, struct buffer *out,
              struct reason *reason) MUST_CHECK;
