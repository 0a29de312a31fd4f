// This is the only file that uses zlib. Unpacking stops at the limit of bytes, which bounds the
// memory, and at a limit of blocks, because even an empty block takes microseconds to decode.

#include "server/frontend/http/gzip.h"

#include <assert.h>
#include <limits.h>
#define ZLIB_CONST
#include <zlib.h>

#include "proto/base/limits.h"

enum {
    WINDOW_BITS_GZIP = 16 + MAX_WBITS,
    MEMBER_BYTES_MIN = 20,
    RATIO_MAX = 1032, // deflate cannot compress better
    // A sender that flushes after each record makes up to four blocks for it. The header and the
    // trailer of a member count as blocks.
    BLOCKS_MAX = 4 * PRODUCE_EVENTS_MAX + 1024,
};

size_t gzip_announced_length(struct bytes packed)
{
    if (packed.length < MEMBER_BYTES_MIN) {
        return 0;
    }
    size_t length = __builtin_bswap32(load_be32(packed.data + packed.length - 4));
    return length / RATIO_MAX <= packed.length ? length : 0;
}

static int inflate_members(z_stream *stream, size_t length_max, struct buffer *out,
                           struct reason *reason)
{
    for (unsigned blocks = 0; blocks < BLOCKS_MAX; blocks++) {
        if (buffer_reserve(out, 1) != 0) {
            return ERR_MEMORY;
        }
        size_t end = out->capacity <= length_max ? out->capacity : length_max + 1;
        stream->next_out = out->data + out->length;
        stream->avail_out = (uInt)(end - out->length);
        int status = inflate(stream, Z_BLOCK);
        out->length = end - stream->avail_out;
        if (out->length > length_max) {
            return reason_set(reason, ERR_LIMIT, "more than %zu bytes when it is unpacked",
                              length_max);
        }
        if (status == Z_STREAM_END && stream->avail_in == 0) {
            return 0;
        }
        if (status == Z_STREAM_END) {
            status = inflateReset(stream);
        }
        if (status == Z_MEM_ERROR) {
            return ERR_MEMORY;
        }
        // Z_BUF_ERROR says that no byte was consumed, but a block may end within the same byte.
        if (status != Z_OK && (status != Z_BUF_ERROR || stream->avail_in == 0)) {
            return reason_set(reason, ERR_INVALID, "%s",
                              stream->msg != NULL ? stream->msg : "it is cut off");
        }
    }
    return reason_set(reason, ERR_LIMIT, "more than %d blocks of gzip", BLOCKS_MAX);
}

int gzip_unpack(struct bytes packed, size_t length_max, struct buffer *out, struct reason *reason)
{
    assert(out->length == 0 && length_max < UINT_MAX && packed.length <= UINT_MAX);
    // The announced length only saves copies. The end of a damaged body is arbitrary, so a large
    // number there does not prove that the body is too long.
    size_t expected = gzip_announced_length(packed);
    if (buffer_reserve(out, (expected < length_max ? expected : length_max) + 1) != 0) {
        return ERR_MEMORY;
    }
    z_stream stream = {.next_in = packed.data, .avail_in = (uInt)packed.length};
    if (inflateInit2(&stream, WINDOW_BITS_GZIP) != Z_OK) {
        return ERR_MEMORY;
    }
    int err = inflate_members(&stream, length_max, out, reason);
    inflateEnd(&stream);
    return err;
}
