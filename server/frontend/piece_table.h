// The requests that clients have sent in part (proto/wire/piece.h). They outlast their connections,
// so all loops share the table. Any thread.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/base/instant.h"

struct piece_table;

enum {
    PIECE_TABLE_REQUESTS_MAX = 1024,
    PIECE_TABLE_IDLE_MS = 300000, // after that, a request gives way to one that needs its room
};

struct piece_key {
    struct hash128 token; // so that no other client can add bytes
    struct hash128 message;
    uint32_t length;
};

// The settings of FRONTEND_NATIVE. Without them, a node takes only whole requests, from any
// machine.
struct native_settings {
    struct piece_table *pieces;
    bool is_local_only; // while access is off
};

// The table exceeds `bytes_max` only for a single request. NULL without memory.
struct piece_table *piece_table_new(size_t bytes_max);
void piece_table_free(struct piece_table *table);

// Finds the request, or makes room for all of it, and tells how many of its bytes are held: always
// fewer than its length, which is not 0. Tokens with a larger share give way. ERR_BUSY: there is no
// room.
int piece_table_resume(struct piece_table *table, const struct piece_key *key, struct instant now,
                       uint32_t *held_out) MUST_CHECK;

// Adds the bytes at this offset, which end within the request. After its last byte, the request
// leaves the table, and the caller owns the empty `whole`. ERR_NOT_FOUND: the table lacks the bytes
// before them.
int piece_table_add(struct piece_table *table, const struct piece_key *key, uint32_t offset,
                    struct bytes bytes, struct instant now, struct buffer *whole) MUST_CHECK;

// Takes back a whole request that has to wait, with its first `held` bytes, and empties `whole`.
// Without room, the request is lost.
void piece_table_take_back(struct piece_table *table, const struct piece_key *key, uint32_t held,
                           struct instant now, struct buffer *whole);
