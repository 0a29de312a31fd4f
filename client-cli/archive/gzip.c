// A file is inflated as a whole, so its checksum is known before anybody uses its first line.

#include "client-cli/archive/gzip.h"

#include <assert.h>
#include <stdlib.h>

#define ZLIB_CONST
#include <zlib.h>

enum {
    LEVEL = 3,             // the highest without lazy matching, which halves the speed
    WINDOW_BITS = 15 + 16, // 16 selects gzip's header and checksum
    MEMORY_LEVEL = 8,
    STEP_BYTES = 256 * 1024,
};

void gzip_writer_deinit(struct gzip_writer *writer)
{
    if (writer->stream) {
        deflateEnd(writer->stream);
        free(writer->stream);
    }
    buffer_deinit(&writer->output);
    *writer = (struct gzip_writer){0};
}

int gzip_writer_begin(struct gzip_writer *writer)
{
    buffer_clear(&writer->output);
    if (writer->stream) {
        return deflateReset(writer->stream) == Z_OK ? 0 : ERR_MEMORY;
    }
    z_stream *stream = calloc(1, sizeof *stream);
    if (!stream || deflateInit2(stream, LEVEL, Z_DEFLATED, WINDOW_BITS, MEMORY_LEVEL,
                                Z_DEFAULT_STRATEGY) != Z_OK) {
        free(stream);
        return ERR_MEMORY;
    }
    writer->stream = stream;
    return 0;
}

static int offer_room(z_stream *stream, struct buffer *out)
{
    if (buffer_reserve(out, STEP_BYTES) != 0) {
        return ERR_MEMORY;
    }
    stream->next_out = out->data + out->length;
    stream->avail_out = STEP_BYTES;
    return 0;
}

static int compress_text(struct gzip_writer *writer, struct bytes text, int flush)
{
    z_stream *stream = writer->stream;
    assert(stream && text.length <= UINT32_MAX);
    stream->next_in = text.data;
    stream->avail_in = (uInt)text.length;
    do {
        if (offer_room(stream, &writer->output) != 0) {
            return ERR_MEMORY;
        }
        int outcome = deflate(stream, flush);
        assert(outcome != Z_STREAM_ERROR);
        writer->output.length += STEP_BYTES - stream->avail_out;
    } while (stream->avail_out == 0);
    return 0;
}

int gzip_writer_append(struct gzip_writer *writer, struct bytes text)
{
    return compress_text(writer, text, Z_NO_FLUSH);
}

int gzip_writer_finish(struct gzip_writer *writer)
{
    return compress_text(writer, (struct bytes){0}, Z_FINISH);
}

static int inflate_all(z_stream *stream, size_t bytes_max, struct buffer *out,
                       struct reason *reason)
{
    for (;;) {
        int outcome = Z_MEM_ERROR;
        if (offer_room(stream, out) == 0) {
            outcome = inflate(stream, Z_NO_FLUSH);
            out->length += STEP_BYTES - stream->avail_out;
        }
        if (outcome == Z_MEM_ERROR) {
            return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
        }
        if (out->length > bytes_max) {
            return reason_set(reason, ERR_LIMIT, "it has more than %zu bytes of text", bytes_max);
        }
        if (outcome == Z_STREAM_END && stream->avail_in == 0) {
            return 0;
        }
        if (outcome == Z_STREAM_END) {
            outcome = inflateReset(stream);
        }
        if (outcome == Z_BUF_ERROR) {
            return reason_set(reason, ERR_CORRUPT, "it is cut short");
        }
        if (outcome != Z_OK) {
            return reason_set(reason, ERR_CORRUPT, "gzip: %s",
                              stream->msg ? stream->msg : "invalid data");
        }
    }
}

int gzip_read(struct bytes file, size_t bytes_max, struct buffer *out, struct reason *reason)
{
    assert(file.length <= UINT32_MAX);
    z_stream stream = {.next_in = file.data, .avail_in = (uInt)file.length};
    buffer_clear(out);
    if (inflateInit2(&stream, WINDOW_BITS) != Z_OK) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    int err = inflate_all(&stream, bytes_max, out, reason);
    inflateEnd(&stream);
    return err;
}
