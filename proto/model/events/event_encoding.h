// The forms of msgpack that events are written in. Only proto/model uses them.
#pragma once

#include <assert.h>

#include "proto/base/bytes.h"

enum {
    MSGPACK_FIXARRAY = 0x90,
    MSGPACK_FIXSTR = 0xa0,
    MSGPACK_BIN8 = 0xc4,
    MSGPACK_BIN16 = 0xc5,
    MSGPACK_BIN32 = 0xc6,
    MSGPACK_STR8 = 0xd9,
    MSGPACK_STR16 = 0xda,
    MSGPACK_STR32 = 0xdb,
    MSGPACK_ARRAY16 = 0xdc,
    MSGPACK_ARRAY32 = 0xdd,
    MSGPACK_HEAD_MAX = 5,
};

// Writers: each returns the place behind what it wrote; room was reserved before.

static inline uint8_t *put_bytes(uint8_t *at, struct bytes bytes)
{
    if (bytes.length > 0) {
        memcpy(at, bytes.data, bytes.length);
    }
    return at + bytes.length;
}

// `lead8` is the lead byte of the form with one length byte; two and four follow it.
static inline uint8_t *put_sized(uint8_t *at, uint8_t lead8, struct bytes bytes)
{
    assert(bytes.length <= UINT32_MAX);
    if (bytes.length <= UINT8_MAX) {
        at[0] = lead8;
        at[1] = (uint8_t)bytes.length;
        return put_bytes(at + 2, bytes);
    }
    if (bytes.length <= UINT16_MAX) {
        at[0] = lead8 + 1;
        store_be16(at + 1, (uint16_t)bytes.length);
        return put_bytes(at + 3, bytes);
    }
    at[0] = lead8 + 2;
    store_be32(at + 1, (uint32_t)bytes.length);
    return put_bytes(at + 5, bytes);
}

static inline uint8_t *put_text(uint8_t *at, struct bytes text)
{
    if (text.length < 32) {
        *at = (uint8_t)(MSGPACK_FIXSTR | text.length);
        return put_bytes(at + 1, text);
    }
    return put_sized(at, MSGPACK_STR8, text);
}

static inline uint8_t *put_array(uint8_t *at, size_t count)
{
    assert(count <= UINT16_MAX);
    if (count < 16) {
        *at = (uint8_t)(MSGPACK_FIXARRAY | count);
        return at + 1;
    }
    *at = MSGPACK_ARRAY16;
    store_be16(at + 1, (uint16_t)count);
    return at + 3;
}
