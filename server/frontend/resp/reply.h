// Writes replies in RESP2 or RESP3. A reply remembers its first failure and ignores later writes,
// so callers need not check each of them.
#pragma once

#include <sys/uio.h>

#include "proto/base/bytes.h"

struct large_entries;
struct large_entry;

enum { RESP_REPLY_BYTES_MAX = 64 * 1024 * 1024 };

// The fields of a large entry are not copied into the buffer, but spliced in when it is sent.
struct resp_reply {
    struct buffer buffer;
    struct buffer splices;               // see reply.c
    size_t spliced_bytes;                // the length of their fields
    struct large_entries *large_entries; // NULL: all entries are copied
    unsigned protocol;                   // 2 or 3
    int failure;                         // ERR_MEMORY, or ERR_LIMIT beyond RESP_REPLY_BYTES_MAX
};

// Drops the content, and keeps the buffer's memory.
void resp_reply_clear(struct resp_reply *reply);
// Drops the content and its memory. The reply can be used again.
void resp_reply_deinit(struct resp_reply *reply);

// The number of bytes that the client gets.
static inline size_t resp_reply_length(const struct resp_reply *reply)
{
    return reply->buffer.length + reply->spliced_bytes;
}

// Exchanges the content of two replies.
void resp_reply_swap(struct resp_reply *a, struct resp_reply *b);

// Moves the content of `from` to the end of `reply`, without a limit. ERR_MEMORY: nothing is moved.
int resp_reply_move(struct resp_reply *reply, struct resp_reply *from) MUST_CHECK;

// Fills at most `max` pieces with the content after its first `offset` bytes. Returns their number.
size_t resp_reply_peek(const struct resp_reply *reply, size_t offset, struct iovec *out,
                       size_t max);

// Makes room for `length` more bytes. Returns where they go, or NULL after a failure. The caller
// then raises buffer.length.
uint8_t *resp_reserve(struct resp_reply *reply, size_t length);

void resp_write_raw(struct resp_reply *reply, struct bytes encoded);
void resp_write_ok(struct resp_reply *reply);
void resp_write_simple(struct resp_reply *reply, struct bytes text); // line breaks become blanks
void resp_write_error(struct resp_reply *reply, struct bytes text);  // likewise
void resp_write_integer(struct resp_reply *reply, int64_t value);
void resp_write_bulk(struct resp_reply *reply, struct bytes data);
void resp_write_text(struct resp_reply *reply, const char *text); // as a bulk string
void resp_write_null(struct resp_reply *reply);                   // RESP2: the null bulk string
void resp_write_null_array(struct resp_reply *reply);
void resp_write_array(struct resp_reply *reply, uint64_t count);
void resp_write_map(struct resp_reply *reply, uint64_t pairs); // RESP2: a flat array

// Takes the reference. The entry's id must have been written just before.
void resp_write_large_entry(struct resp_reply *reply, struct large_entry *entry);

// Inserts the header of an array at `offset`, for elements that were written before their count was
// known. It moves the bytes behind it.
void resp_insert_array(struct resp_reply *reply, size_t offset, uint64_t count);

// Makes a bulk string of the raw bytes that were written from `offset` on.
void resp_enclose_bulk(struct resp_reply *reply, size_t offset);

// Writes a number without a NUL, and returns the position behind it. It needs up to 20 bytes.
uint8_t *resp_put_decimal(uint8_t *out, uint64_t value);
