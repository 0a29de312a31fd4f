// Writes replies in RESP2 or RESP3. A reply remembers its first failure and ignores later writes,
// so callers need not check each of them.
#pragma once

#include "proto/base/bytes.h"

enum { RESP_REPLY_BYTES_MAX = 64 * 1024 * 1024 };

struct resp_reply {
    struct buffer buffer;
    unsigned protocol; // 2 or 3
    int failure;       // ERR_MEMORY, or ERR_LIMIT beyond RESP_REPLY_BYTES_MAX
};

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

// Inserts the header of an array at `offset`, for elements that were written before their count was
// known. It moves the bytes behind it.
void resp_insert_array(struct resp_reply *reply, size_t offset, uint64_t count);

// Makes a bulk string of the raw bytes that were written from `offset` on.
void resp_enclose_bulk(struct resp_reply *reply, size_t offset);

// Writes a number without a NUL, and returns the position behind it. It needs up to 20 bytes.
uint8_t *resp_put_decimal(uint8_t *out, uint64_t value);
